/**
 * Builds the World (the injected environment) of an actor that runs in its own thread or process, the *guest*. The
 * *host* is the thread that runs its supervisor. *Facts* are retained values that local actors publish to each other.
 *
 * The clock (aligned with the host's) and randomness are local. The log, metrics, bus and facts are proxied by
 * asynchronous messages. The store and the identity use blocking calls, because the store's file allows only one writer
 * and secret keys stay in the host (except for a validator's share of the cluster's signing key).
 */

import type { Bus, BusStatus, Unsubscribe } from '../../bus/bus.ts';
import { checkValue } from '../../storage/storableValue.ts';
import type { Store } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { createClock } from '../clock/clock.ts';
import { FactBoard } from '../core/messaging/facts.ts';
import { eventSourceOf } from '../core/messaging/recipient.ts';
import type { Observer, RuntimeWorld } from '../core/runtimeWorld.ts';
import { board } from '../watchdog/activityBoard.ts';
import { MemoStore } from '../world/memory.ts';
import { createRandom } from '../world/random.ts';
import type {
  Counter,
  Histogram,
  Identity,
  Labels,
  Log,
  LogFields,
  MetricFamily,
  Metrics,
  Sample,
} from '../world/world.ts';
import {
  type GuestPort,
  type GuestSpec,
  type MessageToGuest,
  type RemoteCall,
  type RemoteObject,
  type SyncCall,
  statusListenerId,
} from './messages.ts';
import { captureAsyncResult, PendingCalls, serializeView, unwrapResult } from './serialization.ts';

export interface GuestWorld {
  readonly world: RuntimeWorld;
  readonly calls: HostCalls;
  readonly metrics: GuestMetrics;
  readonly facts: GuestFacts;
  /** Sends every dispatch to the host. */
  readonly observer: Observer;
}

export const createGuestWorld = (spec: GuestSpec, port: GuestPort): GuestWorld => {
  const clock = createClock(spec.originMs);
  const calls = new HostCalls(port);
  const metrics = new GuestMetrics(clock, (batch) => port.send({ type: 'metrics', calls: batch }));
  const facts = new GuestFacts(spec, port);
  const observer: Observer = (event, view, takenTransitions, isEmitted = false) => {
    port.send({
      type: 'observed',
      event,
      source: eventSourceOf(event),
      snapshot: serializeView(view),
      taken: takenTransitions,
      isEmitted,
    });
  };
  const world: RuntimeWorld = {
    ...spec.data,
    clock,
    random: createRandom(),
    bus: busProxy(spec.bus, calls),
    store: storeProxy(spec.id, port),
    identity: blockingProxy(port, 'identity', spec.identity) as unknown as Identity,
    log: logProxy(calls, {}),
    metrics,
    facts: facts.board,
    memory: new MemoStore({ isIsolated: true }),
    observerOf: () => (spec.watched ? observer : undefined),
    notices: { hear: (id, listener) => calls.listen('notices', 'hear', listener, id) },
  };
  return { world, calls, metrics, facts, observer };
};

// ── Store and identity ──────────────────────────────────────────────────────

/**
 * Blocks until the host replies, and tells the watchdog that the wait is not a hang.
 * @throws the host's error
 */
export const callHost = (port: GuestPort, call: SyncCall): unknown => {
  board.setWaiting(true);
  try {
    return unwrapResult(port.call(call));
  } finally {
    board.setWaiting(false);
  }
};

/** Returns a copy of an object's data, with methods that call the host's object `port` and block until it replies. */
const blockingProxy = (guestPort: GuestPort, port: SyncCall['port'], { data, methods }: RemoteObject): object => {
  const call =
    (method: string) =>
    (...args: readonly unknown[]) =>
      callHost(guestPort, { port, method, args });
  return { ...data, ...Object.fromEntries(methods.map((method) => [method, call(method)])) };
};

/** Creates a proxy for the host's store. `close` does nothing, because the host owns the store. */
const storeProxy = (id: string, port: GuestPort): Store => {
  const store = blockingProxy(port, 'store', {
    data: {},
    methods: ['get', 'put', 'putAll', 'delete', 'keys'],
  }) as Store;
  return {
    ...store,
    put: (key, value) => store.put(key, checkValue(id, key, value)),
    putAll: (entries) => {
      for (const [key, value] of Object.entries(entries)) checkValue(id, key, value);
      store.putAll(entries);
    },
    close: () => {},
  };
};

