/** An in-memory replacement for the UDP transport, for tests and simulations. */

import type { Clock } from '../timing/clock.ts';
import type { Unsubscribe } from './bus.ts';
import type { Link } from './memory.ts';
import type { DatagramTransport } from './udp.ts';

/** The largest IPv4 datagram: 65 535 bytes minus the IP and UDP headers. */
const datagramBytesMax = 65_507;

interface MemoryUdpOptions {
  readonly clock: Clock;
  readonly link?: Link;
}

/** An in-memory UDP broadcast network. `link` decides which datagrams each node receives. */
export class MemoryUdpNetwork {
  readonly #clock: Clock;
  readonly #link: Link;
  readonly #sockets = new Map<string, MemorySocket>();

  constructor({ clock, link = () => [0] }: MemoryUdpOptions) {
    this.#clock = clock;
    this.#link = link;
  }

  /** Connects a node, and closes its previous socket if it has one. */
  connect(node: string): DatagramTransport {
    this.kill(node);
    const socket = new MemorySocket((datagram) => this.#broadcast(node, datagram));
    this.#sockets.set(node, socket);
    return socket;
  }

  /** Closes a node's socket, as if its process had been killed. */
  kill(node: string): void {
    void this.#sockets.get(node)?.close();
    this.#sockets.delete(node);
  }

  #broadcast(from: string, datagram: Uint8Array): void {
    if (datagram.length > datagramBytesMax) return;
    // Copy the data, because the sender may reuse its buffer before the datagram arrives.
    const bytes = new Uint8Array(datagram);
    for (const [to, socket] of this.#sockets) {
      const delaysMs = from === to ? [0] : this.#link(from, to, bytes.length);
      for (const delayMs of delaysMs) this.#clock.after(delayMs, () => socket.receive(bytes));
    }
  }
}

class MemorySocket implements DatagramTransport {
  readonly #send: (datagram: Uint8Array) => void;
  readonly #handlers = new Set<(datagram: Uint8Array) => void>();
  #isClosed = false;

  constructor(send: (datagram: Uint8Array) => void) {
    this.#send = send;
  }

  broadcast(datagram: Uint8Array): void {
    if (!this.#isClosed) this.#send(datagram);
  }

  receive(datagram: Uint8Array): void {
    for (const handler of [...this.#handlers]) handler(new Uint8Array(datagram));
  }

  hear(handler: (datagram: Uint8Array) => void): Unsubscribe {
    this.#handlers.add(handler);
    return () => void this.#handlers.delete(handler);
  }

  close(): Promise<void> {
    this.#isClosed = true;
    this.#handlers.clear();
    return Promise.resolve();
  }
}
