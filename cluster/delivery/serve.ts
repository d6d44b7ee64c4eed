/**
 * Opens the REST and gRPC ports on which a validator serves deliveries to clients outside the cluster
 * (docs/delivery.md). It is loaded only if `isochron.json` configures such a port.
 *
 * Holders use these ports rather than NATS, because every NATS user receives all broadcasts and adding one requires a
 * membership change. Connection limits are enforced here because Node's own limits apply only to servers that listen
 * themselves. Trade-off: load balancers must close idle connections to these ports within 20 s.
 */
import { readFileSync } from 'node:fs';
import { createServer as createHttpServer, type Server as HttpServer, type IncomingMessage } from 'node:http';
import { createServer, type Server, type Socket } from 'node:net';
import { resolve } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import { BadRequestError } from '../../bus/errors.ts';
import { deliveryMessageBytesMax, restPaths } from '../../protocol/delivery/proto.ts';
import { Connections, type HttpResponse, jsonResponse, listenOnPort } from '../../runtime/observability/http.ts';
import type { System } from '../../runtime/system/system.ts';
import { messageOf } from '../errors.ts';
import type { DeliveryJson } from '../files/clusterFiles.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';
import {
  BodyTooLargeError,
  HttpMethodError,
  NoSuchPathError,
  parseJsonBody,
  readBody,
  toHttpErrorResponse,
} from '../service/requests.ts';
import { type ClientVerb, createForwarder, type ForwardDelivery, type ForwardingContext } from './forward.ts';
import { createDeliveryHealth, type DeliveryHealth } from './health.ts';

const connectionsMax = 512;
/** Time allowed for the handshake and the request, which can take several seconds on slow links. */
const requestMsMax = 30_000;

export interface DeliveryPortOptions extends ForwardingContext {
  readonly files: Pick<NodeFiles, 'dir'>;
  readonly ports: DeliveryJson;
  readonly system: Pick<System, 'facts'>;
}

/**
 * Opens the ports and returns a function that closes them. If a port cannot be opened, the node keeps running without
 * it.
 */
export const serveDelivery = async (options: DeliveryPortOptions): Promise<() => Promise<void>> => {
  const { ports, world } = options;
  const { host = '127.0.0.1', port, grpcPort } = ports;
  const forward = createForwarder(options);
  const health = createDeliveryHealth(options);
  const closers: (() => Promise<void>)[] = [];
  const openPort = async (
    protocol: keyof typeof protocols,
    listenPort: number | undefined,
    createProtocolServer: (connections: Connections) => Promise<ProtocolServer>,
  ): Promise<void> => {
    if (listenPort === undefined) return;
    try {
      const { alpn, responseMsMax } = protocols[protocol];
      const server = createSocketServer(options.files.dir, ports, alpn, (socket) => {
        // Add our own error listener, because HTTP/2 removes its listener when the session ends.
        socket.on('error', () => socket.destroy());
        protocolServer.take(socket);
      });
      const limits = { clock: world.clock, connectionsMax, requestMsMax, responseMsMax };
      const connections = new Connections(server, limits);
      const protocolServer = await createProtocolServer(connections);
      const url = await listenOnPort(server, host, listenPort);
      world.log.info('delivery_served', { protocol, url: ports.certFile === undefined ? url : url.replace(':', 's:') });
      const updateGauge = (): void => world.metrics.gauge('delivery_connections', connections.size, { protocol });
      const stopCounting = world.metrics.beforeRead(updateGauge);
      closers.push(async () => {
        stopCounting();
        protocolServer.close();
        await connections.close();
      });
    } catch (error) {
      world.log.error('delivery_unavailable', { protocol, port: listenPort, reason: messageOf(error) });
    }
  };
  await openPort('rest', port, async (connections) => {
    const rest = createRestServer(forward, health);
    connections.watch(rest);
    return { take: (socket) => void rest.emit('connection', socket), close: () => void rest.close() };
  });
  await openPort('grpc', grpcPort, async (connections) =>
    (await import('./grpc.ts')).createGrpcServer(forward, health, connections),
  );
  return async () => {
    await Promise.all(closers.map((close) => close()));
  };
};

interface ProtocolServer {
  readonly take: (socket: Socket) => void;
  readonly close: () => void;
}

