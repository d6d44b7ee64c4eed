/**
 * Manages the observers of each child's dispatches, across restarts. Local code subscribes with `watch`, and remote
 * viewers hold a renewable lease (`live.watch`). A failing observer is removed without affecting the child or other
 * observers.
 */

import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import type { Timer } from '../../timing/clock.ts';
import { eventSourceOf } from '../core/recipient.ts';
import type { MachineView } from '../core/view.ts';
import type { TakenTransition } from '../core/xstatePrivate.ts';
import { idPartOf } from '../durable/record.ts';
import type { Destination } from '../supervisor/destination.ts';
import type { Directory } from '../supervisor/directory.ts';
import { describeExit, type ExitReason } from '../supervisor/model.ts';
import type { Unit } from '../supervisor/tree.ts';
import type { Observer } from '../world/runtimeWorld.ts';
import type { World } from '../world/world.ts';
import { toBoundedPlainData } from './plain.ts';
import { Timeout } from '../../timing/timeout.ts';

interface WatchLease {
  readonly publisher: LivePublisher;
  readonly release: () => void;
  readonly expiry: Timeout;
}

/** The payload of a `live.watch` request. */
interface WatchRequest {
  readonly actor: string;
  readonly key?: string | undefined;
  readonly ttlMs: number;
  /** Set for a new viewer, as opposed to the renewal of a lease. */
  readonly joins?: boolean | undefined;
}

export class Observers {
  readonly #world: World;
  readonly #directory: Directory;
  readonly #readView: (id: string) => ReturnType<Destination['peek']>;
  readonly #watchers = new Map<string, Set<Observer>>();
  /** The observers in `#watchers` that want emitted events. */
  readonly #emittedListeners = new WeakSet<Observer>();
  readonly #leases = new Map<string, WatchLease>();

  /** @param readView returns an actor's state without activating it */
  constructor(world: World, directory: Directory, readView: (id: string) => ReturnType<Destination['peek']>) {
    this.#world = world;
    this.#directory = directory;
    this.#readView = readView;
  }

