/**
 * Direct LAN transfers between replicas over TLS-PSK. The server relays only the endpoint and the pre-shared key. A
 * request is a blob name on one line, and the reply is a 4-byte length followed by the blob. If no direct connection
 * can be made, content goes through the server.
 */
import { type AddressInfo, BlockList, isIP } from 'node:net';
import type { NetworkInterfaceInfo } from 'node:os';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { readNetworkInterfaces } from '../../bus/networkInterfaces.ts';
import { fromHex, fromUtf8, toHex, u32Bytes } from '../../protocol/bytes.ts';
import type { World } from '../../runtime/world/world.ts';
import type { Clock } from '../../timing/clock.ts';
import { every } from '../../timing/waiting.ts';
import { acquirePieceBuffer, blobBytesMax, pieceBytes, releasePieceBuffer } from '../messages/content.ts';

const keyBytes = 32;
const lengthBytes = 4;
const readBufferBytes = 65_536;
const nameCharsMax = 256;
const addressesMax = 16;
const connectTimeoutMs = 3_000;
/** A connection that is idle for this long is closed. */
const idleTimeoutMs = 5_000;
/** Retry delay for an unreachable peer. The peer may join this network later. */
const retryMs = 60_000;
/** The port is closed after this long without a request. */
const listenerIdleMs = 30_000;
/**
 * Maximum lifetime of a port and its key. A member that was removed from the sync group may still know the key, but
 * cannot get a new one.
 */
const listenerLifetimeMs = 60_000;
/** Node.js supports pre-shared keys only with TLS 1.2. */
const tlsOptions = { ciphers: 'PSK-AES128-GCM-SHA256', minVersion: 'TLSv1.2', maxVersion: 'TLSv1.2' } as const;

const ipFamily = (address: string): 'ipv4' | 'ipv6' => (isIP(address) === 6 ? 'ipv6' : 'ipv4');

/** Returns this machine's LAN addresses, or its loopback addresses if it has no network. */
const ownAddresses = () => {
  const addresses = Object.values(readNetworkInterfaces()).flatMap((interfaceAddresses) => interfaceAddresses ?? []);
  const lanAddresses = addresses.filter(({ address, internal }) => !internal && !address.startsWith('fe80'));
  return lanAddresses.length === 0 ? addresses : lanAddresses;
};

/**
 * Returns the advertised addresses that are on a local subnet. Other addresses are never contacted, because a peer can
 * advertise any address.
 */
export const localPeerAddresses = (
  advertisedAddresses: readonly string[],
  interfaces: readonly Pick<NetworkInterfaceInfo, 'address' | 'cidr'>[],
): readonly string[] => {
  const subnets = new BlockList();
  for (const { address, cidr } of interfaces)
    if (cidr !== null) subnets.addSubnet(address, Number(cidr.split('/')[1]), ipFamily(address));
  return advertisedAddresses
    .slice(0, addressesMax)
    .filter((address) => isIP(address) !== 0 && subnets.check(address, ipFamily(address)));
};

// ── Server side

interface Listener {
  /** The port, key and addresses, separated by spaces. */
  readonly endpoint: string;
  readonly close: () => void;
}

/** Serves blobs to LAN peers. The port is opened on demand and closed when idle. */
export class PeerListener {
  readonly #findBlob: (name: string) => Uint8Array | undefined;
  readonly #clock: Clock;
  readonly #random: World['random'];
  readonly #connections = new Set<TLSSocket>();
  #listener: Promise<Listener> | undefined;
  #lastRequestMs = 0;

  constructor(findBlob: (name: string) => Uint8Array | undefined, { clock, random }: Pick<World, 'clock' | 'random'>) {
    this.#random = random;
    this.#findBlob = findBlob;
    this.#clock = clock;
  }

