/**
 * Every use of the private API of nats.js is confined to this file. It works around five problems. nats.js:
 * - waits as long for an unreachable address as for a slow login (`dial`);
 * - checks a certificate against the system clock, which on some boards is years off (`startTLS`);
 * - does not reconnect after the clock is set back until the clock has caught up (`limitReconnectWait`);
 * - drops a working connection whose pongs are queued behind a large message (`takeOverLiveness`);
 * - spends most of its time encoding and decoding (`createPublisher`, messageReader.ts).
 *
 * Trade-off: package.json pins the nats.js packages to one exact version, which is compiled in. If a new version lacks one of
 * these parts, the public API is used, and test/bus/nats/messageReader.integration.test.ts reports which part is missing.
 */
import type { X509Certificate } from 'node:crypto';
import { connect, type Socket } from 'node:net';
import { rootCertificates, type TLSSocket } from 'node:tls';
import {
  type ConnectionOptions,
  errors,
  type Msg,
  MsgHdrsImpl,
  type NatsConnection,
  NatsConnectionImpl,
  type PublishOptions,
  setTransportFactory,
} from 'nats';
import { NodeTransport, nodeResolveHost } from 'nats/lib/node_transport.js';
import type { HeaderList, Transport } from '../bus.ts';
import { contentTypeHeader, contentTypes, copiedMessageBytesMax } from '../codec.ts';
import { chainsToTrustedCa, expiryOf, fingerprintOf, splitPemCertificates } from './certificateChain.ts';
import { type ClusterTrust, readClusterTrust, trustedNamesOf } from './clusterTrust.ts';
import { type Handlers, MessageReader, type Parser } from './messageReader.ts';
import type { RefusalBackoff } from './refusals.ts';
import type { ServerTlsOptions } from './servers.ts';

/** The private parts of a connection. If one is missing, the slower public API is used instead. */
interface NatsInternals {
  readonly servers: ServerPool;
  readonly transport: { readonly socket?: Socket; readonly tcpSocket?: Socket; uncheckedExpiryMs?: number | undefined };
  readonly heartbeats: { maxOut: number };
  readonly parser: Parser;
  readonly sendCommand: (command: Uint8Array) => void;
  readonly flushPending: () => void;
}

interface ServerPool {
  readonly getServers: () => readonly ServerPoolEntry[];
  readonly addServer: (address: string) => void;
  readonly removeServer: (server: ServerPoolEntry) => void;
}

interface ServerPoolEntry {
  /** The server's address as `host:port`. */
  readonly listen: string;
  /** The wall-clock time of the last attempt, or 0 before the first. */
  lastConnect: number;
}

const natsInternals = (connection: NatsConnection): Partial<NatsInternals> =>
  (connection as { protocol?: Partial<NatsInternals> }).protocol ?? {};

// ── Connecting ──────────────────────────────────────────────────────────────

export type ConnectionSettings = Omit<ConnectionOptions, 'servers' | 'tls' | 'reconnectDelayHandler'> & {
  readonly servers: readonly string[];
  readonly tls?: ServerTlsOptions;
};

/**
 * Opens a connection that reconnects indefinitely.
 * @param delayMs returns the backoff before a server is retried
 */
export const openConnection = async (
  settings: ConnectionSettings,
  delayMs: () => number,
  refusals?: RefusalBackoff,
): Promise<NatsConnection> => {
  const { servers } = settings;
  let serverPool: ServerPool | undefined;
  const skipRepeatedWait = limitReconnectWait(() => serverPool?.getServers() ?? []);
  const reconnectDelayHandler = (): number => {
    // Reinstall the transport factory before each reconnect. It is global, and other code that connects with this copy
    // of nats.js replaces it.
    installTransportFactory();
    skipRepeatedWait();
    return delayMs();
  };
  const connection = await connectToFirst(servers, (server) => {
    installTransportFactory();
    const logIn = () => NatsConnectionImpl.connect({ ...settings, servers: [server], reconnectDelayHandler });
    return refusals === undefined ? logIn() : refusals.attempt(server, logIn);
  });
  serverPool = natsInternals(connection).servers;
  addServers(connection, servers);
  return connection;
};

/** Adds `host:port` addresses to try when the connection is lost. */
export const addServers = (connection: NatsConnection, servers: readonly string[]): void => {
  const { servers: serverPool } = natsInternals(connection);
  const listedAddresses = new Set(serverPool?.getServers().map(({ listen }) => listen));
  for (const server of servers) if (!listedAddresses.has(server)) serverPool?.addServer(server);
};

