/**
 * The UDP transport (`DatagramTransport`): unacknowledged datagrams to every node in range. A node without a NATS
 * server receives the leader's time broadcasts (beacons) this way. `MemoryUdpNetwork` is the in-memory equivalent.
 */
import { createSocket, type Socket } from 'node:dgram';
import { isIPv4 } from 'node:net';
import { IsochronError } from '../protocol/errors.ts';
import type { Clock } from '../timing/clock.ts';
import { Timeout } from '../timing/timeout.ts';
import type { Unsubscribe } from './bus.ts';
import { readNetworkInterfaces } from './networkInterfaces.ts';

/** A connectionless broadcast transport, implemented over UDP. */
export interface DatagramTransport {
  /** Sends one datagram. It may be lost, and the sender may receive it too. */
  broadcast(datagram: Uint8Array): void;
  /** Subscribes to incoming datagrams. */
  hear(handler: (datagram: Uint8Array) => void): Unsubscribe;
  /** Stops sending and receiving. */
  close(): Promise<void>;
}

export interface UdpAddress {
  /** An IPv4 broadcast, multicast or unicast address. */
  readonly address: string;
  readonly port: number;
}

export interface UdpOptions extends UdpAddress {
  /**
   * Whether this node may become the leader and send beacons. If the address is unicast, such a node sends but does not
   * listen.
   */
  readonly leads: boolean;
  readonly clock: Clock;
  /** Called when a datagram could not be sent. */
  readonly onLost?: (error: Error) => void;
  /** Called with the local addresses on which datagrams are received, initially and whenever they change. */
  readonly onNetworks?: (addresses: readonly string[]) => void;
}

/** Another process is using the UDP port. */
class AirUnavailableError extends IsochronError {
  constructor({ address, port }: UdpAddress, cause: Error) {
    super('AIR_UNAVAILABLE', 503, `cannot listen for datagrams on ${address}:${port}: ${cause.message}`, {
      cause,
      details: { address, port },
    });
  }
}

export const invalidUdpAddressMessage = 'expected an IPv4 address and a port, such as 192.168.1.255:4210';
const portMax = 65_535;

/** Parses an address such as `192.168.1.255:4210`. Returns undefined if it is invalid. */
export const parseUdpAddress = (text: string): UdpAddress | undefined => {
  const [, address = '', digits = ''] = /^([\d.]+):(\d{1,5})$/.exec(text) ?? [];
  const port = Number(digits);
  return isIPv4(address) && port >= 1 && port <= portMax ? { address, port } : undefined;
};

const addressToNumber = (address: string): number =>
  address.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
const hostMaskOf = (netmask: string): number => 0xffff_ffff - addressToNumber(netmask);

/** Multicast addresses are 224.0.0.0/4 (RFC 5771). */
const isMulticast = (address: string): boolean => addressToNumber(address) >>> 28 === 0xe;
const limitedBroadcastAddress = '255.255.255.255';

/** Returns this machine's current IPv4 interfaces. */
const ipv4Interfaces = () =>
  Object.values(readNetworkInterfaces())
    .flatMap((interfaces) => interfaces ?? [])
    .filter(({ family }) => family === 'IPv4');

/** Returns this machine's addresses. Loopback addresses are included only if there are no others. */
const listLocalAddresses = (): readonly string[] => {
  const interfaces = ipv4Interfaces();
  const externalInterfaces = interfaces.filter(({ internal }) => !internal);
  return (externalInterfaces.length === 0 ? interfaces : externalInterfaces).map(({ address }) => address);
};

/** Returns whether this is the broadcast address of one of this machine's networks. */
const isBroadcast = (address: string): boolean =>
  ipv4Interfaces().some(({ address: localAddress, netmask }) => {
    const hostMask = hostMaskOf(netmask);
    return hostMask > 1 && addressToNumber(address) === (addressToNumber(localAddress) | hostMask) >>> 0;
  });