// ── Asynchronous proxies ────────────────────────────────────────────────────

type Listener = (payload: never) => unknown;

/** Calls methods of the host's World asynchronously, and dispatches the replies and callbacks. */
export class HostCalls {
  readonly #port: GuestPort;
  readonly #pendingCalls = new PendingCalls();
  readonly #listeners = new Map<number, Listener>();

  constructor(port: GuestPort) {
    this.#port = port;
  }

  /** Calls a method that returns nothing. */
  send(type: 'log' | 'bus', method: string, ...args: readonly unknown[]): void {
    this.#port.send({ type, method, args });
  }

  /** Calls a bus method that returns a promise. */
  async ask(method: 'ask' | 'flush', args: readonly unknown[], signal?: AbortSignal): Promise<unknown> {
    signal?.throwIfAborted();
    let abort = (): void => {};
    const reply = this.#pendingCalls.request((callId) => {
      abort = () => this.send('bus', 'end', callId);
      this.#port.send({ type: 'bus', method, args, number: callId });
    });
    signal?.addEventListener('abort', abort, { once: true });
    try {
      return await reply;
    } catch (error) {
      throw signal?.aborted === true ? signal.reason : error;
    } finally {
      signal?.removeEventListener('abort', abort);
    }
  }

  /** Registers a listener for messages that the host sends unprompted. */
  register(callId: number, listener: Listener): void {
    this.#listeners.set(callId, listener);
  }

  /** Calls a subscribing method with a listener. Returns a function that unsubscribes. */
  listen(type: 'bus' | 'notices', method: string, listener: Listener, ...args: readonly unknown[]): Unsubscribe {
    const callId = this.#pendingCalls.nextId();
    this.register(callId, listener);
    this.#port.send({ type, method, args, number: callId });
    return () => {
      if (this.#listeners.delete(callId)) this.send('bus', 'end', callId);
    };
  }

  /** Settles a call (`answered`), or passes a payload to a listener (`heard`) and returns its reply if one is due. */
  receive(message: Extract<MessageToGuest, { readonly type: 'heard' | 'answered' }>): void {
    if (message.type === 'answered') {
      this.#pendingCalls.settle(message.call, message.outcome);
      return;
    }
    const { listener, what: payload, call } = message;
    const callback = this.#listeners.get(listener);
    // The listener was removed while the message was in flight.
    if (callback === undefined) return;
    if (call === undefined) callback(payload as never);
    else {
      const reply = new Promise((resolve) => resolve(callback(payload as never)));
      void captureAsyncResult(reply).then((outcome) => this.send('bus', 'answered', call, outcome));
    }
  }
}

const logProxy = (calls: HostCalls, boundFields: LogFields): Log => {
  const write =
    (level: string) =>
    (action: string, fields: LogFields = {}): void =>
      calls.send('log', level, action, { ...boundFields, ...fields });
  return {
    debug: write('debug'),
    info: write('info'),
    warn: write('warn'),
    error: write('error'),
    child: (fields) => logProxy(calls, { ...boundFields, ...fields }),
  };
};

/** A replica of the host's facts. Facts published here are sent back to the host. */
class GuestFacts {
  readonly board = new FactBoard();
  #isFromHost = false;

  constructor(spec: GuestSpec, port: GuestPort) {
    for (const [name, value] of spec.facts) this.receive(name, value);
    this.board.hearAll((name, value) => {
      if (!this.#isFromHost) port.send({ type: 'fact', name, value });
    });
  }

  /** Applies a fact from the host, which has already suppressed duplicates. */
  receive(name: string, value: unknown): void {
    this.#isFromHost = true;
    try {
      this.board.state({ name, same: () => false, orphaned: undefined }, value);
    } finally {
      this.#isFromHost = false;
    }
  }
}

// ── Metrics ─────────────────────────────────────────────────────────────────

/**
 * Batches metric updates and sends them to the host's registry when the current work is done. Metrics cannot be read in
 * the guest, because a local registry would slow down every start. Unsent updates are lost if the guest is killed.
 */
class GuestMetrics implements Metrics {
  readonly #clock: Clock;
  readonly #send: (calls: readonly RemoteCall[]) => void;
  readonly #gaugeCallbacks = new Set<() => void>();
  #batch: RemoteCall[] = [];
  /** Each counter's index in the batch, so that repeated increments are merged. */
  readonly #counterIndexes = new Map<string, number>();