/** Replaces the servers to try when the connection is lost, and leaves the current server if it is not among them. */
export const replaceServers = (connection: NatsConnection, urls: readonly string[]): void => {
  const { servers: serverPool } = natsInternals(connection);
  const addresses = urls.map((url) => new URL(url)).map(({ hostname, port }) => `${hostname}:${port || defaultPort}`);
  addServers(connection, addresses);
  const formerServers = serverPool?.getServers().filter(({ listen }) => !addresses.includes(listen)) ?? [];
  for (const server of formerServers) serverPool?.removeServer(server);
  if (formerServers.some(({ listen }) => listen === connection.getServer())) switchServer(connection);
};

const defaultPort = 4222;

const pongCommand = new TextEncoder().encode('PONG\r\n');

/** Stops nats.js from reconnecting after unanswered pings, and returns what the caller needs to decide that itself. */
export const takeOverLiveness = (connection: NatsConnection) => {
  const internals = natsInternals(connection);
  if (internals.heartbeats !== undefined) internals.heartbeats.maxOut = Number.POSITIVE_INFINITY;
  return {
    /** Unlike the public statistics, this count includes incomplete messages and TLS records. */
    receivedBytes: (): number => internals.transport?.tcpSocket?.bytesRead ?? connection.stats().inBytes,
    sentBytes: (): number => internals.transport?.socket?.bytesWritten ?? connection.stats().outBytes,
    sendPong: (): void => internals.sendCommand?.(pongCommand),
  };
};

/**
 * The IP addresses that `switchServer` has moved away from, most recent last. DNS results are sorted to try them last.
 */
let avoidedAddresses: readonly string[] = [];
const avoidedAddressesMax = 16;

/**
 * Reconnects to another server. The current IP address is avoided, because nats.js would otherwise pick the first
 * address of a DNS name again.
 */
export const switchServer = (connection: NatsConnection): void => {
  const currentAddress = natsInternals(connection).transport?.socket?.remoteAddress;
  if (currentAddress !== undefined)
    avoidedAddresses = [...avoidedAddresses.filter((address) => address !== currentAddress), currentAddress].slice(
      -avoidedAddressesMax,
    );
  if (!connection.isClosed() && !connection.isDraining()) void connection.reconnect();
};

const resolveHost = async (host: string): Promise<string[]> =>
  (await nodeResolveHost(host)).sort((a, b) => avoidedAddresses.indexOf(a) - avoidedAddresses.indexOf(b));

/** Installs the transport factory, which nats.js shares among all its connections. */
const installTransportFactory = (): void =>
  setTransportFactory({ factory: () => new ClockTolerantTransport(), dnsResolveFn: resolveHost });

/**
 * Limits each reconnect delay to a single wait. nats.js waits until the wall clock reaches the time of the last attempt
 * plus the delay, so setting the clock back by an hour would make it wait an hour.
 *
 * Call the returned function whenever nats.js asks for the delay, which it does before each attempt and each wait. If
 * nats.js has made no attempt since the previous call, it has already waited and may retry now.
 */
const limitReconnectWait = (servers: () => readonly ServerPoolEntry[]): (() => void) => {
  let previousAttemptTimes = '';
  const serializeAttemptTimes = (): string => String(servers().map(({ lastConnect }) => lastConnect));
  return () => {
    if (serializeAttemptTimes() === previousAttemptTimes) for (const server of servers()) server.lastConnect = 0;
    previousAttemptTimes = serializeAttemptTimes();
  };
};

/** Tries each server in turn. If all fail, an authorisation error is thrown in preference to a connection error. */
const connectToFirst = async <T>(servers: readonly string[], open: (server: string) => Promise<T>): Promise<T> => {
  let failure: unknown;
  for (const server of servers) {
    try {
      return await open(server);
    } catch (error) {
      if (!(failure instanceof errors.AuthorizationError)) failure = error;
    }
  }
  throw failure;
};

type Address = Parameters<NodeTransport['connect']>[0];

/** The connect timeout for one address. A lost SYN packet is retransmitted twice within this time. */
const connectTimeoutMs = 5_000;
const certNotYetValidCode = 'CERT_NOT_YET_VALID';
const certExpiredCode = 'CERT_HAS_EXPIRED';