/** The multicast TTL. With the system's default, datagrams do not cross any router. */
const multicastTtl = 32;
/** How often to check for interfaces that were added or removed. */
const interfacePollMs = 2_000;
/** The number of recent datagrams retained for deduplication, because one may arrive on several interfaces. */
const recentDatagramsMax = 16;

const errorCodeOf = (error: unknown): unknown => (error as { readonly code?: unknown }).code;

/**
 * Opens the UDP transport. Network interfaces may appear or change later.
 * @throws AirUnavailableError if another process is using the port
 */
export const openUdp = async (options: UdpOptions): Promise<DatagramTransport> => {
  const transport = new UdpTransport(options);
  try {
    await transport.open();
    return transport;
  } catch (error) {
    await transport.close();
    throw new AirUnavailableError(options, error as Error);
  }
};

const bindSocket = (socket: Socket, port: number, address: string | undefined): Promise<void> =>
  new Promise((resolve, reject) => {
    socket.once('error', reject);
    socket.bind({ port, ...(address === undefined ? {} : { address }) }, () => {
      socket.off('error', reject);
      resolve();
    });
  });

class UdpTransport implements DatagramTransport {
  readonly #options: UdpOptions;
  readonly #handlers = new Set<(datagram: Uint8Array) => void>();
  /** The sending sockets by local address. The key '' lets the system choose the address. */
  readonly #sendSockets = new Map<string, Socket>();
  readonly #recentDatagrams: string[] = [];
  /**
   * Whether the address is multicast or broadcast. A broadcast address may only be recognised once its interface is up.
   */
  #isMulticastOrBroadcast: boolean;
  #receiveSocket: Socket | undefined;
  #reportedAddresses: string | undefined;
  readonly #pollTimer: Timeout;
  #closePromise: Promise<void> | undefined;

  constructor(options: UdpOptions) {
    this.#options = options;
    this.#pollTimer = new Timeout(options.clock);
    this.#isMulticastOrBroadcast = options.address === limitedBroadcastAddress || isMulticast(options.address);
  }

  /** @throws the system error if another process is using the port */
  async open(): Promise<void> {
    try {
      await this.#updateSockets();
    } catch (error) {
      if (errorCodeOf(error) === 'EADDRINUSE') throw error;
      this.#reportAddresses([]);
    }
    this.#schedulePoll();
  }

  broadcast(datagram: Uint8Array): void {
    if (this.#closePromise !== undefined) return;
    const { address, port, onLost } = this.#options;
    for (const localAddress of this.#sourceAddresses()) {
      const socket = this.#getSendSocket(localAddress);
      socket.send(datagram, port, address, (error) => {
        if (error === null) return;
        onLost?.(error);
        // Discard the socket, because its network adapter may have been unplugged. The next broadcast opens a new one.
        this.#dropSocket(localAddress, socket);
      });
    }
  }

  hear(handler: (datagram: Uint8Array) => void): Unsubscribe {
    this.#handlers.add(handler);
    return () => void this.#handlers.delete(handler);
  }

  close(): Promise<void> {
    this.#handlers.clear();
    this.#pollTimer.cancel();
    const sockets = [this.#receiveSocket, ...this.#sendSockets.values()].filter((socket) => socket !== undefined);
    this.#closePromise ??= Promise.all(
      sockets.map((socket) => new Promise<void>((resolve) => socket.close(resolve))),
    ).then(() => undefined);
    return this.#closePromise;
  }

  #schedulePoll(): void {
    this.#pollTimer.start(interfacePollMs, () => {
      // If the update fails, report an empty address list. The next poll retries the update.
      void this.#updateSockets()
        .catch(() => this.#reportAddresses([]))
        .then(() => {
          if (this.#closePromise === undefined) this.#schedulePoll();
        });
    });
  }

