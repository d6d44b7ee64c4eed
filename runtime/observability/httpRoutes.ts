/**
 * The router of the built-in HTTP servers: health probes, a node's local service, share delivery and the web UI. Each
 * server declares a route table, and this file matches the path and method, limits the body and writes the response.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Readable } from 'node:stream';
import { concatBytes } from '../../protocol/bytes.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { type HttpResponse, writeResponse } from './http.ts';

export interface RequestContext {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  /** The path of the URL, without its query. */
  readonly path: string;
  /**
   * Returns the body. It is read on the first call, so a request can be rejected before its body is buffered.
   * @throws BodyTooLargeError
   */
  readonly body: () => Promise<Uint8Array>;
}

export interface Route {
  /** The route's path, which is also listed in 404 responses. */
  readonly path?: string;
  /** Selects the route's requests. Default: those whose path equals `path`. */
  readonly matches?: (context: RequestContext) => boolean;
  /** The allowed HTTP methods. Default: all. */
  readonly methods?: readonly string[];
  /** Returns the response, or undefined if the handler writes it itself, as a stream does. */
  readonly handle: (context: RequestContext) => HttpResponse | undefined | Promise<HttpResponse | undefined>;
}

interface RouteTable<R extends Route> {
  /** The first matching route handles a request. */
  readonly routes: readonly R[];
  /** Throws to reject a request. It runs before an unknown path or a wrong method is reported. */
  readonly checkRequest?: (context: RequestContext, route: R | undefined) => void | Promise<void>;
  /** Converts any error of the router, of `checkRequest` or of a handler to a response. */
  readonly formatError: (error: unknown, request: IncomingMessage) => HttpResponse;
  /** Maximum size of a request body. Default: 0, for a server that reads no bodies. */
  readonly bodyBytesMax?: number;
  /** Replaces the default `serverHeaders` of `writeResponse`, which close the connection. */
  readonly serverHeaders?: HttpResponse['headers'];
  /** Extracts the path from a URL. It must not throw. Default: the text before the query. */
  readonly parsePath?: (url: string) => string;
}

export type RequestListener = (request: IncomingMessage, response: ServerResponse) => Promise<void>;

/** Returns the request listener for a route table. */
export const serveRoutes = <R extends Route>(table: RouteTable<R>): RequestListener => {
  const { bodyBytesMax = 0, formatError, parsePath = withoutQuery, serverHeaders } = table;
  return async (request, response) => {
    // An error here means that the client disconnected, so there is nothing left to do.
    response.on('error', () => undefined);
    let pendingBody: Promise<Uint8Array> | undefined;
    const body = (): Promise<Uint8Array> => {
      pendingBody ??= readBody(request, bodyBytesMax);
      return pendingBody;
    };
    const context = { request, response, path: parsePath(request.url ?? ''), body };
    const reply = await dispatch(table, context).catch((error: unknown) => formatError(error, request));
    if (reply !== undefined) writeResponse(request, response, reply, serverHeaders);
  };
};

const dispatch = async <R extends Route>(
  { routes, checkRequest }: RouteTable<R>,
  context: RequestContext,
): Promise<HttpResponse | undefined> => {
  const route = routes.find(({ matches, path }) => matches?.(context) ?? path === context.path);
  await checkRequest?.(context, route);
  if (route === undefined) throw new NoSuchPathError(routes.flatMap(({ path }) => path ?? []));
  const { methods } = route;
  if (methods !== undefined && !methods.includes(context.request.method ?? ''))
    throw new HttpMethodError(context.path, methods.join(', '));
  return route.handle(context);
};

const withoutQuery = (url: string): string => url.split('?', 1)[0] ?? '';

export const parseQuery = ({ url = '' }: IncomingMessage): URLSearchParams =>
  new URL(url, 'http://localhost').searchParams;

/**
 * Reads a request body. An oversized one is drained first, because a client that is still sending would not see the
 * reply.
 * @throws BodyTooLargeError
 */
export const readBody = (request: Readable, bytesMax: number): Promise<Uint8Array> =>
  new Promise((resolve, reject) => {
    const chunks: Uint8Array[] = [];
    let size = 0;
    request.on('data', (chunk: Uint8Array) => {
      size += chunk.length;
      if (size <= bytesMax) chunks.push(chunk);
    });
    request.on('end', () => {
      if (size <= bytesMax) resolve(concatBytes(...chunks));
      else reject(new BodyTooLargeError(bytesMax));
    });
    request.on('error', reject);
  });

class BodyTooLargeError extends IsochronError {
  constructor(limit: number) {
    super('BODY_TOO_LARGE', 413, `expected a body of at most ${limit} bytes`, { details: { limit } });
  }
}

export class NoSuchPathError extends IsochronError {
  constructor(paths: readonly string[]) {
    super('NOT_FOUND', 404, `available paths: ${paths.join(', ')}`);
  }
}

export class HttpMethodError extends IsochronError {
  constructor(path: string, expected: string) {
    super('METHOD_NOT_ALLOWED', 405, `${path}: expected ${expected}`, { details: { expected } });
  }
}