/** Returns the expiry of a certificate that was accepted without knowing the time, once for each connection. */
export const takeUncheckedExpiry = (connection: NatsConnection): number => {
  const { transport = {} } = natsInternals(connection);
  const expiryMs = transport.uncheckedExpiryMs ?? Number.POSITIVE_INFINITY;
  transport.uncheckedExpiryMs = undefined;
  return expiryMs;
};

class ClockTolerantTransport extends NodeTransport {
  /** The code with which the system clock has made OpenSSL reject the server's certificate. */
  #dateError: typeof certNotYetValidCode | typeof certExpiredCode | undefined;
  uncheckedExpiryMs: number | undefined;
  /** The socket below TLS. */
  tcpSocket: Socket | undefined;

  override async connect(address: Address, options: Parameters<NodeTransport['connect']>[1]): Promise<void> {
    try {
      await super.connect(address, options);
    } catch (error) {
      const { code } = error as { readonly code?: unknown };
      const { knownTime, onClockBehind } = (options.tls ?? {}) as Partial<ServerTlsOptions>;
      const isDateError = code === certNotYetValidCode || (code === certExpiredCode && knownTime !== undefined);
      if (!isDateError || onClockBehind === undefined || this.done) throw error;
      this.#dateError = code;
      // Discard the data that nats.js has buffered from the failed attempt.
      this.yields = [];
      await super.connect(address, options);
    }
  }

  /**
   * Opens the socket with a connect timeout. The timeout also covers the wait for the server's greeting, after which
   * nats.js removes the listeners.
   */
  override dial({ hostname, port }: Omit<Address, 'tlsName'>): Promise<Socket> {
    return new Promise((resolve, reject) => {
      const socket = connect({ host: hostname, port, noDelay: true });
      this.tcpSocket = socket;
      socket.setTimeout(connectTimeoutMs, () =>
        socket.destroy(new Error(`no response within ${connectTimeoutMs / 1_000} s`)),
      );
      socket.once('error', reject);
      socket.once('connect', () => resolve(socket));
    });
  }

