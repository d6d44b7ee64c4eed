/**
 * A unit of work in an activation's queue, such as a batch of events or a read. Its caller gets the result only after
 * the task's changes are committed. The tasks that share one commit are called a round.
 */
import type { CommitWaiter } from '../../../storage/actorStorage.ts';
import type { Awaitable } from './awaitable.ts';

export interface Task<Runner> {
  readonly run: (runner: Runner) => Awaitable<unknown>;
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** Returns the process that waits for this task's commit. */
  readonly waiter?: ((result: unknown) => CommitWaiter) | undefined;
  /**
   * Set after a shared commit made the record too large. The task is then retried alone, to find out whether it was the
   * cause.
   */
  readonly needsOwnCommit?: boolean;
  /**
   * Who is waiting for the task, which decides what happens if the store is full (delayedCommit.ts). A `caller` retries
   * its batch for a limited time, an `outbox` for ever, and the `actor` itself cannot retry.
   */
  readonly source?: 'caller' | 'outbox' | 'actor';
  /** What `run` has returned or thrown. */
  result?: unknown;
  hasFailed?: boolean;
}

const setResult = <Runner>(task: Task<Runner>, result: unknown): void => {
  task.result = result;
  task.hasFailed = false;
};

const setError = <Runner>(task: Task<Runner>, error: unknown): void => {
  task.result = error;
  task.hasFailed = true;
};

/**
 * Runs a task and saves its result or error for `settleTask`. An error need not fail the round: a task that throws has
 * changed nothing, and a storage failure ends the activation by itself.
 */
export const runTask = <Runner>(task: Task<Runner>, runner: Runner): Awaitable<void> => {
  try {
    const result = task.run(runner);
    if (!(result instanceof Promise)) return setResult(task, result);
    return result.then(
      (value) => setResult(task, value),
      (error: unknown) => setError(task, error),
    );
  } catch (error) {
    return setError(task, error);
  }
};

/**
 * Returns the remote process to which the server should also acknowledge the commit. The server can notify only one
 * such process, so a round with several tasks has none.
 */
export const commitWaiterOf = <Runner>(round: readonly Task<Runner>[]): CommitWaiter | undefined => {
  const task = round.length === 1 ? round[0] : undefined;
  return task?.hasFailed === false ? task.waiter?.(task.result) : undefined;
};

export const settleTask = <Runner>({ resolve, reject, result, hasFailed }: Task<Runner>): void =>
  hasFailed === true ? reject(result) : resolve(result);