  constructor(clock: Clock, send: (calls: readonly RemoteCall[]) => void) {
    this.#clock = clock;
    this.#send = send;
  }

  count(name: string, labels?: Labels, increment = 1): void {
    const key = JSON.stringify([name, labels]);
    const index = this.#counterIndexes.get(key);
    const batchedCall = index === undefined ? undefined : this.#batch[index];
    if (index === undefined || batchedCall === undefined) {
      this.#counterIndexes.set(key, this.#batch.length);
      this.#enqueue('count', name, labels, increment);
    } else this.#batch[index] = { method: 'count', args: [name, labels, Number(batchedCall.args[2]) + increment] };
  }

  counter(name: string, labels?: Labels): Counter {
    return { add: (increment) => this.count(name, labels, increment) };
  }

  gauge(name: string, value: number, labels?: Labels): void {
    this.#enqueue('gauge', name, value, labels);
  }

  gauges(name: string, values: readonly Omit<Sample, 'name'>[]): void {
    this.#enqueue('gauges', name, values);
  }

  histogram(name: string, labels?: Labels): Histogram {
    return { observe: (value) => this.#enqueue('observe', name, labels, value) };
  }

  /**
   * Registers a gauge callback. The host cannot wait for a thread while it reads metrics, so these gauges are pushed to
   * it every few seconds instead.
   */
  beforeRead(refresh: () => void): () => void {
    this.#gaugeCallbacks.add(refresh);
    return () => void this.#gaugeCallbacks.delete(refresh);
  }

  read(): readonly Sample[] {
    return [];
  }

  families(): readonly MetricFamily[] {
    return [];
  }

  refresh(): void {
    for (const refresh of this.#gaugeCallbacks) refresh();
  }

  /** Sends the current batch now. */
  flush(): void {
    if (this.#batch.length === 0) return;
    const calls = this.#batch;
    this.#batch = [];
    this.#counterIndexes.clear();
    this.#send(calls);
  }

  #enqueue(method: string, ...args: readonly unknown[]): void {
    if (this.#batch.length === 0) this.#clock.soon(() => this.flush());
    this.#batch.push({ method, args });
  }
}

// ── Bus ─────────────────────────────────────────────────────────────────────

/**
 * Proxies every call to the host's bus. There are two differences: errors from `say` and `tell`, such as an oversized
 * payload, are logged and counted by the host, and errors from `ask` keep their code but not their class.
 */
const busProxy = ({ node, cluster, status: initialStatus }: GuestSpec['bus'], calls: HostCalls): Bus => {
  let status = initialStatus;
  const listeners = new Set<(status: BusStatus) => void>();
  calls.register(statusListenerId, (newStatus: BusStatus) => {
    status = newStatus;
    for (const listener of listeners) listener(newStatus);
  });
  const flush = async (): Promise<void> => void (await calls.ask('flush', []));
  return {
    node,
    cluster,
    status: () => status,
    onStatus: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    say: (...args) => calls.send('bus', 'say', ...args),
    tell: (...args) => calls.send('bus', 'tell', ...args),
    setReady: (...args) => calls.send('bus', 'setReady', ...args),
    answerOnly: (...args) => calls.send('bus', 'answerOnly', ...args),
    live: (...args) => calls.send('bus', 'live', ...args),
    ask: (to, verb, request, { signal, also: _, ...options } = {}) =>
      calls.ask('ask', [to, verb, request, options], signal),
    hear: (topic, handler, customSubject) => calls.listen('bus', 'hear', handler, topic, customSubject),
    receive: (topic, handler) => calls.listen('bus', 'receive', handler, topic),
    answer: (verb, handler, customSubject) => calls.listen('bus', 'answer', handler, verb, customSubject),
    watch: () => {
      throw new Error('an isolated actor cannot watch inspection streams');
    },
    flush,
    // The host drains its own bus.
    drain: flush,
  };
};
