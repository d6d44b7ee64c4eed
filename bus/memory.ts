/**
 * An in-memory NATS for tests and simulations. A hub acts as the server and runs on the given clock, so it can lose,
 * delay and duplicate messages or partition the network. Payloads are encoded and decoded as usual.
 */
import type { Clock } from '../timing/clock.ts';
import type { BusStatus, Frame, FrameHandler, FrameHeaders, HeaderList, Transport, Unsubscribe } from './bus.ts';
import { BusCore, type BusOptions } from './core.ts';
import { BusUnavailableError } from './errors.ts';
import { SubjectTree } from './subjectTree.ts';

/** The default `max_payload` of nats-server. */
const maxPayloadDefault = 1_048_576;
const noRespondersStatus = 503;

/**
 * Models the network between two nodes. For a message of `bytes` bytes, it returns the delay in milliseconds of each
 * copy that arrives: `[]` loses the message, `[0]` is a perfect network, and `[5, 9]` delivers it twice. All
 * receivers of one broadcast have the same `message` object.
 */
export type Link = (from: string, to: string, bytes: number, message?: object) => readonly number[];

/** A message in transit from one node to another. */
export interface InTransit {
  readonly from: string;
  readonly to: string;
  readonly subject: string;
  readonly data: Uint8Array;
  /** Whether the sender expects a reply. */
  readonly asks: boolean;
  /** The reply subject. */
  readonly reply?: string | undefined;
}

export interface MemoryHubOptions {
  readonly clock: Clock;
  readonly link?: Link;
  readonly maxPayload?: number;
  /** Simulates a malicious sender. It returns replacement data for a message, or undefined to suppress it. */
  readonly alter?: (message: InTransit) => Uint8Array | undefined;
  /** Observes every message. `delaysMs` has one delay for each delivery, and is empty if the message is lost. */
  readonly tap?: (message: InTransit, delaysMs: readonly number[]) => void;
  /** Controls when a node receives a frame, for example to hold it while the node's event loop is blocked. */
  readonly door?: (node: string, deliver: () => void) => void;
}

interface Subscription {
  readonly transport: MemoryTransport;
  readonly tokens: readonly string[];
  readonly queue: string | undefined;
  readonly handler: FrameHandler;
  open: boolean;
}

/** An in-memory NATS server. It calls `link` once for each message and receiver. */
export class MemoryHub {
  readonly clock: Clock;
  readonly maxPayload: number;
  readonly #options: MemoryHubOptions;
  readonly #subscriptions = new Set<Subscription>();
  readonly #routes = new SubjectTree<Subscription>();
  readonly #transports = new Set<MemoryTransport>();
  readonly #transportsByBus = new WeakMap<BusCore, Transport>();
  #roundRobinIndex = 0;

  constructor(options: MemoryHubOptions) {
    this.clock = options.clock;
    this.maxPayload = options.maxPayload ?? maxPayloadDefault;
    this.#options = options;
  }

  /** Connects a new bus to this hub. Deliveries use the hub's clock, and timeouts use the bus's clock. */
  connect(options: BusOptions): BusCore {
    const transport = this.attach(options.node);
    const bus = new BusCore(transport, options);
    this.#transportsByBus.set(bus, transport);
    return bus;
  }

  /** Returns a raw transport with a node's name, for tests and bridges. */
  attach(node: string): Transport {
    const transport = new MemoryTransport(this, node);
    this.#transports.add(transport);
    return transport;
  }

  /** Drops or restores one node's connection. Its bus reports `reconnecting` or `connected`. */
  setConnected(node: string, connected: boolean): void {
    for (const transport of this.#transports) {
      if (transport.node === node) transport.setConnected(connected);
    }
  }