  /** Observes a child's dispatches or, with `wantsEmitted`, its emitted events. Returns a function that unsubscribes. */
  watch(id: string, observer: Observer, wantsEmitted = false): () => void {
    const watchers = this.#watchers.get(id) ?? new Set();
    const guardedObserver: Observer = (event, snapshot, taken, isEmitted = false) => {
      if (isEmitted !== wantsEmitted) return;
      try {
        observer(event, snapshot, taken);
      } catch (error) {
        unwatch();
        this.#world.log.warn('observer_failed', { unit: id, error: errorText(error) });
      }
    };
    const unwatch = (): void => {
      watchers.delete(guardedObserver);
      if (watchers.size === 0 && this.#watchers.get(id) === watchers) this.#watchers.delete(id);
      this.#updateObservers(id);
    };
    this.#watchers.set(id, watchers);
    watchers.add(guardedObserver);
    if (wantsEmitted) this.#emittedListeners.add(guardedObserver);
    this.#updateObservers(id);
    return unwatch;
  }

  /** Drops the observers of a child that was removed. */
  forget(id: string): void {
    if (!this.#leases.has(id)) this.#watchers.delete(id);
  }

  /** Returns one observer that fans out to all observers of a child. */
  observerOf(id: string): Observer | undefined {
    const observers = [...(this.#watchers.get(id) ?? [])];
    if (observers.length === 0) return undefined;
    return (...observation) => {
      for (const observe of observers) observe(...observation);
    };
  }

  /**
   * Publishes an actor's dispatches for `ttlMs`, or renews that lease. The current state is published first, and again
   * for each viewer that `joins`.
   * @throws any error from reading the actor's state
   */
  async lease({ actor, key, ttlMs, joins = false }: WatchRequest): Promise<{ subject: string; ttlMs: number }> {
    const { bus } = this.#world;
    const child = this.#directory.idOf(actor);
    const id = key === undefined ? child : `${child}/${idPartOf(actor, key)}`;
    const isNew = !this.#leases.has(id) || this.#runningUnit(id) === undefined;
    const currentView = isNew || joins ? await this.#readView(id) : undefined;
    const lease = this.#leases.get(id) ?? this.#createLease(id, actor, key);
    if (currentView !== undefined) lease.publisher.publishState(currentView);
    lease.expiry.start(ttlMs, () => this.#endLease(id));
    return { subject: `live.${bus.node}.${actor}`, ttlMs };
  }

  /** Ends all leases. */
  close(): void {
    for (const id of this.#leases.keys()) this.#endLease(id);
  }

  #createLease(id: string, actor: string, key: string | undefined): WatchLease {
    const publisher = new LivePublisher(this.#world, actor, { actor: id, ...(key !== undefined && { key }) });
    const unwatch = this.watch(id, (event, snapshot, taken) => publisher.publishStep(event, snapshot, taken));
    const unsubscribe = this.#directory.notices.hear(id, (notice) => {
      if (notice.type === 'started') void this.#publishCurrent(id, publisher);
      if (notice.type === 'ended') publisher.publishExit(notice.reason);
    });
    const release = (): void => {
      unwatch();
      unsubscribe();
      publisher.close();
    };
    const lease: WatchLease = { publisher, release, expiry: new Timeout(this.#world.clock) };
    this.#leases.set(id, lease);
    return lease;
  }

  /** Publishes the state of a restarted actor, which differs from the last one that viewers saw. */
  async #publishCurrent(id: string, publisher: LivePublisher): Promise<void> {
    try {
      const view = await this.#readView(id);
      if (view !== undefined) publisher.publishState(view);
    } catch (error) {
      // The actor has already exited again. The next incarnation is published instead.
      this.#world.log.debug('actor_not_shown', { unit: id, error: errorText(error) });
    }
  }

  #endLease(id: string): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    this.#leases.delete(id);
    lease.expiry.cancel();
    lease.release();
  }

  #updateObservers(id: string): void {
    const wantsEmitted = [...(this.#watchers.get(id) ?? [])].some((observer) => this.#emittedListeners.has(observer));
    this.#directory.resolve(id)?.watch(this.observerOf(id), wantsEmitted);
  }

  #runningUnit(id: string): Unit | undefined {
    return this.#directory.children.get(id)?.current?.unit;
  }
}

// ── Publishing over the bus ────────────────────────────────────────────────────

/**
 * Maximum size of a published context. It is 1/16 of the largest NATS message, and already more than a person can read.
 */
const contextBytesMax = 65_536;
const eventBytesMax = 16_384;
/** The data rate limit per actor. At this rate, serialising and sending take about 1 % of a core. */
const bytesPerMs = 512;
/** The burst allowance of the rate limit. */
const burstMs = 100;
/**
 * The minimum interval between network writes for a busy actor. Each write costs as much CPU time as several messages.
 */
const writeIntervalMs = 50;
/** The number of steps written immediately before batching starts, so that the last steps before a hang are visible. */
const immediateWritesMax = 10;
/** The version of the envelope format, which is independent of XState's version. */
const envelopeVersion = 1;

/**
 * Publishes an actor's activity to its viewers (`@xstate.actor`, `@xstate.event`, `@xstate.snapshot`). Every event type
 * and state is published, but event payloads and contexts are rate-limited.
 */
class LivePublisher {
  readonly #world: Pick<World, 'bus' | 'clock' | 'log'>;
  readonly #actor: string;
  /** The fields that identify the actor in every message. */
  readonly #identity: object;
  /** The messages for the next write. */
  readonly #batch: object[] = [];
  readonly #writeTimer: Timeout;
  /**
   * The state of the write rate limit: the time at which all writes so far would be complete at one write per
   * `writeIntervalMs`.
   */
  #writeBudgetUsedUntilMs = 0;
  /** The state of the data rate limit: the time at which all data so far would have been sent at `bytesPerMs`. */
  #dataBudgetUsedUntilMs = 0;
  /** The timer that publishes the latest context after the rate limit has suppressed it. */
  readonly #catchUpTimer: Timeout;
  #lastView: MachineView | undefined;
  /** The last state that was published. */
  #lastPublishedState: Pick<MachineView, 'value' | 'tags'> | undefined;

  constructor(world: Pick<World, 'bus' | 'clock' | 'log'>, actor: string, identity: object) {
    this.#world = world;
    this.#actor = actor;
    this.#identity = identity;
this.#writeTimer = new Timeout(world.clock);
this.#catchUpTimer = new Timeout(world.clock);
  }

  /** Publishes the actor's current state. */
  publishState(view: MachineView): void {
    this.#enqueue('@xstate.actor', { snapshot: this.#serializeSnapshot(view, true) });
    this.#flush();
  }

  /** Publishes an event, the resulting state and the transitions taken. */
  publishStep(event: AnyEventObject, view: MachineView, taken: readonly TakenTransition[]): void {
    const isWithinRate = this.#throttleDelayMs() === 0;
    const payload = isWithinRate ? this.#truncate(event, eventBytesMax).value : { type: event.type, cut: true };
    this.#enqueue('@xstate.event', { event: payload, source: eventSourceOf(event) });
    this.#enqueue('@xstate.snapshot', { event: payload, snapshot: this.#serializeSnapshot(view, isWithinRate), taken });
    const waitMs = this.#writeBudgetUsedUntilMs - immediateWritesMax * writeIntervalMs - this.#world.clock.elapsed();
    if (waitMs <= 0) this.#flush();
    else if (!this.#writeTimer.isPending) this.#writeTimer.start(waitMs, () => this.#flush());
    if (!isWithinRate) this.#scheduleCatchUp(view);
  }

  /** Publishes a failure as the outcome of the event that the actor was handling. */
  publishExit(reason: ExitReason): void {
    if (reason.type === 'normal' || reason.type === 'shutdown' || this.#lastPublishedState === undefined) return;
    const type = 'at' in reason && reason.at?.event ? reason.at.event : 'xstate.stop';
    const { value, tags } = this.#lastPublishedState;
    const message = reason.type === 'error' ? reason.message : describeExit(reason);
    const snapshot = { value, tags: [...tags], status: 'error', error: { name: 'Error', message }, cut: true };
    this.#enqueue('@xstate.snapshot', { event: { type }, snapshot });
    this.#flush();
  }

  close(): void {
    this.#catchUpTimer.cancel();
    this.#flush();
  }

  #enqueue(type: string, content: object): void {
    this.#batch.push({ v: envelopeVersion, type, ...this.#identity, atMs: this.#world.clock.now(), ...content });
  }

  #flush(): void {
    const { bus, clock, log } = this.#world;
    this.#writeTimer.cancel();
    this.#writeBudgetUsedUntilMs = Math.max(this.#writeBudgetUsedUntilMs, clock.elapsed()) + writeIntervalMs;
    for (const envelope of this.#batch.splice(0)) {
      try {
        bus.live(this.#actor, envelope);
      } catch (error) {
        // The server may have a lower message size limit.
        log.warn('step_not_shown', { unit: this.#actor, error: errorText(error) });
      }
    }
  }

  #serializeSnapshot(view: MachineView, withContext: boolean): object {
    const { value, tags, context, status } = view;
    this.#lastPublishedState = { value, tags };
    const state = { value, tags: [...tags], status };
    if (!withContext) return { ...state, cut: true };
    const { value: contextCopy, isCut } = this.#truncate(context, contextBytesMax);
    return { ...state, context: contextCopy, ...(isCut && { cut: true }) };
  }

  #truncate(value: unknown, bytesMax: number): { readonly value: unknown; readonly isCut: boolean } {
    const copy = toBoundedPlainData(value, bytesMax);
    this.#dataBudgetUsedUntilMs =
      Math.max(this.#dataBudgetUsedUntilMs, this.#world.clock.elapsed()) + copy.bytes / bytesPerMs;
    return copy;
  }

  /** Returns how long the rate limit suppresses further data. */
  #throttleDelayMs(): number {
    return Math.max(0, this.#dataBudgetUsedUntilMs - burstMs - this.#world.clock.elapsed());
  }

  #scheduleCatchUp(view: MachineView): void {
    this.#lastView = view;
    if (this.#catchUpTimer.isPending) return;
this.#catchUpTimer.start(this.#throttleDelayMs(), () => {
      if (this.#lastView !== undefined) this.publishState(this.#lastView);
    });
  }
}
