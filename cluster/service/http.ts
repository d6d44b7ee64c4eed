/**
 * The HTTP server of a node's local service: it authorises and dispatches requests (docs/client.md). It is loaded on
 * the first connection, because most nodes never receive one.
 */
import { createServer, type IncomingHttpHeaders, type Server } from 'node:http';
import { createServiceMethods, type ServedNode } from '../../actors/service/methods.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { equalBytes } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import {
  healthTimeoutMs,
  httpMethodOf,
  type ServiceMethodName,
  serviceBodyBytesMax,
  serviceMethods,
  servicePath,
  serviceTimeoutMs,
} from '../../protocol/service/methods.ts';
import { jsonResponse } from '../../runtime/observability/http.ts';
import { type Route, serveRoutes } from '../../runtime/observability/httpRoutes.ts';
import type { Log } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import { gatherHealthReport } from './health.ts';
import { hasLoopbackHost, OriginError, parseValidatedJson, TokenError, toHttpErrorResponse } from './requests.ts';

const headerBytesMax = 8_192;

/** The token that clients must send, and the file from which they can read it. */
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
  const listener = serveRoutes({
    routes: createRoutes(options),
    bodyBytesMax: serviceBodyBytesMax,
    checkRequest: async ({ body, request }) => {
      // Read the body first, because a client that is still sending would not see a rejection. A read error is reported
      // later by the route handler, after the token check.
      await Promise.allSettled([body()]);
      rejectBrowserRequests(request.headers);
    },
    formatError: (error, request) => {
      // An incomplete request means that the client disconnected, which is not worth logging.
      const isInternalError = !(error instanceof IsochronError) && request.complete;
      if (isInternalError) options.log.error('service_failed', { url: request.url, error: String(error) });
      return toHttpErrorResponse(error);
    },
  });
  return createServer({ maxHeaderSize: headerBytesMax }, listener);
};

const createRoutes = ({ node, clock, token }: HttpServiceOptions): readonly Route[] => {
  const handlers = { ...createServiceMethods(node), get_health: () => gatherHealthReport(node, clock) };
  const methodNames = Object.keys(serviceMethods) as readonly ServiceMethodName[];
  return methodNames.map((name) => ({
    path: servicePath(name),
    methods: [httpMethodOf(serviceMethods[name])],
    handle: async ({ body, request }) => {
      if (!serviceMethods[name].isOpen) requireToken(request.headers, token);
      const input = parseValidatedJson<unknown>(serviceMethods[name].request, await body());
      const handler = handlers[name] as (input: unknown) => Promise<object>;
      const timeoutMs = name === 'get_health' ? healthTimeoutMs : serviceTimeoutMs;
      return jsonResponse(200, await deadline(clock, timeoutMs, () => handler(input), { what: name }));
    },
  }));
};

/** @throws TokenError */
const requireToken = ({ authorization = '' }: IncomingHttpHeaders, token: BearerToken): void => {
  if (!equalBytes(utf8(authorization), utf8(`Bearer ${token.text}`))) throw new TokenError(token.file);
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