  /**
   * Starts TLS. If the certificate is pinned, the cluster has replaced its CA, or this machine's clock is wrong, this
   * method verifies the certificate itself, because Node cannot relax one check without disabling all verification.
   */
  override async startTLS(): Promise<TLSSocket> {
    const { tls } = this.options;
    if (!tls) return super.startTLS();
    const { ca, caFile, fingerprints } = tls as ServerTlsOptions;
    // nats.js reports an unreadable file when it reads it again.
    const pem = caFile === undefined ? ca : await this.loadFile(caFile).catch(() => '');
    const trust = 'onClockBehind' in tls ? readClusterTrust(pem) : undefined;
    if (this.#dateError === undefined && fingerprints === undefined && trust === undefined) return super.startTLS();
    this.options = { ...this.options, tls: { ...tls, ...{ rejectUnauthorized: false } } };
    const socket = await super.startTLS();
    try {
      const certificate = socket.getPeerX509Certificate();
      if (certificate !== undefined && this.#dateError !== undefined && !socket.authorized)
        this.#checkExpiry(certificate, tls as ServerTlsOptions);
      this.#verifyServer(socket, certificate, tls as ServerTlsOptions, pem, trust);
      return socket;
    } catch (error) {
      socket.destroy();
      throw error;
    }
  }

  /** The cluster time decides only about a certificate that the system clock has rejected (protocol/validity.ts). */
  #checkExpiry(certificate: X509Certificate, { knownTime }: ServerTlsOptions): void {
    const time = knownTime?.();
    if (time === undefined) return;
    if (time.atMs > expiryOf(certificate)) {
      const message = `the server's certificate expired at ${certificate.validTo}, according to the cluster time. Renew it, or set this machine's clock if that date has not passed`;
      throw Object.assign(new Error(message), { code: 'CERT_EXPIRED_IN_CLUSTER_TIME' });
    }
    if (!time.isSynchronized) this.uncheckedExpiryMs = expiryOf(certificate);
  }

  #verifyServer(
    socket: TLSSocket,
    certificate: X509Certificate | undefined,
    tls: ServerTlsOptions,
    pem: unknown,
    trust: ClusterTrust | undefined,
  ): void {
    if (tls.fingerprints !== undefined) {
      if (tls.fingerprints.includes(fingerprintOf(certificate) ?? '')) return;
      throw new Error("the server's certificate does not have the expected fingerprint");
    }
    if (socket.authorized) return;
    if (certificate === undefined) throw untrustedServerError(socket);
    const trustedNames = trust && trustedNamesOf(certificate, trust);
    const caCertificates = pem === undefined ? rootCertificates : splitPemCertificates(pem);
    const hasValidChain = (): boolean =>
      this.#dateError !== undefined && chainsToTrustedCa(certificate, caCertificates, tls.knownTime?.());
    if (trustedNames === undefined && !hasValidChain()) throw untrustedServerError(socket);
    const peer = certificate.toLegacyObject();
    const provenNames = trustedNames && { subject: { ...peer.subject, CN: '' }, subjectaltname: trustedNames };
    const error = tls.checkServerIdentity(this.tlsName, { ...peer, ...provenNames });
    if (error !== undefined) throw error;
    if (this.#dateError === certNotYetValidCode) tls.onClockBehind(new Date(certificate.validFrom));
  }
}

/** Node.js reports OpenSSL's error code in `authorizationError`. */
const untrustedServerError = ({ authorizationError: code }: TLSSocket): Error => {
  const message = `the server's certificate is not signed by a certificate authority that this machine trusts, or is invalid (${code})`;
  return Object.assign(new Error(message), { code });
};

// ── Messages ────────────────────────────────────────────────────────────────

/**
 * Returns false if a message definitely lacks this header. Not decoding the headers saves a quarter of the CPU time of
 * sending and receiving a small JetStream message.
 */
export const mayHaveHeader = (message: Msg, name: string): boolean => {
  const { _rdata: rawMessage } = message as { readonly _rdata?: Uint8Array };
  return (
    rawMessage === undefined ||
    Buffer.from(rawMessage.buffer, rawMessage.byteOffset, rawMessage.byteLength).includes(name)
  );
};

const toNatsHeaders = (headers: HeaderList): MsgHdrsImpl => {
  const natsHeaders = new MsgHdrsImpl();
  for (const [name, value] of headers) natsHeaders.append(name, value);
  return natsHeaders;
};

const isCbor = (headers: HeaderList): boolean =>
  headers.some(([name, value]) => name === contentTypeHeader && value === contentTypes.cbor);

/**
 * Creates a fast `publish` that writes one buffer. nats.js uses a `TextEncoder` and three buffers. This saves a
 * quarter of the CPU time of sending and receiving a small bus message.
 *
 * A large CBOR payload goes to the socket without being copied. Raw bytes are always copied, because they belong to the
 * caller, who may overwrite them before the socket has sent them.
 */
export const createPublisher = (connection: NatsConnection): Transport['publish'] => {
  const internals = natsInternals(connection);
  return (subject, data, headers, reply) => {
    // The subjects need no further check, because the bus or the server has already validated them.
    const target = reply === undefined ? subject : `${subject} ${reply}`;
    if (headers === undefined && typeof data === 'string' && internals.sendCommand !== undefined) {
      internals.sendCommand(Buffer.from(`PUB ${target} ${Buffer.byteLength(data)}\r\n${data}\r\n`));
      return;
    }
    const isLarge = typeof data !== 'string' && data.length > copiedMessageBytesMax;
    if (isLarge && headers !== undefined && isCbor(headers) && internals.sendCommand !== undefined) {
      const headerBytes = toNatsHeaders(headers).encode();
      const controlLine = Buffer.from(`HPUB ${target} ${headerBytes.length} ${headerBytes.length + data.length}\r\n`);
      // Flush each part alone, because nats.js copies all pending parts into a new buffer if there are several.
      for (const part of [Buffer.concat([controlLine, headerBytes]), data, Buffer.from('\r\n')]) {
        internals.sendCommand(part);
        internals.flushPending?.();
      }
      return;
    }
    const options: PublishOptions = {};
    if (reply !== undefined) options.reply = reply;
    if (headers !== undefined) options.headers = toNatsHeaders(headers);
    connection.publish(subject, typeof data === 'string' ? Buffer.from(data) : data, options);
  };
};

/**
 * Installs the fast message reader for `handlers`. nats.js creates a new parser on every reconnect, which is wrapped
 * too. If the parser is not accessible, the normal nats.js callbacks deliver the messages.
 */
export const installReader = (connection: NatsConnection, handlers: Handlers): void => {
  const internals = natsInternals(connection);
  if (internals.parser === undefined) return;
  let reader = new MessageReader(internals.parser, handlers);
  Object.defineProperty(internals, 'parser', {
    configurable: true,
    enumerable: true,
    get: () => reader,
    set: (newParser: Parser) => {
      reader = new MessageReader(newParser, handlers);
    },
  });
};
