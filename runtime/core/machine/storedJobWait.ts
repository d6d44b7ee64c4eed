/**
 * Reads the stored job waits of releases 0.9 and 0.10. If a task had returned the very promise of `pool.run` or
 * `pool.resultOf`, their graceful stop stored its job as the task's `resumption` (`AwaitedJob` in persistedState.ts).
 * Such a task has no code left to run, so it only waits for that job.
 */
import type { Clock } from '../../../timing/clock.ts';
import type { Pool } from '../definition/job.ts';
import type { AwaitedJob } from './persistedState.ts';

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
