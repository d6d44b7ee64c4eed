/**
 * Serves the calls that an isolated actor's thread or process (the guest) makes to its World, the injected environment.
 * The real log, metrics, bus, store and identity live here, in the supervisor's thread (the host). So do the facts,
 * which are retained values that local actors publish to each other.
 */

import type { AskOptions, Unsubscribe } from '../../bus/bus.ts';
import { errorText } from '../../protocol/errors.ts';
import { runInEmptyContext } from '../base/asyncContext.ts';
import { errorCode, UnitStateError } from '../core/errors.ts';
import type { RuntimeWorld } from '../core/runtimeWorld.ts';
import {
  type CallResult,
  type MessageToGuest,
  type MessageToHost,
  type RemoteCall,
  type SyncCall,
  statusListenerId,
} from './messages.ts';
import { captureAsyncResult, captureResult, PendingCalls, serializeError } from './serialization.ts';

type WorldMessage = Extract<MessageToHost, { readonly type: 'log' | 'metrics' | 'fact' | 'notices' | 'bus' }>;
type Methods = Readonly<Record<string, (...args: readonly unknown[]) => unknown>>;

export class HostWorld {
  readonly #id: string;
  readonly #world: RuntimeWorld;
  readonly #send: (message: MessageToGuest) => void;
  readonly #unsubscribeFacts: () => void;
  /** The functions that cancel the guest's subscriptions and requests, by call id. */
  readonly #cancelByCallId = new Map<number, Unsubscribe>();
  /** The incoming requests that the guest is handling. */
  readonly #requests = new PendingCalls();
  /** Set while a fact from the guest is being published. */
  #isFromGuest = false;

  constructor(id: string, world: RuntimeWorld, send: (message: MessageToGuest) => void) {
    this.#id = id;
    this.#world = world;
    this.#send = send;
    this.#unsubscribeFacts = world.facts.hearAll((name, value) => {
      // Do not echo the guest's own facts back to it.
      if (!this.#isFromGuest) send({ type: 'fact', name, value });
    });
    const unsubscribeStatus = world.bus.onStatus((payload) =>
      send({ type: 'heard', listener: statusListenerId, what: payload }),
    );
    this.#cancelByCallId.set(statusListenerId, unsubscribeStatus);
  }

  handle(message: WorldMessage): void {
    switch (message.type) {
      case 'metrics':
        for (const call of message.calls) this.#applyMetric(call);
        break;
      case 'fact':
        this.#publishFact(message.name, message.value);
        break;
      default:
        this.#perform(message.type, message);
    }
  }

  /** Performs one of the guest's blocking calls. */
  call({ port, method, args }: SyncCall, extraPorts: Readonly<Record<'router' | 'outbox', object>>): CallResult {
    const target = port === 'router' || port === 'outbox' ? extraPorts[port] : this.#world[port];
    return captureResult(() => (target as unknown as Methods)[method]?.(...args));
  }

  /** Cancels the guest's subscriptions and requests after it has exited. */
  close(): void {
    this.#unsubscribeFacts();
    for (const cancel of this.#cancelByCallId.values()) cancel();
    this.#cancelByCallId.clear();
    this.#requests.rejectAll(new UnitStateError(this.#id, 'exited before it replied'));
  }

  /** Applies a metric update. Errors are logged, because the guest's call has already returned. */
  #applyMetric({ method, args }: RemoteCall): void {
    const { log, metrics } = this.#world;
    const [name, labels, value] = args as [string, Readonly<Record<string, string>>, number];
    try {
      if (method === 'observe') metrics.histogram(name, labels).observe(value);
      else (metrics as unknown as Methods)[method]?.(...args);
    } catch (error) {
      log.warn('metric_refused', { unit: this.#id, metric: name, error: errorText(error) });
    }
  }

  /** Publishes a fact from the guest, which has already suppressed duplicates. */
  #publishFact(name: string, value: unknown): void {
    this.#isFromGuest = true;
    try {
      this.#world.facts.state({ name, same: () => false, orphaned: undefined }, value);
    } finally {
      this.#isFromGuest = false;
    }
  }

  /** Performs an asynchronous call. Errors are logged, because the guest's call has already returned. */
  #perform(type: 'log' | 'notices' | 'bus', call: RemoteCall): void {
    const { method, args, number: callId } = call;
    const target = (this.#world[type] ?? {}) as unknown as Methods;
    try {
      // `end` cancels an earlier call or subscription, and `answered` is the guest's reply to an incoming request.
      if (method === 'end') this.#cancel(Number(args[0]));
      else if (method === 'answered') this.#requests.settle(Number(args[0]), args[1] as CallResult);
      else if (callId === undefined) target[method]?.(...args);
      else if (method === 'ask' || method === 'flush') this.#forwardBusRequest(callId, call);
      else this.#subscribe(callId, target, call);
    } catch (error) {
      const fields = { unit: this.#id, order: method, code: errorCode(error), error: errorText(error) };
      this.#world.log.warn('bus_order_failed', fields);
      this.#world.metrics.count('bus_refused_total', { reason: errorCode(error) });
    }
  }

  #cancel(callId: number): void {
    this.#cancelByCallId.get(callId)?.();
    this.#cancelByCallId.delete(callId);
  }

  #forwardBusRequest(callId: number, { method, args }: RemoteCall): void {
    const { bus } = this.#world;
    const controller = new AbortController();
    this.#cancelByCallId.set(callId, () => controller.abort());
    const [to, verb, request, options] = args as [string, string, unknown, AskOptions];
    const reply =
      method === 'flush' ? bus.flush() : bus.ask(to, verb, request, { ...options, signal: controller.signal });
    void captureAsyncResult(reply).then((outcome) => {
      this.#cancelByCallId.delete(callId);
      this.#send({ type: 'answered', call: callId, outcome });
    });
  }

  /** Subscribes on the guest's behalf, and forwards each payload to it. For `answer`, it awaits the guest's reply. */
  #subscribe(listenerId: number, target: Methods, { method, args }: RemoteCall): void {
    const forward = (payload: unknown): unknown =>
      method === 'answer'
        ? this.#requests.request((call) => this.#send({ type: 'heard', listener: listenerId, what: payload, call }))
        : this.#send({ type: 'heard', listener: listenerId, what: payload });
    const [name, ...extraArgs] = args;
    try {
      // Subscribe outside the actor's error context, because other actors share the bus's receive loop.
      const cancel = runInEmptyContext(() => target[method]?.(name, forward, ...extraArgs)) as Unsubscribe | undefined;
      if (cancel !== undefined) this.#cancelByCallId.set(listenerId, cancel);
    } catch (error) {
      this.#send({ type: 'busRefused', error: serializeError(error) });
    }
  }
}