/**
 * Per-protocol settings. REST offers only HTTP/1.1 through ALPN, because many clients would prefer HTTP/2, which it
 * does not support. gRPC has no reply timeout because health watchers stay connected.
 */
const protocols = {
  rest: { alpn: 'http/1.1', responseMsMax: requestMsMax },
  grpc: { alpn: 'h2', responseMsMax: Number.POSITIVE_INFINITY },
} as const;

const createSocketServer = (
  dir: string,
  { certFile, keyFile }: DeliveryJson,
  alpn: string,
  accept: (socket: Socket) => void,
): Server => {
  if (certFile === undefined || keyFile === undefined) return createServer({ noDelay: true }, accept);
  const cert = readFileSync(resolve(dir, certFile));
  const key = readFileSync(resolve(dir, keyFile));
  const server = createTlsServer({ cert, key, minVersion: 'TLSv1.3', ALPNProtocols: [alpn] }, accept);
  server.on('tlsClientError', (_error, socket) => socket.destroy());
  return server;
};

// ── REST: `POST …/request`, `…/batch` and `…/confirm`, and `GET …/status/{delivery_id}` ──

const routeRequest = (
  forward: ForwardDelivery,
  { method, url = '' }: IncomingMessage,
  body: Uint8Array,
): Promise<object> => {
  // Fast path: most requests match a known path exactly, so they need no URL parsing.
  const { pathname, searchParams } = Object.hasOwn(postRoutes, url)
    ? { pathname: url, searchParams: [] }
    : parseUrl(url);
  const expect = (expected: 'GET' | 'POST'): void => {
    if (method !== expected) throw new HttpMethodError(pathname, expected);
  };
  const postMethod = postRoutes[pathname];
  if (postMethod !== undefined) {
    expect('POST');
    return forward(postMethod, parseJsonBody(body));
  }
  if (!pathname.startsWith(restPaths.status)) throw new NoSuchPathError(Object.values(restPaths));
  expect('GET');
  const { timestamp, ...fields } = Object.fromEntries(searchParams);
  const delivery_id = pathname.slice(restPaths.status.length);
  return forward('delivery.status', { ...fields, delivery_id, timestamp: Number(timestamp) });
};

const headerBytesMax = 8_192;
/** The keep-alive timeout advertised to clients, so that they do not start a request just as the connection closes. */
const keepAliveTimeoutMs = 20_000;

/** Creates an HTTP server that does not listen itself. It receives connections as events. */
const createRestServer = (forward: ForwardDelivery, health: DeliveryHealth): HttpServer =>
  createHttpServer({ maxHeaderSize: headerBytesMax, keepAliveTimeout: keepAliveTimeoutMs }, (request, response) => {
    // The client disconnected, so there is nothing left to do.
    response.on('error', () => undefined);
    void handleRequest(forward, request, health).then(({ status, type, body, headers }) => {
      const length = Buffer.byteLength(body);
      const commonHeaders = { 'Content-Type': type, 'Content-Length': length, 'Cache-Control': 'no-store' };
      response.writeHead(status, { ...commonHeaders, ...headers });
      response.end(body);
    });
  });

const handleRequest = async (
  forward: ForwardDelivery,
  request: IncomingMessage,
  health: DeliveryHealth,
): Promise<HttpResponse> => {
  if (request.url === restPaths.health)
    return (await health.isServing())
      ? jsonResponse(200, { status: 'SERVING' })
      : jsonResponse(503, { status: 'NOT_SERVING' });
  try {
    const body = await readBody(request, deliveryMessageBytesMax);
    if (body === undefined) throw new BodyTooLargeError(deliveryMessageBytesMax);
    return jsonResponse(200, await routeRequest(forward, request, body));
  } catch (error) {
    return toHttpErrorResponse(error);
  }
};

const postRoutes: Readonly<Record<string, ClientVerb>> = {
  [restPaths.request]: 'delivery.request',
  [restPaths.batch]: 'delivery.batch',
  [restPaths.confirm]: 'delivery.confirm',
  [restPaths.contribute]: 'delivery.contribute',
};

const urlBase = 'http://localhost';

/** @throws BadRequestError */
const parseUrl = (url: string): Pick<URL, 'pathname' | 'searchParams'> => {
  if (!URL.canParse(url, urlBase)) throw new BadRequestError('url', 'expected a path');
  return new URL(url, urlBase);
};
