/** Shared parts of the HTTP servers: JSON responses, connection limits and timeouts, and shutdown. */
import type { Server as HttpServer, IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo, Server, Socket } from 'node:net';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';

/** The default limit on open connections per server. */
const connectionsMax = 64;

export interface HttpResponse {
  readonly status: number;
  readonly type: string;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export const jsonResponse = (status: number, value: object, headers: HttpResponse['headers'] = {}): HttpResponse => ({
  status,
  type: 'application/json',
  body: `${JSON.stringify(value)}\n`,
  headers,
});

export const errorResponse = (
  status: number,
  code: string,
  message: string,
  headers: HttpResponse['headers'] = {},
): HttpResponse => jsonResponse(status, { error: { code, message, details: {} } }, headers);

/** These headers close the connection after the response, so that idle clients hold no resources. */
const defaultServerHeaders = { 'X-Content-Type-Options': 'nosniff', Connection: 'close' };

/** @param serverHeaders the headers that this server adds to every response */
export const writeResponse = (
  { method }: IncomingMessage,
  response: ServerResponse,
  { status, type, body, headers }: HttpResponse,
  serverHeaders: HttpResponse['headers'] = defaultServerHeaders,
): void => {
  response.writeHead(status, {
    'Content-Type': type,
    'Content-Length': Buffer.byteLength(body),
    'Cache-Control': 'no-store',
    ...serverHeaders,
    ...headers,
  });
  response.end(method === 'HEAD' ? undefined : body);
};

/** Formats a host and port as in a URL. */
export const addressText = (host: string, port: number): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

/**
 * Listens on a TCP port, or on any free port for 0, and resolves with the URL.
 * @throws the system error if it cannot listen
 */
export const listenOnPort = (server: Server, host: string, port: number): Promise<string> =>
  new Promise((resolve, reject) => {
    // This listener is never removed, because a later unhandled error would terminate the process.
    server.on('error', reject);
    server.listen(port, host, () => resolve(`http://${addressText(host, (server.address() as AddressInfo).port)}`));
  });

export interface ConnectionLimits {
  readonly clock: Clock;
  /** Maximum number of open connections. Beyond it, an existing connection is evicted. Default: 64. */
  readonly connectionsMax?: number;
  /** How long a client may take to send a request, measured from the connection or from the previous response. */
  readonly requestMsMax: number;
  /** The timeout from a complete request until the client has read the response. Use `Infinity` for streams. */
  readonly responseMsMax: number;
  readonly onDropped?: () => void;
}

interface Connection {
  readonly socket: Socket;
  readonly address: string;
  /** The number of requests in progress. */
  activeRequests: number;
  /** The timeout that closes the connection. */
  readonly timeout: Timeout;
}

/**
 * Identifies a connection by its remote address and port. The socket object is not a reliable key, because TLS wraps it
 * in another socket and gRPC exposes only the address.
 */
const connectionKey = (socket: Socket): Socket | string =>
  socket.remoteAddress === undefined ? socket : `${socket.remoteAddress}:${socket.remotePort}`;

/**
 * Enforces connection limits and timeouts, so that idle or slow clients (Slowloris) cannot lock others out. Node's own
 * limits are not enough: they ignore connections handed over by another server, and clients that never read the
 * response.
 */
export class Connections {
  readonly #server: Server;
  readonly #limits: ConnectionLimits;
  /** The open connections, least recently served first. */
  readonly #connections = new Map<Socket | string, Connection>();

  constructor(server: Server, limits: ConnectionLimits) {
    this.#server = server;
    this.#limits = limits;
    server.on('connection', (socket: Socket) => this.#accept(socket));
  }

  get size(): number {
    return this.#connections.size;
  }

  /** Tracks the requests of an HTTP server that serves these connections. */
  watch(http: HttpServer): void {
    http.on('request', (request: IncomingMessage, response: ServerResponse) => {
      const { headers, socket } = request;
      let onResponded: (() => void) | undefined;
      const onRequestComplete = (): void => {
        onResponded = this.beginRequest(socket);
      };
      response.once('close', () => {
        request.off('end', onRequestComplete);
        onResponded?.();
      });
      if (headers['transfer-encoding'] === undefined && Number(headers['content-length'] ?? 0) === 0)
        onRequestComplete();
      else request.once('end', onRequestComplete);
    });
  }

  /**
   * Records a complete request from a client (a socket or `address:port`). Returns a function to call after the
   * response.
   */
  beginRequest(client: Socket | string): () => void {
    const key = typeof client === 'string' ? client : connectionKey(client);
    const connection = this.#connections.get(key);
    if (connection === undefined) return () => undefined;
    connection.activeRequests++;
    this.#setTimeout(connection, this.#limits.responseMsMax);
    return () => {
      if (--connection.activeRequests > 0 || this.#connections.get(key) !== connection) return;
      // Reinsert the connection, which moves it to the end of the eviction order.
      this.#connections.delete(key);
      this.#connections.set(key, connection);
      this.#setTimeout(connection, this.#limits.requestMsMax);
    };
  }

  /** Closes the server and all its connections. */
  close(): Promise<void> {
    return new Promise((resolve) => {
      this.#server.close(() => resolve());
      for (const { socket } of this.#connections.values()) socket.destroy();
    });
  }

  #accept(socket: Socket): void {
    const key = connectionKey(socket);
    const connection: Connection = {
      socket,
      address: socket.remoteAddress ?? '',
      activeRequests: 0,
      timeout: new Timeout(this.#limits.clock),
    };
    this.#connections.set(key, connection);
    this.#setTimeout(connection, this.#limits.requestMsMax);
    // Ignore a reset that arrives before Node's server has added its own error listener. The `close` event cleans up.
    socket.on('error', () => undefined);
    socket.once('close', () => {
      connection.timeout.cancel();
      if (this.#connections.get(key) === connection) this.#connections.delete(key);
    });
    if (this.#connections.size > (this.#limits.connectionsMax ?? connectionsMax)) this.#evict();
  }

  #setTimeout({ socket, timeout }: Connection, timeoutMs: number): void {
    if (timeoutMs === Number.POSITIVE_INFINITY) timeout.cancel();
    else timeout.start(timeoutMs, () => socket.destroy());
  }

  /** Evicts the longest-idle connection of the address that has the most connections. */
  #evict(): void {
    const counts = new Map<string, number>();
    for (const { address } of this.#connections.values()) counts.set(address, (counts.get(address) ?? 0) + 1);
    const highestCount = Math.max(...counts.values());
    const candidates = [...this.#connections].filter(([, { address }]) => counts.get(address) === highestCount);
    const [key, connection] = candidates.find(([, { activeRequests }]) => activeRequests === 0) ?? candidates[0] ?? [];
    if (key !== undefined) this.#connections.delete(key);
    connection?.socket.destroy();
    this.#limits.onDropped?.();
  }
}