  /** Starts listening if necessary, and returns the endpoint for peers. */
  async open(): Promise<string> {
    this.#lastRequestMs = this.#clock.elapsed();
    this.#listener ??= this.#open();
    return (await this.#listener).endpoint;
  }

  async close(): Promise<void> {
    const listener = this.#listener;
    this.#listener = undefined;
    // If the port failed to open, there is nothing to close.
    (await listener?.catch(() => undefined))?.close();
  }

  async #open(): Promise<Listener> {
    const key = this.#random.bytes(keyBytes);
    const closeController = new AbortController();
    const server = createServer(
      { ...tlsOptions, pskCallback: () => key, handshakeTimeout: idleTimeoutMs },
      (socket) => {
        this.#connections.add(socket);
        void this.#serve(socket).finally(() => this.#connections.delete(socket));
      },
    );
    await new Promise<void>((resolve, reject) => {
      server.on('error', reject).listen(0, resolve);
    });
    const openedMs = this.#clock.elapsed();
    const closeIfExpired = (): void => {
      const nowMs = this.#clock.elapsed();
      const isIdle = this.#connections.size === 0 && nowMs - this.#lastRequestMs > listenerIdleMs;
      if (isIdle || nowMs - openedMs >= listenerLifetimeMs) void this.close();
    };
    every(this.#clock, listenerIdleMs, closeIfExpired, closeController.signal);
    const { port } = server.address() as AddressInfo;
    const endpoint = [port, toHex(key), ...ownAddresses().map(({ address }) => address)].join(' ');
    const close = (): void => {
      closeController.abort();
      server.close();
      for (const socket of this.#connections) socket.destroy();
    };
    return { endpoint, close };
  }

  async #serve(socket: TLSSocket): Promise<void> {
    socket.setTimeout(listenerIdleMs, () => socket.destroy());
    let partialLine = '';
    try {
      for await (const data of socket) {
        partialLine += fromUtf8(data);
        const names = partialLine.split('\n');
        partialLine = names.pop() ?? '';
        if (partialLine.length > nameCharsMax) break;
        for (const name of names) await sendBlob(socket, this.#findBlob(name) ?? new Uint8Array());
      }
    } catch {
      // A broken connection needs no handling here, because the peer then fetches the blob through the server.
    }
    socket.destroy();
  }
}

/** Sends one blob and resolves when it has been written. */
const sendBlob = (socket: TLSSocket, content: Uint8Array): Promise<void> =>
  new Promise((resolve, reject) => {
    socket.write(u32Bytes(content.length));
    socket.write(content, (error) => {
      if (error) return reject(error);
      releasePieceBuffer(content);
      resolve();
    });
  });

// ── Client side

interface PendingRequest {
  readonly resolve: (content: Uint8Array) => void;
  readonly reject: (error: Error) => void;
}

/** A pipelined connection to a peer. Replies arrive in request order. */
class PeerConnection {
  readonly #socket: TLSSocket;
  readonly #pendingRequests: PendingRequest[] = [];
  readonly #header = new Uint8Array(lengthBytes);
  #headerBytesRead = 0;
  #content: Uint8Array | undefined;
  #contentBytesRead = 0;

  constructor(host: string, port: number, key: Uint8Array) {
    // Reuse one read buffer instead of allocating one per read.
    const buffer = new Uint8Array(readBufferBytes);
    const onread = { buffer, callback: (length: number) => this.#read(buffer.subarray(0, length)) };
    const pskCallback = () => ({ psk: key, identity: '' });
    this.#socket = connect({
      ...tlsOptions,
      ...{ host, port, onread, pskCallback, checkServerIdentity: () => undefined },
    });
    this.#socket.setTimeout(connectTimeoutMs, () => this.#socket.destroy());
    // Every error is followed by a `close` event, which rejects the pending requests.
    this.#socket.on('error', () => undefined);
    this.#socket.once('close', () => {
      for (const { reject } of this.#pendingRequests.splice(0)) reject(new Error('the connection was closed'));
    });
  }

