/**
 * Publishes a watched actor's steps (each event and the resulting state) over the bus, for viewers such as the web UI.
 * It batches messages and limits their rate. In a message, `cut` marks truncated or omitted data.
 */
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../protocol/errors.ts';
import { Timeout } from '../../timing/timeout.ts';
import { describeExit, type ExitReason, stackOf } from '../core/child/exitReason.ts';
import { errorNameOf } from '../core/errorStack.ts';
import type { MachineView } from '../core/machine/view.ts';
import type { TakenTransition } from '../core/machine/xstatePrivate.ts';
import { eventSourceOf } from '../core/messaging/recipient.ts';
import { toBoundedPlainData } from '../observability/plain.ts';
import type { World } from '../world/world.ts';
import { originalTypesOf } from './originalTypes.ts';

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
export class LivePublisher {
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
    this.#enqueue('@xstate.actor', { snapshot: this.#serializeSnapshot(view, /* withContext */ true) });
    this.#flush();
  }

  /** Publishes an event, the resulting state and the transitions taken. */
  publishStep(event: AnyEventObject, view: MachineView, taken: readonly TakenTransition[]): void {
    const isWithinRate = this.#throttleDelayMs() === 0;
    const payload = isWithinRate ? this.#truncate(event, eventBytesMax).value : { type: event.type, cut: true };
    this.#enqueue('@xstate.event', { event: payload, source: eventSourceOf(event) });
    const snapshot = this.#serializeSnapshot(view, isWithinRate, event, payload);
    this.#enqueue('@xstate.snapshot', { event: payload, snapshot, taken });
    const waitMs = this.#writeBudgetUsedUntilMs - immediateWritesMax * writeIntervalMs - this.#world.clock.elapsed();
    if (waitMs <= 0) this.#flush();
    else if (!this.#writeTimer.isPending) this.#writeTimer.start(waitMs, () => this.#flush());
    if (!isWithinRate) this.#scheduleCatchUp(view);
  }

  /** Publishes a failure as the outcome of the event that the actor was handling. */
  publishExit(reason: ExitReason): void {
    if (reason.type === 'normal' || reason.type === 'shutdown') return;
    const type = 'at' in reason && reason.at?.event ? reason.at.event : 'xstate.stop';
    const message = reason.type === 'error' ? reason.message : describeExit(reason);
    const stack = stackOf(reason);
    const error = { name: errorNameOf(stack), message };
    this.publishFailure({ type }, { error, ...(stack !== undefined && { stack }) });
  }

  /** Publishes an event that failed, with the state in which it was received. */
  publishFailure(event: AnyEventObject, failure: { readonly error: unknown; readonly stack?: string }): void {
    if (this.#lastPublishedState === undefined) return;
    const { value, tags } = this.#lastPublishedState;
    const snapshot = { value, tags: [...tags], status: 'error', ...failure, cut: true };
    const isWithinRate = this.#throttleDelayMs() === 0;
    const payload = isWithinRate ? this.#truncate(event, eventBytesMax).value : { type: event.type, cut: true };
    this.#enqueue('@xstate.snapshot', { event: payload, snapshot });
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
        // The message may exceed the server's size limit. Skip it, because inspection must not disturb the actor.
        log.warn('step_not_shown', { unit: this.#actor, error: errorText(error) });
      }
    }
  }

  #serializeSnapshot(view: MachineView, withContext: boolean, event?: AnyEventObject, eventCopy?: unknown): object {
    const { value, tags, context, status } = view;
    this.#lastPublishedState = { value, tags };
    const state = { value, tags: [...tags], status };
    if (!withContext) return { ...state, cut: true };
    const { value: contextCopy, isCut } = this.#truncate(context, contextBytesMax);
    const types = originalTypesOf({ event, context }, { event: eventCopy, context: contextCopy });
    return { ...state, context: contextCopy, ...types, ...(isCut && { cut: true }) };
  }

  #truncate(value: unknown, bytesMax: number): { readonly value: unknown; readonly isCut: boolean } {
    const copy = toBoundedPlainData(value, bytesMax);
    this.#dataBudgetUsedUntilMs =
      Math.max(this.#dataBudgetUsedUntilMs, this.#world.clock.elapsed()) + copy.bytes / bytesPerMs;
    return copy;
  }

  /** Returns how long the rate limit will keep suppressing event payloads and contexts, in milliseconds. */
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
