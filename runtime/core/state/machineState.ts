/**
 * Captures the state of a running machine, including its timers and descendants, and converts it to the stored form. It
 * also holds what XState lacks for timers, such as their retry counts.
 */
import type { AnyActor, AnyActorRef, AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { groupBy } from '../../../protocol/groupBy.ts';
import type { Clock } from '../../../timing/clock.ts';
import { isMachine } from '../definition/machineNames.ts';
import type { PersistedState, RetryState, TaskFailure } from '../machine/persistedState.ts';
import { findRecord, recordOf } from '../machine/taskRecord.ts';
import { type DelayedSend, delayedSendsOf, logicOf, parentActorOf, runningActorsOf } from '../machine/xstatePrivate.ts';
import { sourceOfChild } from './actorSources.ts';
import {
  type CapturedChild,
  type CapturedDelay,
  type CapturedState,
  hasSameTimersAndChildren,
} from './capturedState.ts';
import { type PersistOptions, rootStateOf, StateWriter } from './stateWriter.ts';

type RestoredTimer = Pick<CapturedDelay, 'delayMs' | 'rewoundFromMs'>;

const noChildren: readonly CapturedChild[] = [];

export class MachineState {
  /**
   * These tables are created lazily, because most actors need none, and weak maps slow down the garbage collector.
   */
  #restoredTimers: WeakMap<AnyEventObject, RestoredTimer> | undefined;
  #timerRetries: WeakMap<AnyEventObject, RetryState> | undefined;
  readonly #root: AnyActor;
  readonly #clock: Clock;
  /**
   * Whether the machine has ever had a child. Until then, the expensive search for actor refs in its context is
   * skipped.
   */
  #mayHaveRefs = false;

  constructor(root: AnyActor, clock: Clock) {
    this.#root = root;
    this.#clock = clock;
  }

  /**
   * The original times of each restored timer, because the timer itself may be scheduled with only its remaining time.
   */
  get restoredTimers(): WeakMap<AnyEventObject, RestoredTimer> {
    this.#restoredTimers ??= new WeakMap();
    return this.#restoredTimers;
  }

  /** The retry state of each timer that has failed, by its event. */
  get timerRetries(): WeakMap<AnyEventObject, RetryState> {
    this.#timerRetries ??= new WeakMap();
    return this.#timerRetries;
  }

  /** Whether any timer may have failed. Unlike `timerRetries`, this allocates nothing. */
  get hasTimerRetries(): boolean {
    return this.#timerRetries !== undefined;
  }

  /**
   * Captures the current state. Returns `previous` if nothing has changed, and undefined if the machine has ended.
   */
  capture(previous: CapturedState | undefined): CapturedState | undefined {
    const snapshot = this.#root.getSnapshot() as AnyMachineSnapshot;
    if (snapshot.status !== 'active') return undefined;
    const children = this.#captureChildren(snapshot);
    this.#mayHaveRefs ||= children.length > 0;
    const delayed = this.#captureDelays(previous?.delayed ?? []);
    const captured = { snapshot, delayed, children };
    return previous?.snapshot === snapshot && hasSameTimersAndChildren(previous, captured) ? previous : captured;
  }

  #captureChildren(root: AnyMachineSnapshot): readonly CapturedChild[] {
    const runningActors = runningActorsOf(this.#root);
    if (runningActors.length === 0 && Object.keys(root.children).length === 0) return noChildren;
    const runningByParent = groupBy(runningActors, parentActorOf);
    const captureDescendants = (
      owner: AnyActorRef,
      { children }: AnyMachineSnapshot,
      parent?: CapturedChild,
    ): CapturedChild[] => {
      // XState lists all children of `spawnChild` without an `id` under one key, so only the last one is in `children`.
      const unlistedChildren = runningByParent.get(owner) ?? [];
      const listedChildren = (Object.values(children) as (AnyActorRef | undefined)[]).filter(
        (actor) => actor !== undefined,
      );
      // Insert the children from the snapshot twice: first to fix the map's order, and last to override other children
      // with the same id.
      const byId = new Map(
        [...listedChildren, ...unlistedChildren, ...listedChildren].map((actor) => [actor.id, actor]),
      );
      return [...byId.values()].flatMap((actor) => {
        const path = [...(parent?.path ?? []), actor.id];
        const child = { actor, snapshot: actor.getSnapshot(), parent, path, resumption: findRecord(actor)?.resumption };
        const hasChildren = child.snapshot.status === 'active' && isMachine(logicOf(actor));
        return hasChildren ? [child, ...captureDescendants(actor, child.snapshot, child)] : [child];
      });
    };
    return captureDescendants(this.#root, root);
  }

  /** Timers usually keep their order, so the earlier ones are indexed only once that order is broken. */
  #captureDelays(previousDelays: readonly CapturedDelay[]): readonly CapturedDelay[] {
    let nextIndex = 0;
    let indexBySend: ReadonlyMap<DelayedSend, number> | undefined;
    return delayedSendsOf(this.#root).map((send) => {
      if (previousDelays[nextIndex]?.send === send) return previousDelays[nextIndex++] as CapturedDelay;
      indexBySend ??= new Map(previousDelays.map((delay, index) => [delay.send, index]));
      const index = indexBySend.get(send) ?? -1;
      if (index >= 0) nextIndex = index + 1;
      return previousDelays[index] ?? this.#captureDelay(send);
    });
  }

  #captureDelay(send: DelayedSend): CapturedDelay {
    const restored = this.#restoredTimers?.get(send.event);
    return {
      send,
      delayMs: restored?.delayMs ?? Math.max(send.delay, 0),
      rewoundFromMs: restored?.rewoundFromMs,
      dueElapsedMs: this.#clock.elapsed() + send.delay,
    };
  }

  /** Returns a timer that is already due, for an event that the root machine has to receive again. */
  createDueTimer(id: string, event: AnyEventObject): CapturedDelay {
    const send = { id, event, source: this.#root, target: this.#root, delay: 0, startedAt: this.#clock.now() };
    return this.#captureDelay(send);
  }

  /**
   * Records that a child must not run again by itself. With `report`, its parent is notified after the restart,
   * and with `drop` it is not.
   */
  markFailed(
    captured: CapturedState,
    { actor, parent, snapshot }: CapturedChild,
    recovery: 'report' | 'drop',
    failure: Pick<TaskFailure, 'letter' | 'retry' | 'isTooLarge'>,
  ): void {
    const { input } = snapshot as { readonly input?: unknown };
    const record = recordOf(actor);
    const hasInput = record.storedForm === undefined;
    const isIncomplete = actor.getSnapshot().status === 'error';
    record.failure ??= { ...failure, isIncomplete, hasInput, input };
    const { machine } = (parent ?? captured).snapshot as AnyMachineSnapshot;
    const identity = { id: actor.id, source: sourceOfChild(machine, actor) };
    record.storedForm = {
      ...identity,
      ...(recovery === 'report' ? { hasFailed: true } : { snapshot: { status: 'error' } }),
    };
  }

  /**
   * Converts a captured state to its stored form. It does not check whether the contexts, inputs and events are
   * storable.
   */
  toPersistedState(captured: CapturedState, options: PersistOptions): PersistedState {
    const hasRefs = this.#mayHaveRefs || options.canStore !== undefined;
    // A fast path for the common state without timers or children, because this runs after every event.
    if (!hasRefs && captured.delayed.length === 0)
      return rootStateOf(captured.snapshot, { context: captured.snapshot.context, delayed: [], invoked: [] }, options);
    return new StateWriter(this.#root, captured, {
      idempotent: options.idempotent,
      canStore: options.canStore,
      except: options.except,
      hasRefs,
      timerRetries: this.#timerRetries,
    }).write(this.#clock);
  }
}