  /** Completes the handshake. Rejects if the peer is unreachable or does not have the key. */
  open(): Promise<this> {
    return new Promise((resolve, reject) => {
      this.#socket.once('close', () => reject(new Error('could not connect to the peer')));
      this.#socket.once('secureConnect', () => {
        this.#socket.setTimeout(idleTimeoutMs);
        resolve(this);
      });
    });
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  close(): void {
    this.#socket.destroy();
  }

  request(name: string): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      if (!this.isOpen) return reject(new Error('the connection was closed'));
      this.#pendingRequests.push({ resolve, reject });
      this.#socket.write(`${name}\n`);
    });
  }

  /** Consumes received bytes. Returns whether to keep reading. */
  #read(data: Uint8Array): boolean {
    for (let offset = 0; offset < data.length; )
      offset += this.#content === undefined ? this.#readHeader(data, offset) : this.#readBody(data, offset);
    return this.isOpen;
  }

  #readHeader(data: Uint8Array, offset: number): number {
    const part = data.subarray(offset, offset + lengthBytes - this.#headerBytesRead);
    this.#header.set(part, this.#headerBytesRead);
    this.#headerBytesRead += part.length;
    if (this.#headerBytesRead < lengthBytes) return part.length;
    this.#headerBytesRead = 0;
    const length = new DataView(this.#header.buffer).getUint32(0);
    if (length > blobBytesMax) this.close();
    else this.#content = length === pieceBytes ? acquirePieceBuffer() : new Uint8Array(length);
    if (length === 0) this.#completeReply();
    return part.length;
  }

  #readBody(data: Uint8Array, offset: number): number {
    const content = this.#content ?? new Uint8Array();
    const part = data.subarray(offset, offset + content.length - this.#contentBytesRead);
    content.set(part, this.#contentBytesRead);
    this.#contentBytesRead += part.length;
    if (this.#contentBytesRead === content.length) this.#completeReply();
    return part.length;
  }

  #completeReply(): void {
    const content = this.#content ?? new Uint8Array();
    this.#content = undefined;
    this.#contentBytesRead = 0;
    this.#pendingRequests.shift()?.resolve(content);
  }
}

const connectToPeer = async (endpoint: string): Promise<PeerConnection | undefined> => {
  const [port, key = '', ...addresses] = endpoint.split(' ');
  const connections = localPeerAddresses(addresses, ownAddresses()).map(
    (address) => new PeerConnection(address, Number(port), fromHex(key)),
  );
  const fastestConnection = await Promise.any(connections.map((connection) => connection.open())).catch(
    () => undefined,
  );
  for (const connection of connections) if (connection !== fastestConnection) connection.close();
  return fastestConnection;
};

interface PeerEntry {
  readonly connecting: Promise<PeerConnection | undefined>;
  readonly attemptedAtMs: number;
  /** The connection, once it is established. */
  connection?: PeerConnection;
}

/** A pool of connections to LAN peers. */
export class LanPeers {
  readonly #peers = new Map<string, PeerEntry>();
  readonly #clock: Clock;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Fetches a blob. Returns undefined if the peer is not directly reachable or does not have it. `resolveEndpoint` gets
   * the peer's endpoint through the server.
   */
  async load(region: string, name: string, resolveEndpoint: () => Promise<string>): Promise<Uint8Array | undefined> {
    const connection = await this.#connectionTo(region, resolveEndpoint);
    const content = await connection?.request(name).catch(() => undefined);
    return content?.length === 0 ? undefined : content;
  }

  #connectionTo(region: string, resolveEndpoint: () => Promise<string>): Promise<PeerConnection | undefined> {
    const cachedEntry = this.#peers.get(region);
    if (cachedEntry !== undefined) {
      // An attempt that is pending or has failed is not repeated until the retry delay has passed.
      const isRecentAttempt = this.#clock.elapsed() - cachedEntry.attemptedAtMs < retryMs;
      if (cachedEntry.connection?.isOpen ?? isRecentAttempt) return cachedEntry.connecting;
    }
    const connection = resolveEndpoint()
      .then(connectToPeer)
      .catch(() => undefined);
    const entry: PeerEntry = { connecting: connection, attemptedAtMs: this.#clock.elapsed() };
    this.#peers.set(region, entry);
    return connection.then((openConnection) => {
      if (openConnection !== undefined) entry.connection = openConnection;
      return openConnection;
    });
  }

  close(): void {
    for (const { connecting } of this.#peers.values()) void connecting.then((connection) => connection?.close());
  }
}