  /** Stops or restarts the server for all nodes. */
  setServing(serving: boolean): void {
    for (const transport of this.#transports) transport.setConnected(serving);
  }

  /**
   * Simulates a crash of all buses with a node name, or of one specific bus. A killed bus stops sending and receiving,
   * and reports no status change.
   */
  kill(node: string | BusCore): void {
    for (const transport of [...this.#transports]) {
      if (transport.node === node || (typeof node !== 'string' && transport === this.#transportsByBus.get(node)))
        transport.vanish();
    }
  }

  /** @internal */
  subscribe(subscription: Subscription): Unsubscribe {
    this.#subscriptions.add(subscription);
    this.#routes.add(subscription);
    return () => {
      subscription.open = false;
      this.#subscriptions.delete(subscription);
      this.#routes.delete(subscription);
    };
  }

  /** @internal */
  leave(transport: MemoryTransport): void {
    this.#transports.delete(transport);
    for (const subscription of [...this.#subscriptions]) {
      if (subscription.transport !== transport) continue;
      this.#subscriptions.delete(subscription);
      this.#routes.delete(subscription);
    }
  }

  /** @internal */
  publish(sender: MemoryTransport, frame: Frame): void {
    const receivers = this.#findReceivers(sender, frame.subject);
    if (receivers.length === 0 && frame.reply !== undefined) this.#replyNoResponders(sender, frame.reply);
    for (const receiver of receivers) this.#send(sender.node, receiver, frame);
  }

  #send(from: string, receiver: Subscription, frame: Frame): void {
    const to = receiver.transport.node;
    const { link = () => noDelay, alter, tap, door: gateDelivery = (_node, deliver) => deliver() } = this.#options;
    const { subject, reply } = frame;
    const originalMessage: InTransit = { from, to, subject, data: frame.data, asks: reply !== undefined, reply };
    const data = alter === undefined ? frame.data : alter(originalMessage);
    if (data === undefined) return;
    const delaysMs = link(from, to, data.length, frame);
    tap?.({ ...originalMessage, data }, delaysMs);
    const sentFrame = data === frame.data ? frame : { ...frame, data };
    const deliver = (): void => receiver.transport.deliver(receiver, sentFrame);
    for (const delayMs of delaysMs) this.#schedule(delayMs, () => gateDelivery(to, deliver));
  }

  /** Returns all subscribers except the sender, choosing one member of each queue group round-robin. */
  #findReceivers(sender: MemoryTransport, subject: string): readonly Subscription[] {
    const candidates = this.#routes
      .match(subject)
      .filter(({ transport }) => transport !== sender && transport.connected);
    const receivers = candidates.filter(({ queue }) => queue === undefined);
    const queues = new Set(candidates.flatMap(({ queue }) => queue ?? []));
    for (const queue of queues) {
      const members = candidates.filter((member) => member.queue === queue);
      const chosenMember = members[this.#roundRobinIndex++ % members.length];
      if (chosenMember !== undefined) receivers.push(chosenMember);
    }
    return receivers;
  }

  #replyNoResponders(sender: MemoryTransport, reply: string): void {
    const frame: Frame = {
      subject: reply,
      data: new Uint8Array(0),
      headers: new MemoryHeaders([], noRespondersStatus),
    };
    this.clock.soon(() => {
      for (const subscription of this.#routes.match(reply)) {
        if (subscription.transport === sender) subscription.transport.deliver(subscription, frame);
      }
    });
  }

  #schedule(delayMs: number, run: () => void): void {
    if (delayMs === 0) this.clock.soon(run);
    else this.clock.after(delayMs, run);
  }
}

const noDelay: readonly number[] = [0];

export class MemoryHeaders implements FrameHeaders {
  readonly code: number;
  readonly list: HeaderList;

  constructor(list: HeaderList, code = 0) {
    this.list = list;
    this.code = code;
  }

  get(name: string): string {
    const lowerCaseName = name.toLowerCase();
    return this.list.find(([headerName]) => headerName.toLowerCase() === lowerCaseName)?.[1] ?? '';
  }
}

class MemoryTransport implements Transport {
  readonly node: string;
  readonly #hub: MemoryHub;
  readonly listeners = new Set<(status: BusStatus) => void>();
  readonly #inboundSubscriptions = new Set<Unsubscribe>();
  #state: 'connected' | 'reconnecting' | 'closed' = 'connected';

  constructor(hub: MemoryHub, node: string) {
    this.#hub = hub;
    this.node = node;
  }

  get connected(): boolean {
    return this.#state === 'connected';
  }

  get maxPayload(): number {
    return this.#hub.maxPayload;
  }

  status(): BusStatus {
    return this.#state === 'connected' ? { type: 'connected', server: 'memory' } : { type: this.#state };
  }

  onStatus(listener: (status: BusStatus) => void): Unsubscribe {
    this.listeners.add(listener);
    return () => void this.listeners.delete(listener);
  }

  setConnected(connected: boolean): void {
    if (this.#state === 'closed' || connected === this.connected) return;
    this.#setState(connected ? 'connected' : 'reconnecting');
  }

  publish(
    subject: string,
    data: string | Uint8Array,
    headers: HeaderList | undefined,
    reply: string | undefined,
  ): void {
    // Copy the data, because the sender may reuse its buffer before the message arrives.
    const bytes = typeof data === 'string' ? Buffer.from(data) : new Uint8Array(data);
    this.#hub.publish(this, {
      subject,
      data: bytes,
      ...(headers === undefined ? {} : { headers: new MemoryHeaders(headers) }),
      ...(reply === undefined ? {} : { reply }),
    });
  }

  subscribe(pattern: string, queue: string | undefined, handler: FrameHandler, survivesDrain = false): Unsubscribe {
    const subscription = { transport: this, tokens: pattern.split('.'), queue, handler, open: true };
    const unsubscribe = this.#hub.subscribe(subscription);
    if (!survivesDrain) this.#inboundSubscriptions.add(unsubscribe);
    return () => {
      this.#inboundSubscriptions.delete(unsubscribe);
      unsubscribe();
    };
  }

  deliver(subscription: Subscription, frame: Frame): void {
    if (this.connected && subscription.open) subscription.handler(frame);
  }

  flush(): Promise<void> {
    if (!this.connected) return Promise.reject(new BusUnavailableError('the server is unreachable'));
    return new Promise((resolve) => this.#hub.clock.soon(resolve));
  }

  stopReceiving(): Promise<void> {
    return new Promise((resolve) => {
      this.#hub.clock.soon(() => {
        for (const unsubscribe of this.#inboundSubscriptions) unsubscribe();
        resolve();
      });
    });
  }

  /** Closes the transport without a status change, as if its process had been killed. */
  vanish(): void {
    this.#hub.leave(this);
    this.#state = 'closed';
  }

  close(): Promise<void> {
    this.#hub.leave(this);
    this.#setState('closed');
    return Promise.resolve();
  }

  #setState(state: 'connected' | 'reconnecting' | 'closed'): void {
    this.#state = state;
    for (const listener of [...this.listeners]) listener(this.status());
  }
}
