/**
 * A unit of work in an activation's queue, such as a batch of events or a read. Its caller gets the result only after
 * the operation's changes are committed. The operations that share one commit are called a round.
 */
import type { CommitWaiter } from '../../../storage/actorStorage.ts';
import type { Awaitable } from './awaitable.ts';

export interface Operation<Runner> {
  readonly run: (runner: Runner) => Awaitable<unknown>;
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: unknown) => void;
  /** Returns the process that waits for this operation's commit. */
  readonly waiter?: ((result: unknown) => CommitWaiter) | undefined;
  /**
   * Set after a shared commit made the record too large. The operation is then retried alone, to find out whether it
   * was the cause.
   */
  readonly needsOwnCommit?: boolean;
  /**
   * Who is waiting for the operation, which decides what happens if the store is full (delayedCommit.ts). A `caller`
   * retries its batch for a limited time, an `outbox` for ever, and the `actor` itself cannot retry.
   */
  readonly source?: 'caller' | 'outbox' | 'actor';
  /** What `run` has returned or thrown. */
  result?: unknown;
  hasFailed?: boolean;
}

const setResult = <Runner>(operation: Operation<Runner>, result: unknown): void => {
  operation.result = result;
  operation.hasFailed = false;
};

const setError = <Runner>(operation: Operation<Runner>, error: unknown): void => {
  operation.result = error;
  operation.hasFailed = true;
};

/**
 * Runs an operation and saves its result or error for `settleOperation`. An error need not fail the round: an operation
 * that throws leaves the record consistent, and a storage failure ends the activation by itself.
 */
export const runOperation = <Runner>(operation: Operation<Runner>, runner: Runner): Awaitable<void> => {
  try {
    const result = operation.run(runner);
    if (!(result instanceof Promise)) return setResult(operation, result);
    return result.then(
      (value) => setResult(operation, value),
      (error: unknown) => setError(operation, error),
    );
  } catch (error) {
    return setError(operation, error);
  }
};

/**
 * Returns the remote process to which the server should also acknowledge the commit. The server can notify only one
 * such process, so a round with several operations has none.
 */
export const commitWaiterOf = <Runner>(round: readonly Operation<Runner>[]): CommitWaiter | undefined => {
  const operation = round.length === 1 ? round[0] : undefined;
  return operation?.hasFailed === false ? operation.waiter?.(operation.result) : undefined;
};

export const settleOperation = <Runner>({ resolve, reject, result, hasFailed }: Operation<Runner>): void =>
  hasFailed === true ? reject(result) : resolve(result);
