/**
 * Everything that the runtime knows about one task, beyond XState's snapshot. Other children, such as activities, use
 * the same record. It is created on first use and lives as long as the child, so an idle actor has none.
 */
import type { AnyActorRef, AnyEventObject } from 'xstate';
import type { Scope } from '../instance/scope.ts';
import type { AwaitedJob, PersistedChild, RetryState, TaskFailure, TaskResumption } from './persistedState.ts';

/**
 * - `waiting`: the task needs a concurrency slot.
 * - `held`: a drain has left the task to the next process, or that process has not started it yet.
 * - `committing`: the task must not run twice, so it waits until the state that lists it as running is committed.
 * - `running`: its code is running.
 * - `backoff`: an attempt has failed, and the next one has not begun.
 * - `awaitingJob`: it has no code, and only waits for a durable job (fromJob.ts).
 */
type TaskPhase = 'waiting' | 'held' | 'committing' | 'running' | 'backoff' | 'awaitingJob';

/** A task's running code, which may outlive the task's machine (execution.ts). */
export interface DetachedRun {
  readonly scope: Scope;
  /** Whoever starts the code sets this. */
  abort: () => void;
  onResult(event: AnyEventObject): void;
}

export class TaskRecord {
  phase: TaskPhase = 'running';
  /** The failed attempts so far. */
  retry: RetryState | undefined;
  idempotencyKey: string | undefined;
  /** An effect has either a controller or an execution. */
  controller: AbortController | undefined;
  execution: DetachedRun | undefined;
  /** Set once the task has been abandoned with a dead letter. */
  failure: TaskFailure | undefined;
  /** What to store if the live snapshot is unusable, as for a placeholder or a failed task. */
  storedForm: PersistedChild | undefined;
  /** The job for which an earlier process was waiting (storedJobWait.ts). */
  savedJob: AwaitedJob | undefined;
  /** The jobs that the task has started again, if its dead letter was resent. */
  retriedJobs: Set<string> | undefined;
  /** How long the timers of its state left the task when a drain first looked at it. */
  limitMs: number | undefined;

  /** How the task would continue in another process, unless moving there would interrupt it. */
  get resumption(): TaskResumption | undefined {
    const isStartable = this.phase === 'waiting' || this.phase === 'held' || this.phase === 'awaitingJob';
    return this.savedJob ?? (isStartable ? 'start' : undefined);
  }
}

/** The record is a property of its actor, because the entries of a `WeakMap` survive minor garbage collections. */
const recordSymbol: unique symbol = Symbol('task');

type RecordHolder = AnyActorRef & { [recordSymbol]?: TaskRecord };

export const findRecord = (task: RecordHolder): TaskRecord | undefined => task[recordSymbol];

/** Gives a restored task the record of the task whose code is still running. */
export const inheritRecord = (task: RecordHolder, previous: RecordHolder, execution: DetachedRun): void => {
  task[recordSymbol] = Object.assign(recordOf(previous), { phase: 'running', storedForm: undefined, execution });
};

export const recordOf = (task: RecordHolder): TaskRecord => {
  task[recordSymbol] ??= new TaskRecord();
  return task[recordSymbol];
};
