/** The workloads of the `rivals` part. Each one reads back what it wrote. */
import { setTimeout as sleep } from 'node:timers/promises';
import { BenchError, quantile } from '../report.ts';
import type { CartClient } from './cart.ts';
import { callerConcurrency, KeyRange, type LoadResult, measureSteadyState, runClosedLoop } from './load.ts';
import type { TrialResults, WorkloadSize } from './plan.ts';
import { measureUntilQuiet } from './quiet.ts';
import { retry } from './testbed.ts';

export const warmKeyCount = 1_000;
const newKeysMax = 10_000;
export const jobConcurrency = 64;
/** Finished jobs expire during the measurement, so that their deletion is counted. */
export const jobRetentionMs = 8_000;
const timerSpreadMs = 1_000;
/** The time between setting the last timer and the first due time. It is long enough for passivation. */
const timerLeadMs = 2_000;

const measureExistingKeys = async (
  carts: CartClient,
  prefix: string,
  keys: number,
  callers: number,
  size: WorkloadSize,
): Promise<LoadResult> => {
  const range = new KeyRange(carts, prefix, keys);
  await runClosedLoop(range.add, { callers, count: keys });
  const speed = await measureSteadyState(range.add, callers, size);
  await range.check();
  return speed;
};

/** Measures concurrent events to many active actors, and to a single one. */
export const measureThroughput = async (carts: CartClient, size: WorkloadSize, suffix = ''): Promise<TrialResults> => {
  const warmResult = await measureExistingKeys(carts, `warm${suffix}`, warmKeyCount, callerConcurrency, size);
  const hotResult = await measureExistingKeys(carts, `hot${suffix}`, 1, callerConcurrency, size);
  return { [`warm keys${suffix}`]: [warmResult.perSecond, '/s'], [`hot key${suffix}`]: [hotResult.perSecond, '/s'] };
};

/** The workloads that every actor system runs. */
export const measureEvents = async (carts: CartClient, size: WorkloadSize): Promise<TrialResults> => {
  const sequential = await measureExistingKeys(carts, 'sequential', 1, 1, size);
  const concurrent = await measureThroughput(carts, size);
  const range = new KeyRange(carts, 'new', newKeysMax);
  const limits = { callers: callerConcurrency, durationMs: size.measureMs, count: newKeysMax };
  const newKeysResult = await measureUntilQuiet(() => runClosedLoop(range.add, limits), size.checkpointWaitMs);
  await range.check(newKeysResult.count);
  return {
    'sequential p50': [sequential.medianMs, 'ms'],
    ...concurrent,
    'new keys': [newKeysResult.acknowledgedPerSecond, '/s'],
    'new keys until quiet': [newKeysResult.perSecond, '/s'],
  };
};

/** Returns the 99th percentile of the lateness of timers that are all due within one second. */
export const measureTimerLateness = async (carts: CartClient, { timers: count }: WorkloadSize): Promise<number> => {
  const range = new KeyRange(carts, 'timer', count);
  // Use the rate at which the actors are created to estimate how long setting their timers will take.
  const { perSecond } = await runClosedLoop(range.add, { callers: callerConcurrency, count });
  const firstDueMs = Math.round(Date.now() + (2 * 1_000 * count) / perSecond + 2 * timerLeadMs);
  const scheduleReminder = (i: number) =>
    carts.send(range.keyAt(i), { type: 'remind', atMs: firstDueMs + Math.floor((i * timerSpreadMs) / count) });
  await runClosedLoop(scheduleReminder, { callers: callerConcurrency, count });
  if (Date.now() > firstDueMs - timerLeadMs)
    throw new BenchError('setting the timers took too long; run the benchmark on an idle machine');
  await sleep(firstDueMs + timerSpreadMs - Date.now());
  const lateness: number[] = [];
  // Read the results one at a time, latest timer first, so that the reads do not delay timers that have yet to fire.
  for (let i = count - 1; i >= 0; i--) {
    const hasFired = async (): Promise<boolean> => {
      const lateMs = (await carts.read(range.keyAt(i)))?.lateMs;
      if (typeof lateMs === 'number') lateness.push(lateMs);
      return typeof lateMs === 'number';
    };
    await retry(`the timer of ${range.keyAt(i)}`, hasFired, 250);
  }
  // The result is at least 1 ms, because the clock counts whole milliseconds and a ratio would otherwise divide by
  // zero.
  return Math.max(1, quantile(lateness, 0.99));
};

/**
 * Measures the time from SIGKILL until the next acknowledgement.
 * @param restart kills the process that runs the application code, and starts it again without waiting for it
 */
export const measureRecovery = async (carts: CartClient, restart: () => Promise<void>): Promise<TrialResults> => {
  const range = new KeyRange(carts, 'recovery', 32);
  await runClosedLoop(range.add, { callers: callerConcurrency, count: 32 });
  const killedAtMs = performance.now();
  await restart();
  await retry('an acknowledgement after the restart', () => range.add(0));
  const recoveryMs = performance.now() - killedAtMs;
  await range.check();
  return { recovery: [recoveryMs, 'ms'] };
};

/** Starts a durable job queue whose jobs call `work`. The result submits one job and waits for its output. */
export type OpenQueue = (work: (input: number) => number) => Promise<(id: string, input: number) => Promise<unknown>>;

/** Measures durable jobs that do nothing but return their input. */
export const measureDurableJobs = async (open: OpenQueue, size: WorkloadSize): Promise<TrialResults> => {
  let submittedCount = 0;
  let executedCount = 0;
  const run = await open((input) => {
    executedCount++;
    return input;
  });
  const runNext = async (): Promise<void> => {
    const input = ++submittedCount;
    const output = await run(`job-${input}`, input);
    if (output !== input) throw new BenchError(`job ${input} returned ${output} instead of its input`);
  };
  await runClosedLoop(runNext, { callers: jobConcurrency, durationMs: size.warmUpMs });
  const { perSecond, acknowledgedPerSecond } = await measureUntilQuiet(
    () => runClosedLoop(runNext, { callers: jobConcurrency, durationMs: size.measureMs }),
    size.checkpointWaitMs,
  );
  if (executedCount !== submittedCount)
    throw new BenchError(`${submittedCount} jobs were submitted, but ${executedCount} were executed`);
  return { jobs: [acknowledgedPerSecond, '/s'], 'jobs until quiet': [perSecond, '/s'] };
};
