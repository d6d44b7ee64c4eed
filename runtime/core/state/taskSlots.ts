/** Limits how many idempotent tasks of one name run at once in a process (a bulkhead). The others wait in order. */
import type { AnyActorRef, Subscription } from 'xstate';
import type { AnyDefinition } from '../definition/define.ts';
import type { Scope } from '../instance/scope.ts';
import { parentActorOf } from '../machine/xstatePrivate.ts';
import { sourceOfChild } from './actorSources.ts';
import { type CapturedChild, isIdempotent } from './capturedState.ts';
import type { IdempotentTasks } from './restore.ts';

export class TaskSlots {
  #freeCount: number;
  readonly #waiters = new Set<() => void>();
  readonly #releases = new Map<AnyActorRef, () => void>();

  constructor(count: number) {
    this.#freeCount = count;
  }

  /**
   * Reserves a slot until it is released, or the task or its incarnation ends. Returns false if none is free, in which
   * case `onGranted` is called later.
   */
  acquire(task: AnyActorRef, scope: Scope, onGranted: () => void): boolean {
    const isFree = this.#freeCount > 0;
    if (isFree) this.#freeCount--;
    else this.#waiters.add(onGranted);
    let subscription: Subscription | undefined;
    const release = (): void => {
      if (this.#releases.get(task) !== release) return;
      this.#releases.delete(task);
      subscription?.unsubscribe();
      scope.removeCleanup(release);
      if (!this.#waiters.delete(onGranted)) this.#releaseSlot();
    };
    this.#releases.set(task, release);
    subscription = task.subscribe({ complete: release, error: release });
    scope.addCleanup(release);
    return isFree;
  }

  /** Keeps a task's slot in use, even beyond the task's machine, until the returned function is called. */
  takeOver(task: AnyActorRef, scope: Scope): (() => void) | undefined {
    const release = this.#releases.get(task);
    if (release === undefined) return undefined;
    this.#releases.delete(task);
    scope.removeCleanup(release);
    return () => this.#releaseSlot();
  }

  /** Frees the slot of a task that has not ended, but is not running either. */
  release(task: AnyActorRef): void {
    this.#releases.get(task)?.();
  }

  #releaseSlot(): void {
    const [next] = this.#waiters;
    if (next === undefined) this.#freeCount++;
    else {
      this.#waiters.delete(next);
      next();
    }
  }
}

const slotsByProcess = new WeakMap<object, Map<string, TaskSlots>>();

const toCapturedChild = (actor: AnyActorRef): CapturedChild | undefined => {
  const owner = parentActorOf(actor);
  return owner && { actor, snapshot: actor.getSnapshot(), parent: toCapturedChild(owner), path: [] };
};

const rootOf = (actor: AnyActorRef): AnyActorRef => {
  const owner = parentActorOf(actor);
  return owner === undefined ? actor : rootOf(owner);
};

/** Whether `restore.idempotent` covers a live task. */
export const isIdempotentTask = (task: AnyActorRef, idempotent: IdempotentTasks = []): boolean => {
  const child = toCapturedChild(task);
  return child !== undefined && isIdempotent(child, { snapshot: rootOf(task).getSnapshot() }, idempotent);
};

/** Returns the name under which a live task's logic is registered. */
export const sourceOfTask = (task: AnyActorRef): string =>
  sourceOfChild(parentActorOf(task)?.getSnapshot().machine, task);

/**
 * Returns the slots that a task needs, or undefined if it is not limited.
 * @param process an object that all actors of one system share
 */
export const findTaskSlots = (
  { name, restore }: AnyDefinition,
  process: object,
  task: AnyActorRef,
): TaskSlots | undefined => {
  const { concurrency, idempotent } = restore ?? {};
  if (concurrency === undefined || !isIdempotentTask(task, idempotent)) return undefined;
  const key = `${name}/${sourceOfTask(task)}/${concurrency}`;
  const byName = slotsByProcess.get(process) ?? new Map<string, TaskSlots>();
  const slots = byName.get(key) ?? new TaskSlots(concurrency);
  slotsByProcess.set(process, byName.set(key, slots));
  return slots;
};
