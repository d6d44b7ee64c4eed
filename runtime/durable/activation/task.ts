/** A unit of work in an activation's queue. It runs between two commits, and its caller learns the result after the second. */
import type { CommitWaiter } from '../../../storage/actorStorage.ts';
import type { Awaitable } from './awaitable.ts';

export interface Task<Runner> {
  readonly run: (runner: Runner) => Awaitable<unknown>;
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** Returns the process that waits for this task's commit. */
  readonly waiter?: ((result: unknown) => CommitWaiter) | undefined;
  /** Whether it shares its commit with no other task, because together their record was too large. */
  readonly isAlone?: boolean;
  /** What `run` has returned or thrown. */
  result?: unknown;
  hasFailed?: boolean;
}

const setResult = <Runner>(task: Task<Runner>, result: unknown, hasFailed: boolean): void => {
  task.result = result;
  task.hasFailed = hasFailed;
};

/** A task that throws has changed nothing. A failure of storage, in contrast, has already ended the activation. */
export const runTask = <Runner>(task: Task<Runner>, runner: Runner): Awaitable<void> => {
  try {
    const result = task.run(runner);
    if (!(result instanceof Promise)) return setResult(task, result, false);
    return result.then(
      (value) => setResult(task, value, false),
      (error: unknown) => setResult(task, error, true),
    );
  } catch (error) {
    return setResult(task, error, true);
  }
};

/** The server can notify only one process besides this one, so a commit that several tasks share has no waiter. */
export const commitWaiterOf = <Runner>(round: readonly Task<Runner>[]): CommitWaiter | undefined => {
  const task = round.length === 1 ? round[0] : undefined;
  return task?.hasFailed === false ? task.waiter?.(task.result) : undefined;
};

export const settle = <Runner>({ resolve, reject, result, hasFailed }: Task<Runner>): void =>
  hasFailed === true ? reject(result) : resolve(result);
