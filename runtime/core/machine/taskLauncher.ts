/**
 * Decides when the code of a task runs. XState starts a task as soon as its state is entered, but the task may have to
 * wait for a concurrency slot, for the backoff before its next attempt, or for the actor's next process. In the last
 * case it is *held*: it is stored as not started, so a graceful stop cannot interrupt it.
 */
import type { AnyActorLogic, AnyActorRef } from 'xstate';
import { InterruptedError } from '../errors.ts';
import type { Scope } from '../instance/scope.ts';
import { unnamedSource } from '../state/actorSources.ts';
import { defaultTaskAttempts } from '../state/crashRecovery.ts';
import type { MachineState } from '../state/machineState.ts';
import { shortErrorText } from '../state/pendingWork.ts';
import { nextTaskRetry, type RestoreOptions } from '../state/restore.ts';
import { isIdempotentTask, sourceOfTask, type TaskSlots } from '../state/taskSlots.ts';
import { isStorable } from '../state/values.ts';
import { createFailureEvent, isTaskLogic } from './taskLogic.ts';
import { logicOf, replaceLogic } from './xstatePrivate.ts';

export interface TaskLauncherOptions {
  readonly state: MachineState;
  readonly scope: Scope;
  readonly restore: RestoreOptions | undefined;
  readonly findSlots: (task: AnyActorRef) => TaskSlots | undefined;
  /** Whether a task that starts now continues a stored one, and so reuses its idempotency key. */
  readonly isResuming: () => boolean;
  /** Runs a step after a delay, as a dispatch of its own. */
  readonly runStepAfter: (delayMs: number, isResuming: boolean, run: () => void) => void;
  /** Called when a new invocation cannot start at once. */
  readonly onPostponed: (task: AnyActorRef) => void;
}

interface Launch {
  readonly task: AnyActorRef;
  /** The task's original logic. */
  readonly logic: AnyActorLogic;
  readonly actorScope: Parameters<AnyActorLogic['transition']>[2];
  readonly isResuming: boolean;
}

export class TaskLauncher {
  #isHolding = (): boolean => false;
  readonly #options: TaskLauncherOptions;
  readonly #waitingTasks = new WeakSet<AnyActorRef>();
  readonly #heldLaunches: Launch[] = [];

  constructor(options: TaskLauncherOptions) {
    this.#options = options;
  }

  /** Holds each task that would start while `isHolding` returns true. */
  holdWhile(isHolding: () => boolean): void {
    this.#isHolding = isHolding;
  }

  /** Whether XState has started this task, but none of its code is running. */
  isWaiting(task: AnyActorRef): boolean {
    return this.#waitingTasks.has(task);
  }

  /** Takes control of an actor that is about to start, if it is a task. */
  intercept(task: AnyActorRef): void {
    const logic = logicOf(task);
    if (!isTaskLogic(logic)) return;
    const { restore, isResuming } = this.#options;
    const mayRetry = restore?.retriesErrors === true && isIdempotentTask(task, restore.idempotent);
    const start: AnyActorLogic['start'] = (snapshot, actorScope) => {
      const launch = { task, logic, actorScope, isResuming: isResuming() };
      if (this.#postpone(launch)) return;
      if (mayRetry) this.#run(launch);
      else logic.start?.(snapshot, actorScope);
    };
    const transition: AnyActorLogic['transition'] = (snapshot, event, actorScope) => {
      const next = logic.transition(snapshot, event, actorScope);
      const hasFailed = snapshot.status === 'active' && next.status === 'error';
      // The snapshot is copied, because only a changed state is saved, and with it the number of attempts.
      return hasFailed && this.#retry({ task, logic, actorScope, isResuming: true }, next.error)
        ? { ...snapshot }
        : next;
    };
    replaceLogic(task, () => ({ ...logic, start, ...(mayRetry && { transition }) }));
  }

  /** Starts the held tasks, unless they must still be held. */
  startHeldTasks(): void {
    for (const launch of this.#heldLaunches.splice(0)) this.#runAfter(0, launch);
  }

  /** Returns true if the task has to wait for a slot, or is held. */
  #postpone(launch: Launch): boolean {
    const { findSlots, scope, state, onPostponed } = this.#options;
    const { task, isResuming } = launch;
    const hasSlot = findSlots(task)?.acquire(task, scope, () => this.#runAfter(0, launch)) ?? true;
    if (hasSlot && !this.#hold(launch)) return false;
    this.#waitingTasks.add(task);
    if (isResuming) return true;
    // The stored state then shows operators that the task is waiting.
    state.setResumption(task, 'start');
    onPostponed(task);
    return true;
  }

  /** A task that the next process could not start is never held, and neither is one that only waits for its job. */
  #hold(launch: Launch): boolean {
    const { state } = this.#options;
    const { task } = launch;
    if (!this.#isHolding() || typeof state.resumptionOf(task) === 'object') return false;
    if (sourceOfTask(task) === unnamedSource || !isStorable(task.getSnapshot().input)) return false;
    state.setResumption(task, 'start');
    this.#heldLaunches.push(launch);
    return true;
  }

  /** Schedules the next attempt of a failed task. Returns false if it has none left. */
  #retry(launch: Launch, error: unknown): boolean {
    const { state, scope, restore: { attempts = defaultTaskAttempts, backoff } = {} } = this.#options;
    const { task } = launch;
    const nowMs = scope.now();
    const retry = nextTaskRetry(state.retries.get(task), nowMs, backoff);
    // An interrupted promise may still settle, and XState would take that for the result of the next attempt.
    if (retry.failures >= attempts || error instanceof InterruptedError) return false;
    state.retries.set(task, { ...retry, error: shortErrorText(error) });
    state.setResumption(task, undefined);
    this.#waitingTasks.add(task);
    this.#runAfter(retry.atMs - nowMs, launch);
    return true;
  }

  #runAfter(delayMs: number, launch: Launch): void {
    this.#options.runStepAfter(delayMs, launch.isResuming, () => {
      if (launch.task.getSnapshot().status === 'active' && !this.#hold(launch)) this.#run(launch);
    });
  }

  /** XState already considers the task started and cannot catch a synchronous error, so that becomes a rejection. */
  #run({ task, logic, actorScope }: Launch): void {
    const { state } = this.#options;
    this.#waitingTasks.delete(task);
    if (state.resumptionOf(task) === 'start') state.setResumption(task, undefined);
    try {
      logic.start?.(task.getSnapshot(), actorScope);
    } catch (error) {
      task.send(createFailureEvent(logic, error));
    }
  }
}
