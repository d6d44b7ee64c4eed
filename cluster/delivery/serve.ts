/**
 * Opens the REST and gRPC ports on which a validator delivers secret shares to their holders, who are not members
 * (docs/delivery.md). It is loaded only if `isochron.json` configures such a port.
 *
 * Holders use these ports rather than NATS, because every NATS user receives all broadcasts and adding one requires a
 * membership change. Connection limits are enforced here because Node's own limits apply only to servers that listen
 * themselves. Trade-off: load balancers must close idle connections to these ports within 20 s.
 */
import { readFileSync } from 'node:fs';
import { createServer, type Server, type Socket } from 'node:net';
import { resolve } from 'node:path';
import { createServer as createTlsServer, Server as TlsServer } from 'node:tls';
import { membersFact } from '../../actors/facts.ts';
import { Connections, listenOnPort } from '../../runtime/observability/http.ts';
import type { System } from '../../runtime/system/system.ts';
import { messageOf } from '../errors.ts';
import type { DeliveryJson } from '../files/configSchema.ts';
import type { NodeFiles } from '../files/nodeFiles.ts';
import { createForwarder, type ForwardingContext } from './forward.ts';
import { createDeliveryHealth } from './health.ts';
import { createRestServer } from './rest.ts';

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
        protocolServer.accept(socket);
      });
      const limits = { clock: world.clock, connectionsMax, requestMsMax, responseMsMax };
      const connections = new Connections(server, limits);
      const protocolServer = await createProtocolServer(connections);
      const url = await listenOnPort(server, host, listenPort);
      world.log.info('delivery_served', { protocol, url: ports.certFile === undefined ? url : url.replace(':', 's:') });
      const updateGauge = (): void => world.metrics.gauge('delivery_connections', connections.size, { protocol });
      const unregisterGauge = world.metrics.beforeRead(updateGauge);
      const stopReloading = options.system.facts.hear(membersFact, () => reloadCertificate(options, server));
      closers.push(async () => {
        stopReloading();
        unregisterGauge();
        protocolServer.close();
        await connections.close();
      });
    } catch (error) {
      world.log.error('delivery_unavailable', { protocol, port: listenPort, reason: messageOf(error) });
    }
  };
  await openPort('rest', port, async (connections) => {
    const restServer = createRestServer(forward, health);
    connections.watch(restServer);
    return { accept: (socket) => void restServer.emit('connection', socket), close: () => void restServer.close() };
  });
  await openPort('grpc', grpcPort, async (connections) =>
    (await import('./grpc.ts')).createGrpcServer(forward, health, connections),
  );
  return async () => {
    await Promise.all(closers.map((close) => close()));
  };
};

interface ProtocolServer {
  readonly accept: (socket: Socket) => void;
  readonly close: () => void;
}

/**
 * Per-protocol settings. The REST server does not support HTTP/2, so it offers only HTTP/1.1 through ALPN. gRPC has no
 * response timeout, because health watch streams stay open.
 */
const protocols = {
  rest: { alpn: 'http/1.1', responseMsMax: requestMsMax },
  grpc: { alpn: 'h2', responseMsMax: Number.POSITIVE_INFINITY },
} as const;

const readTlsOptions = (dir: string, { certFile, keyFile }: DeliveryJson) => {
  if (certFile === undefined || keyFile === undefined) return undefined;
  const cert = readFileSync(resolve(dir, certFile));
  const key = readFileSync(resolve(dir, keyFile));
  return { cert, key, minVersion: 'TLSv1.3' } as const;
};

/** A port may use the validator's own certificate, which a membership with a new CA replaces. */
const reloadCertificate = ({ files, ports, world }: DeliveryPortOptions, server: Server): void => {
  try {
    const tlsOptions = readTlsOptions(files.dir, ports);
    if (tlsOptions !== undefined && server instanceof TlsServer) server.setSecureContext(tlsOptions);
  } catch (error) {
    world.log.error('delivery_certificate_not_loaded', { reason: messageOf(error) });
  }
};

const createSocketServer = (
  dir: string,
  ports: DeliveryJson,
  alpn: string,
  accept: (socket: Socket) => void,
): Server => {
  const tlsOptions = readTlsOptions(dir, ports);
  if (tlsOptions === undefined) return createServer({ noDelay: true }, accept);
  const server = createTlsServer({ ...tlsOptions, ALPNProtocols: [alpn] }, accept);
  server.on('tlsClientError', (_error, socket) => socket.destroy());
  return server;
};
