/**
 * Recognises a task that only awaits a durable job, because it returns the very promise of `pool.run` or
 * `pool.resultOf`. Such a task has no code left to run, so another process can continue its wait without repeating it.
 * `fromJob` replaces this form, which programs written for 0.9 rely on.
 */
import { serialize } from 'node:v8';
import type { AnyActorRef } from 'xstate';
import type { Clock } from '../../../timing/clock.ts';
import { type Pool, type RunOptions, withInternalOptions } from '../definition/job.ts';
import { decodeValue, encodeWithSizeEstimate, isStorable } from '../state/values.ts';
import type { AwaitedJob } from './persistedState.ts';
import { findRecord, type JobWait, recordOf } from './taskRecord.ts';

/** The input must fit into the actor's state. */
const submissionBytesMax = 100_000;
/** A drain gives a submission this much time. It takes longer if no process has workers, because they store the jobs. */
const submissionWaitMs = 1_000;

const copySubmission = (input: unknown): AwaitedJob['submission'] => {
  if (!isStorable(input)) return undefined;
  const { bytesMax, value } = encodeWithSizeEstimate(input, 'input');
  // V8's format has about the size of CBOR, whose package would slow the start of every isolated actor.
  const fits = bytesMax <= submissionBytesMax || serialize(value).length <= submissionBytesMax;
  return fits ? { input: decodeValue(value) } : undefined;
};

/** The waits by their promise. */
const jobWaits = new WeakMap<object, JobWait>();

/** Returns a pool whose promises `noteTaskResult` recognises. */
export const withJobWaits = <Input, Output>(pool: Pool<Input, Output>, clock: Clock): Pool<Input, Output> => {
  const createWait = (id: string, { signal, withinMs = Number.NaN }: RunOptions, isStored: boolean): JobWait => {
    const timeout = Number.isFinite(withinMs) && { untilMs: clock.now() + withinMs };
    const job = { pool: pool.id.slice(pool.id.indexOf('/') + 1), id, ...timeout };
    return { job, signal, isStored, startedAtMs: clock.elapsed() };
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
      const wait = { ...createWait(options.id, options, false), submission: copySubmission(input) };
      const onStored = (): void => {
        wait.isStored = true;
        wait.submission = undefined;
      };
      return register(pool.run(input, withInternalOptions(options, { onStored })), wait, options);
    },
    resultOf: (id, options = {}) => register(pool.resultOf(id, options), createWait(id, options, true), options),
  };
};

/** Records the promise that a task has returned, and returns whether the task only awaits a job. */
export const noteTaskResult = (task: AnyActorRef, result: object, taskSignal: AbortSignal): boolean => {
  const wait = jobWaits.get(result);
  const isOnlyWaiting = wait !== undefined && (wait.signal ?? taskSignal) === taskSignal;
  recordOf(task).jobWait = isOnlyWaiting ? wait : undefined;
  return isOnlyWaiting;
};

/** Returns the job that a task awaits, if another process could continue the wait. */
export const findAwaitedJob = (task: AnyActorRef): AwaitedJob | undefined => {
  const wait = findRecord(task)?.jobWait;
  if (wait?.isStored) return wait.job;
  return wait?.submission && { ...wait.job, submission: wait.submission };
};

/** Checks whether a drain may leave a task's wait to the next process now. */
export const isWaitTransferable = (task: AnyActorRef, clock: Clock): boolean => {
  const wait = findRecord(task)?.jobWait;
  if (wait?.submission === undefined) return wait?.isStored === true;
  return clock.elapsed() >= wait.startedAtMs + submissionWaitMs;
};

/** With less time left, a wait could time out before its pool has started, although the result is already there. */
const poolStartMs = 5_000;

/** Continues a wait that the actor's previous process has saved. */
export const continueJobWait = (
  pool: Pool<unknown, unknown>,
  { id, submission, untilMs }: AwaitedJob,
  signal: AbortSignal,
  clock: Clock,
): Promise<unknown> => {
  if (submission !== undefined) {
    const timeout = untilMs !== undefined && { withinMs: Math.max(poolStartMs, untilMs - clock.now()) };
    return pool.run(submission.input, { id, signal, ...timeout });
  }
  if (untilMs === undefined) return pool.resultOf(id, { signal });
  const waitUntilTimeout = () => pool.resultOf(id, { signal, withinMs: Math.max(0, untilMs - clock.now()) });
  if (untilMs - clock.now() > poolStartMs) return waitUntilTimeout();
  return pool
    .statusOf(id)
    .then(({ state }) =>
      state === 'waiting' || state === 'running' ? waitUntilTimeout() : pool.resultOf(id, { signal }),
    );
};