  /**
   * Updates the sockets for the current interfaces.
   * @throws the system error
   */
  async #updateSockets(): Promise<void> {
    const { address, leads: canBecomeLeader } = this.#options;
    if (!this.#isMulticastOrBroadcast && isBroadcast(address)) {
      this.#isMulticastOrBroadcast = true;
      this.#receiveSocket?.close();
      this.#receiveSocket = undefined;
    }
    const localAddresses = listLocalAddresses();
    for (const [localAddress, socket] of this.#sendSockets)
      if (localAddress !== '' && !localAddresses.includes(localAddress)) this.#dropSocket(localAddress, socket);
    if (!this.#isMulticastOrBroadcast && canBecomeLeader) return;
    this.#receiveSocket ??= await this.#listen();
    if (isMulticast(address))
      for (const localAddress of localAddresses) joinMulticastGroup(this.#receiveSocket, address, localAddress);
    this.#reportAddresses(this.#isMulticastOrBroadcast ? localAddresses : [address]);
  }

  /**
   * Opens the listening socket. Nodes on one machine can share a multicast or broadcast port, but not a unicast port.
   */
  async #listen(): Promise<Socket> {
    const { address, port } = this.#options;
    const socket = createSocket({ type: 'udp4', reuseAddr: this.#isMulticastOrBroadcast });
    try {
      await bindSocket(socket, port, this.#isMulticastOrBroadcast ? undefined : address);
    } catch (error) {
      socket.close();
      throw error;
    }
    socket.on('error', (error) => this.#options.onLost?.(error));
    socket.on('message', (datagram) => this.#receive(datagram));
    if (this.#closePromise !== undefined) socket.close();
    return socket;
  }

  #receive(datagram: Buffer): void {
    const text = datagram.toString('latin1');
    if (this.#recentDatagrams.includes(text)) return;
    this.#recentDatagrams.push(text);
    if (this.#recentDatagrams.length > recentDatagramsMax) this.#recentDatagrams.shift();
    for (const handler of [...this.#handlers]) handler(new Uint8Array(datagram));
  }

  #reportAddresses(addresses: readonly string[]): void {
    const text = addresses.join();
    if (text === this.#reportedAddresses) return;
    this.#reportedAddresses = text;
    this.#options.onNetworks?.(addresses);
  }

  /**
   * Returns the local addresses to send from. The OS sends a broadcast on only one interface, so each datagram is sent
   * once per local address.
   */
  #sourceAddresses(): readonly string[] {
    const { address } = this.#options;
    return address === limitedBroadcastAddress || isMulticast(address) ? listLocalAddresses() : [''];
  }

  #getSendSocket(localAddress: string): Socket {
    const existingSocket = this.#sendSockets.get(localAddress);
    if (existingSocket !== undefined) return existingSocket;
    const socket = createSocket('udp4');
    this.#sendSockets.set(localAddress, socket);
    socket.on('error', (error) => {
      this.#options.onLost?.(error);
      this.#dropSocket(localAddress, socket);
    });
    socket.bind(localAddress === '' ? {} : { address: localAddress }, () => {
      socket.setBroadcast(true);
      socket.setMulticastTTL(multicastTtl);
      if (localAddress !== '') socket.setMulticastInterface(localAddress);
    });
    return socket;
  }

  #dropSocket(localAddress: string, socket: Socket): void {
    if (this.#closePromise !== undefined || this.#sendSockets.get(localAddress) !== socket) return;
    this.#sendSockets.delete(localAddress);
    socket.close();
  }
}

/** Joins a multicast group. Each interface poll calls this again, because an unplugged adapter loses its membership. */
const joinMulticastGroup = (socket: Socket, group: string, localAddress: string): void => {
  try {
    socket.addMembership(group, localAddress);
  } catch (error) {
    // EADDRINUSE means that the socket is already a member. The other codes mean that the address has just disappeared.
    if (!['EADDRINUSE', 'ENODEV', 'EADDRNOTAVAIL'].includes(String(errorCodeOf(error)))) throw error;
  }
};
