/**
 * The HTTP server of a node's local service: it authorises and dispatches requests (docs/client.md). It is loaded on
 * the first connection, because most nodes never receive one.
 */
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type Server,
  type ServerResponse,
} from 'node:http';
import { createServiceMethods, type ServedNode } from '../../actors/service/methods.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import {
  httpMethodOf,
  type ServiceMethodName,
  serviceBodyBytesMax,
  serviceMethods,
  servicePath,
  serviceTimeoutMs,
} from '../../protocol/service/methods.ts';
import { type HttpResponse, jsonResponse, writeResponse } from '../../runtime/observability/http.ts';
import type { Log } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import { gatherHealthReport } from './health.ts';
import {
  BodyTooLargeError,
  HttpMethodError,
  hasLoopbackHost,
  NoSuchPathError,
  OriginError,
  parseValidatedJson,
  readBody,
  TokenError,
  toHttpErrorResponse,
} from './requests.ts';

const headerBytesMax = 8_192;

export interface BearerToken {
  readonly file: string;
  readonly text: string;
}

export interface HttpServiceOptions {
  readonly node: ServedNode;
  readonly clock: Clock;
  readonly log: Log;
  readonly token: BearerToken;
}

/** Creates an HTTP server that does not listen itself. It receives connections as events. */
export const createServiceServer = (options: HttpServiceOptions): Server => {
  const handleRequest = createHandler(options);
  return createServer({ maxHeaderSize: headerBytesMax }, (request, response: ServerResponse) => {
    // The client disconnected, so there is nothing left to do.
    response.on('error', () => undefined);
    void handleRequest(request).then((result) => writeResponse(request, response, result));
  });
};

const createHandler = ({ node, clock, log, token }: HttpServiceOptions) => {
  const methods = { ...createServiceMethods(node), get_health: () => gatherHealthReport(node, clock) };
  return async (request: IncomingMessage): Promise<HttpResponse> => {
    try {
      // Read the body first, because a client that is still sending would not see the reply.
      const body = await readBody(request, serviceBodyBytesMax);
      rejectBrowserRequests(request.headers);
      const name = resolveMethodName(request);
      const { authorization = '' } = request.headers;
      if (!serviceMethods[name].isOpen && !equalBytes(utf8(authorization), utf8(`Bearer ${token.text}`)))
        throw new TokenError(token.file);
      if (body === undefined) throw new BodyTooLargeError(serviceBodyBytesMax);
      const input = parseValidatedJson<unknown>(serviceMethods[name].request, body);
      const run = methods[name] as (input: unknown) => Promise<object>;
      return jsonResponse(200, await deadline(clock, serviceTimeoutMs, () => run(input), { what: name }));
    } catch (error) {
      // An incomplete request means that the client disconnected, which is not worth logging.
      const isInternalError = !(error instanceof IsochronError) && request.complete;
      if (isInternalError) log.error('service_failed', { url: request.url, error: String(error) });
      return toHttpErrorResponse(error);
    }
  };
};

/**
 * Guards against DNS rebinding. A web page can point its own name at this machine, but the browser still sends that
 * name as `Host`.
 */
const rejectBrowserRequests = (headers: IncomingHttpHeaders): void => {
  const { host, origin } = headers;
  if (!hasLoopbackHost(headers)) throw new OriginError('Host', 'expected localhost or the loopback address');
  if (origin !== undefined && origin !== `http://${host}`)
    throw new OriginError('Origin', 'expected none: web pages may not call this node');
};

const methodNames = Object.keys(serviceMethods) as readonly ServiceMethodName[];

/** @throws NoSuchPathError, HttpMethodError */
const resolveMethodName = ({ method, url = '' }: IncomingMessage): ServiceMethodName => {
  const path = url.split('?', 1)[0] ?? '';
  const name = methodNames.find((known) => servicePath(known) === path);
  if (name === undefined) throw new NoSuchPathError(methodNames.map(servicePath));
  const expected = httpMethodOf(serviceMethods[name]);
  if (method !== expected) throw new HttpMethodError(path, expected);
  return name;
};
