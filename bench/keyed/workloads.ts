/** The workloads of the `rivals` part. Each one reads back what it wrote. */
import { setTimeout as sleep } from 'node:timers/promises';
import { BenchError, quantile } from '../report.ts';
import type { Carts } from './cart.ts';
import { callers, drive, KeyRange, type Speed, steady } from './load.ts';
import type { Results, Size } from './plan.ts';
import { retry } from './testbed.ts';

export const warmKeys = 1_000;
const newKeysMax = 10_000;
export const jobsAtOnce = 64;
const timerSpreadMs = 1_000;
/** The time between setting the last timer and the first due time. It is long enough for passivation. */
const timerLeadMs = 2_000;

const measureExistingKeys = async (
  carts: Carts,
  prefix: string,
  keys: number,
  callers: number,
  size: Size,
): Promise<Speed> => {
  const range = new KeyRange(carts, prefix, keys);
  await drive(range.add, { callers, count: keys });
  const speed = await steady(range.add, callers, size);
  await range.check();
  return speed;
};

/** Measures concurrent events to many active actors, and to a single one. */
export const throughput = async (carts: Carts, size: Size, suffix = ''): Promise<Results> => {
  const warm = await measureExistingKeys(carts, `warm${suffix}`, warmKeys, callers, size);
  const hot = await measureExistingKeys(carts, `hot${suffix}`, 1, callers, size);
  return { [`warm keys${suffix}`]: [warm.perSecond, '/s'], [`hot key${suffix}`]: [hot.perSecond, '/s'] };
};

/** The workloads that every actor system runs. */
export const events = async (carts: Carts, size: Size): Promise<Results> => {
  const sequential = await measureExistingKeys(carts, 'sequential', 1, 1, size);
  const concurrent = await throughput(carts, size);
  const range = new KeyRange(carts, 'new', newKeysMax);
  const created = await drive(range.add, { callers, forMs: size.measureMs, count: newKeysMax });
  await range.check(created.count);
  return { 'sequential p50': [sequential.medianMs, 'ms'], ...concurrent, 'new keys': [created.perSecond, '/s'] };
};

/** Returns the 99th percentile of the lateness of timers that are all due within one second. */
export const timerLateness = async (carts: Carts, { timers: count }: Size): Promise<number> => {
  const range = new KeyRange(carts, 'timer', count);
  // Creating the actors shows how long it will take to set their timers.
  const { perSecond } = await drive(range.add, { callers, count });
  const firstDueMs = Math.round(Date.now() + (2 * 1_000 * count) / perSecond + 2 * timerLeadMs);
  const remind = (i: number) =>
    carts.send(range.keyOf(i), { type: 'remind', atMs: firstDueMs + Math.floor((i * timerSpreadMs) / count) });
  await drive(remind, { callers, count });
  if (Date.now() > firstDueMs - timerLeadMs)
    throw new BenchError('setting the timers took too long; run the benchmark on an idle machine');
  await sleep(firstDueMs + timerSpreadMs - Date.now());
  const lateness: number[] = [];
  // One slow reader starts with the last timer, so that reading does not compete with timers that are still to fire.
  for (let i = count - 1; i >= 0; i--) {
    const hasFired = async (): Promise<boolean> => {
      const lateMs = (await carts.read(range.keyOf(i)))?.lateMs;
      if (typeof lateMs === 'number') lateness.push(lateMs);
      return typeof lateMs === 'number';
    };
    await retry(`the timer of ${range.keyOf(i)}`, hasFired, 250);
  }
  // The clock counts whole milliseconds, and the result is used as a divisor.
  return Math.max(1, quantile(lateness, 0.99));
};

/**
 * Measures the time from SIGKILL until the next acknowledgement.
 * @param restart kills the process that runs the application code, and starts it again without waiting for it
 */
export const recovery = async (carts: Carts, restart: () => Promise<void>): Promise<Results> => {
  const range = new KeyRange(carts, 'recovery', 32);
  await drive(range.add, { callers, count: 32 });
  const killedMs = performance.now();
  await restart();
  await retry('an acknowledgement after the restart', () => range.add(0));
  const tookMs = performance.now() - killedMs;
  await range.check();
  return { recovery: [tookMs, 'ms'] };
};

/** Starts a durable job queue whose jobs call `work`. The result submits one job and waits for its output. */
export type OpenQueue = (work: (input: number) => number) => Promise<(id: string, input: number) => Promise<unknown>>;

/** Measures durable jobs that do nothing but return their input. */
export const durableJobs = async (open: OpenQueue, size: Size): Promise<Results> => {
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
  const { perSecond } = await steady(runNext, jobsAtOnce, size);
  if (executedCount !== submittedCount)
    throw new BenchError(`${submittedCount} jobs were submitted, but ${executedCount} were executed`);
  return { jobs: [perSecond, '/s'] };
};
