/** The errors that control a retry keep their effect and their class when they leave a real thread or process. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { createSystem, jobs, NonRetryableError, RetryAfterError } from '../../../index.ts';
import { recordingLog } from '../../support/runtime/runtime.ts';

const { steering } = await import(new URL('../../support/runtime/steeringJobs.mjs', import.meta.url).href);

test.each(['inline', 'thread', 'process'] as const)('a job controls its retries: %s', async (isolation) => {
  // The test would time out if a retry waited for this backoff.
  const backoff = { minMs: 3_600_000, maxMs: 3_600_000 };
  const children = [jobs(steering, { isolation, workers: 1, keepMs: 600_000, backoff })];
  const system = await createSystem({ children, store: ':memory:', log: recordingLog([]) });
  onTestFinished(async () => void (await system.stop()));
  const pool = system.pool(steering);
  for (const isDurable of [false, true]) {
    const run = (kind: string) => pool.run(kind, isDurable ? { id: kind } : {});
    const { retried } = pool.status();
    await expect(run('gone')).rejects.toBeInstanceOf(NonRetryableError);
    expect(pool.status().retried).toBe(retried);
    await expect(run('busy')).rejects.toBeInstanceOf(RetryAfterError);
    expect(pool.status().retried).toBe(retried + 2);
  }
});
