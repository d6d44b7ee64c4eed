/**
 * Recognises a task that only awaits a durable job, because it returns the very promise of `pool.run` or
 * `pool.resultOf`. Such a task has no code left to run, so another process can continue its wait without repeating it.
 */
import type { AnyActorRef } from 'xstate';
import type { Clock } from '../../../timing/clock.ts';
import { type Pool, type RunOptions, withStoredListener } from '../definition/job.ts';
import type { AwaitedJob } from './persistedState.ts';

interface JobWait {
  readonly job: AwaitedJob;
  readonly signal: AbortSignal | undefined;
  isStored: boolean;
}

/** The waits by their promise, and by the task that has returned that promise. */
const jobWaits = new WeakMap<object, JobWait>();

/** Returns a pool whose promises `noteTaskResult` recognises. */
export const withJobWaits = <Input, Output>(pool: Pool<Input, Output>, clock: Clock): Pool<Input, Output> => {
  const createWait = (id: string, { signal, withinMs = Number.NaN }: RunOptions, isStored: boolean): JobWait => {
    const timeout = Number.isFinite(withinMs) && { untilMs: clock.now() + withinMs };
    return { job: { pool: pool.id.slice(pool.id.indexOf('/') + 1), id, ...timeout }, signal, isStored };
  };
  const register = (result: Promise<Output>, wait: JobWait, { onProgress }: RunOptions): Promise<Output> => {
    // A callback cannot move to another process.
    if (onProgress === undefined) jobWaits.set(result, wait);
    return result;
  };
  return {
    ...pool,
    run: (input, options) => {
      if (options?.id === undefined) return pool.run(input, options);
      const wait = createWait(options.id, options, false);
      const onStored = (): void => {
        wait.isStored = true;
      };
      return register(pool.run(input, withStoredListener(options, onStored)), wait, options);
    },
    resultOf: (id, options = {}) => register(pool.resultOf(id, options), createWait(id, options, true), options),
  };
};

/** Records the promise that a task has returned, and returns whether the task only awaits a job. */
export const noteTaskResult = (task: AnyActorRef, result: object, taskSignal: AbortSignal): boolean => {
  const wait = jobWaits.get(result);
  const isOnlyWaiting = wait !== undefined && (wait.signal ?? taskSignal) === taskSignal;
  if (isOnlyWaiting) jobWaits.set(task, wait);
  else jobWaits.delete(task);
  return isOnlyWaiting;
};

/** Returns the job that a task awaits, once that job is known to be stored. */
export const findAwaitedJob = (task: AnyActorRef): AwaitedJob | undefined => {
  const wait = jobWaits.get(task);
  return wait?.isStored === true ? wait.job : undefined;
};

/** With less time left, a wait could time out before its pool has started, although the result is already there. */
const poolStartMs = 5_000;

/** Continues a wait that the actor's previous process has saved. */
export const continueJobWait = (
  pool: Pool<never, unknown>,
  { id, untilMs }: AwaitedJob,
  signal: AbortSignal,
  clock: Clock,
): Promise<unknown> => {
  if (untilMs === undefined) return pool.resultOf(id, { signal });
  const waitUntilTimeout = () => pool.resultOf(id, { signal, withinMs: Math.max(0, untilMs - clock.now()) });
  if (untilMs - clock.now() > poolStartMs) return waitUntilTimeout();
  return pool
    .statusOf(id)
    .then(({ state }) =>
      state === 'waiting' || state === 'running' ? waitUntilTimeout() : pool.resultOf(id, { signal }),
    );
};
