/**
 * An in-memory snapshot of a running machine with its timers and children, which is taken after each event. The
 * functions compare two snapshots, so that an unchanged state is not stored again.
 */
import { isDeepStrictEqual } from 'node:util';
import type { AnyActorRef, AnyMachineSnapshot, Snapshot } from 'xstate';
import type { DelayedEvent, TaskResumption } from '../machine/persistedState.ts';
import { type DelayedSend, isObservableSnapshot } from '../machine/xstatePrivate.ts';
import type { ActorPath } from './actorRefs.ts';
import { sourceOfChild } from './actorSources.ts';
import type { IdempotentTasks } from './restore.ts';

/**
 * A shallow snapshot that shares its objects with the running machine. It is cheap to take, and is converted to a
 * `PersistedState` only when needed.
 */
export interface CapturedState {
  readonly snapshot: AnyMachineSnapshot;
  readonly delayed: readonly CapturedDelay[];
  /** All descendants. A parent comes before its children. */
  readonly children: readonly CapturedChild[];
}

export interface CapturedChild {
  readonly actor: AnyActorRef;
  readonly snapshot: Snapshot<unknown>;
  /** The parent of this child, or undefined if the parent is the root machine. */
  readonly parent: CapturedChild | undefined;
  readonly path: ActorPath;
  readonly resumption?: TaskResumption | undefined;
}

export interface CapturedDelay {
  readonly send: DelayedSend;
  readonly delayMs: number;
  /** See `DelayedEvent.rewoundFromMs`. */
  readonly rewoundFromMs: number | undefined;
  /** The due time on the monotonic clock. */
  readonly dueElapsedMs: number;
  /** The timer's last stored form, which is reused while overdue timers fire (timerCopies.ts). */
  storedForm?: DelayedEvent;
}

export const isActive = ({ snapshot }: Pick<CapturedChild, 'snapshot'>): boolean => snapshot.status === 'active';

/** Whether the `idempotent` option lists this child or a machine that contains it. */
export const isIdempotent = (
  child: CapturedChild,
  captured: Pick<CapturedState, 'snapshot'>,
  idempotent: IdempotentTasks,
): boolean => {
  if (idempotent === true) return true;
  for (let ancestor: CapturedChild | undefined = child; ancestor !== undefined; ancestor = ancestor.parent) {
    const owner = (ancestor.parent ?? captured).snapshot as AnyMachineSnapshot;
    if (idempotent.includes(sourceOfChild(owner.machine, ancestor.actor))) return true;
  }
  return false;
};

/** Whether two states differ only in these context fields. */
export const differOnlyIn = (fields: readonly string[], a: CapturedState, b: CapturedState): boolean => {
  const previous = a.snapshot;
  const current = b.snapshot;
  const names = new Set([...Object.keys(previous.context), ...Object.keys(current.context)]);
  return (
    [...names].every((name) => fields.includes(name) || previous.context[name] === current.context[name]) &&
    isDeepStrictEqual(
      [previous.value, Object.keys(previous.historyValue)],
      [current.value, Object.keys(current.historyValue)],
    ) &&
    sameItems(Object.values(previous.historyValue).flat(), Object.values(current.historyValue).flat(), Object.is) &&
    hasSameTimersAndChildren(a, b)
  );
};

export const hasSameTimersAndChildren = (a: CapturedState, b: CapturedState): boolean =>
  sameItems(a.delayed, b.delayed, Object.is) && sameItems(a.children, b.children, isSameChild);

/**
 * Whether a child is unchanged. An observable's new value is ignored, because a restart subscribes to it again anyway.
 */
const isSameChild = (a: CapturedChild, b: CapturedChild): boolean =>
  a.actor === b.actor &&
  a.resumption === b.resumption &&
  (a.snapshot === b.snapshot || (isObservableSnapshot(a.snapshot) && a.snapshot.status === b.snapshot.status));

const sameItems = <T>(a: readonly T[], b: readonly T[], isSame: (a: T, b: T) => boolean): boolean =>
  a.length === b.length && a.every((item, index) => isSame(item, b[index] as T));
