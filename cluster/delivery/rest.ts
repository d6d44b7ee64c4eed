/** The REST API through which holders request their secret shares from a validator (docs/delivery.md). */
import { createServer as createHttpServer, type Server as HttpServer, type IncomingMessage } from 'node:http';
import { BadRequestError } from '../../bus/errors.ts';
import { deliveryMessageBytesMax, restPaths } from '../../protocol/delivery/proto.ts';
import { jsonResponse } from '../../runtime/observability/http.ts';
import { parseQuery, type Route, serveRoutes } from '../../runtime/observability/httpRoutes.ts';
import { parseJsonBody, toHttpErrorResponse } from '../service/requests.ts';
import type { ClientMethod, ForwardDelivery } from './forward.ts';
import type { DeliveryHealth } from './health.ts';

const headerBytesMax = 8_192;
/** The keep-alive timeout advertised to clients, so that they do not start a request just as the connection closes. */
const keepAliveTimeoutMs = 20_000;

/** Creates an HTTP server that does not listen itself. It receives connections as events. */
export const createRestServer = (forward: ForwardDelivery, health: DeliveryHealth): HttpServer => {
  const listener = serveRoutes({
    routes: createRoutes(forward, health),
    parsePath,
    bodyBytesMax: deliveryMessageBytesMax,
    // Omits the default headers, which would close the connection, because share holders reuse their connections.
    serverHeaders: {},
    checkRequest: async ({ body, request: { url = '' } }, route) => {
      if (url === restPaths.health) return;
      // Read the body first, because a client that is still sending would not see a rejection.
      await body();
      if (route === undefined && !URL.canParse(url, urlBase)) throw new BadRequestError('url', 'expected a path');
    },
    formatError: toHttpErrorResponse,
  });
  return createHttpServer({ maxHeaderSize: headerBytesMax, keepAliveTimeout: keepAliveTimeoutMs }, listener);
};

const connectionOf = ({ socket }: IncomingMessage): string => `${socket.remoteAddress}:${socket.remotePort}`;

const createRoutes = (forward: ForwardDelivery, health: DeliveryHealth): readonly Route[] => {
  const postRoute = (path: string, rpcMethod: ClientMethod): Route => ({
    path,
    methods: ['POST'],
    handle: async ({ body, request }) =>
      jsonResponse(200, await forward(rpcMethod, parseJsonBody(await body()), connectionOf(request))),
  });
  return [
    postRoute(restPaths.request, 'delivery.request'),
    postRoute(restPaths.batch, 'delivery.batch'),
    postRoute(restPaths.confirm, 'delivery.confirm'),
    postRoute(restPaths.contribute, 'delivery.contribute'),
    {
      path: restPaths.status,
      matches: ({ path }) => path.startsWith(restPaths.status),
      methods: ['GET'],
      handle: async ({ path, request }) => {
        const { timestamp, ...fields } = Object.fromEntries(parseQuery(request));
        const query = { ...fields, delivery_id: path.slice(restPaths.status.length), timestamp: Number(timestamp) };
        return jsonResponse(200, await forward('delivery.status', query, connectionOf(request)));
      },
    },
    {
      path: restPaths.health,
      matches: ({ request }) => request.url === restPaths.health,
      handle: async () =>
        (await health.isServing())
          ? jsonResponse(200, { status: 'SERVING' })
          : jsonResponse(503, { status: 'NOT_SERVING' }),
    },
  ];
};

const urlBase = 'http://localhost';
const knownPaths: ReadonlySet<string> = new Set(Object.values(restPaths));

/** Also accepts the absolute URLs that proxies send. An invalid URL gets an empty path, which matches no route. */
const parsePath = (url: string): string => {
  // Fast path: most requests match a known path exactly, so they need no URL parsing.
  if (knownPaths.has(url)) return url;
  return URL.canParse(url, urlBase) ? new URL(url, urlBase).pathname : '';
};
