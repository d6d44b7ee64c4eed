/**
 * The `overload` part measures the peak throughput over warm keys, and then offers ten times that load in an open
 * loop, in which callers do not wait for replies. Goodput counts the events that are acknowledged during the overload.
 * The `capacity` part does the same with a short queue instead of the default limit.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { BenchError, checkThreshold, type PartResult, quantile } from '../report.ts';
import { callerConcurrency, KeyRange, measureSteadyState, runClosedLoop } from './load.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { cart, createCartClient, openShop, type Storage } from './systems/isochron.ts';
import { retry } from './testbed.ts';
import { runOnStorages } from './trials.ts';
import { warmKeyCount } from './workloads.ts';

const overloadFactor = 10;
const goodputRatioMin = 0.8;
/**
 * Simulated CPU time per event. It lowers the peak throughput, so that the load generator can offer ten times that rate
 * without becoming the bottleneck.
 */
const workMs = 0.5;
/** A queue capacity of about one second of work, as docs/keyed.md recommends for a service. */
export const serviceQueueCapacity = 2_000;
/**
 * The minimum offered load, as a multiple of the peak. The generator shares its event loop with the runtime, so it
 * misses this threshold if that loop stalls.
 */
const offeredLoadFactorMin = 0.9 * overloadFactor;
/** Only every nth latency is recorded, so that the samples do not inflate the memory figure. */
const latencySampleInterval = 17;

/** Calls `send` at a fixed rate, and returns the number of calls. */
const runOpenLoop = async (send: (i: number) => void, perSecond: number, durationMs: number): Promise<number> => {
  const perMs = perSecond / 1_000;
  const startMs = performance.now();
  let sentCount = 0;
  for (let elapsedMs = 0; elapsedMs < durationMs; elapsedMs = performance.now() - startMs) {
    while (sentCount < elapsedMs * perMs) send(sentCount++);
    await sleep(1);
  }
  return sentCount;
};

export const overloadTrial = async (
  directory: string,
  storage: Storage,
  size: WorkloadSize,
  capacity?: number,
): Promise<TrialResults> => {
  const { system, usage } = await openShop(directory, storage, capacity);
  const range = new KeyRange(createCartClient(system), 'cart', warmKeyCount);
  // Unlike `send`, a request distinguishes a rejected event from one whose outcome is unknown.
  const request = async (i: number) => {
    const { outcome } = await system.actor(cart, range.keyAt(i)).request({ type: 'add', workMs });
    if (outcome === 'handled' || outcome === 'unknown') range.record(i, outcome);
    return outcome === 'handled' || outcome === 'unknown' ? outcome : 'rejected';
  };
  const requestOrFail = async (i: number): Promise<void> => {
    if ((await request(i)) !== 'handled') throw new BenchError('an event failed while the peak was being measured');
  };
  await runClosedLoop(requestOrFail, { callers: callerConcurrency, count: warmKeyCount });
  const { perSecond: peakRate } = await measureSteadyState(requestOrFail, callerConcurrency, size);

  const counts = { handled: 0, rejected: 0, unknown: 0 };
  const latencies = { handled: [] as number[], rejected: [] as number[], unknown: [] as number[] };
  const send = async (i: number): Promise<void> => {
    const sentMs = performance.now();
    const outcome = await request(i);
    counts[outcome]++;
    if (i % latencySampleInterval === 0) latencies[outcome].push(performance.now() - sentMs);
  };
  const startMs = performance.now();
  const offeredCount = await runOpenLoop(send, overloadFactor * peakRate, size.overloadMs);
  const endMs = performance.now();
  const seconds = (endMs - startMs) / 1_000;
  const goodput = counts.handled / seconds;
  const hostRssMb = storage === 'NATS' ? (await usage())[0]?.rssMb : undefined;
  const countSettled = (): number => counts.handled + counts.rejected + counts.unknown;
  // A full queue takes longer to drain than the timeout of `retry`, so the timeout restarts whenever a request settles.
  for (let previousCount = countSettled(); previousCount < offeredCount; previousCount = countSettled())
    await retry('more requests to settle', () => countSettled() > previousCount);
  const drainMs = performance.now() - endMs;
  await range.check();

  const p99s = Object.entries(latencies)
    .filter(([, samples]) => samples.length > 0)
    .map(([outcome, samples]) => [`time until ${outcome} p99`, [quantile(samples, 0.99), 'ms']]);
  return {
    peak: [peakRate, '/s'],
    'offered load / peak': [offeredCount / seconds / peakRate, '×'],
    'goodput / peak': [goodput / peakRate, '×'],
    'rejected events': [(100 * counts.rejected) / offeredCount, '%'],
    'unknown outcomes': [(100 * counts.unknown) / offeredCount, '%'],
    ...Object.fromEntries(p99s),
    'time to drain': [drainMs, 'ms'],
    'peak RSS of the caller': [(process.resourceUsage().maxRSS * 1_024) / 1e6, 'MB'],
    ...(hostRssMb !== undefined && { 'RSS of the host under overload': [hostRssMb, 'MB'] }),
  };
};

export const benchmarkOverload = async (name: 'overload' | 'capacity', plan: Plan): Promise<PartResult> => {
  const { storages, ...part } = await runOnStorages(name, plan);
  const checkMinimum = (label: string, limit: number) =>
    checkThreshold(label, part.figures[label]!.median, '×', '>=', limit);
  const bars = storages.flatMap((storage) => [
    checkMinimum(`${storage}: offered load / peak`, offeredLoadFactorMin),
    checkMinimum(`${storage}: goodput / peak`, goodputRatioMin),
  ]);
  return { ...part, bars };
};
