/**
 * The `heap` part imports a million new keys and then queries them by state, with a heap of 256 MB and with Node's default.
 * One process sends the events, runs the actors and holds the query index.
 */
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { keyed } from '../../runtime/durable/keyed/keyed.ts';
import { BenchError, checkThreshold, median, type PartResult } from '../report.ts';
import { callerConcurrency, KeyRange, runClosedLoop } from './load.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { cart, createCartClient, prepareStorage, type Storage, startSystem } from './systems/isochron.ts';
import { whyFsyncUnavailable } from './testbed.ts';
import { runTrials, type Trial } from './trials.ts';

const heapMb = 256;
const limitedSuffix = `, ${heapMb} MB`;
const rateName = 'keys imported and queried';
const rateRatioMin = 0.7;
const blockMaxMs = 100;

export const smallHeapTrial = async (directory: string, name: string, size: WorkloadSize): Promise<TrialResults> => {
  const count = size.keyCounts[1];
  const location = await prepareStorage(directory, name.replace(limitedSuffix, '') as Storage);
  const system = await startSystem(location, [keyed(cart)]);
  const range = new KeyRange(createCartClient(system), 'cart', count);
  const startMs = performance.now();
  await runClosedLoop(range.add, { callers: callerConcurrency, count });
  const state = String((await system.peek(cart, range.keyAt(0)))?.value);
  const loopDelay = monitorEventLoopDelay({ resolution: 1 });
  const queryStartMs = performance.now();
  loopDelay.enable();
  const { total } = await system.keys(cart, { state });
  loopDelay.disable();
  const endMs = performance.now();
  if (total !== count) throw new BenchError(`the query found ${total} of ${count} actors`);
  await range.check();
  return {
    [rateName]: [(1_000 * count) / (endMs - startMs), '/s'],
    'the first query': [(endMs - queryStartMs) / 1_000, 's'],
    'longest block in that query': [loopDelay.max / 1e6, 'ms'],
    'peak RSS': [process.resourceUsage().maxRSS / 1_000, 'MB'],
  };
};

export const benchmarkSmallHeap = async (plan: Plan): Promise<PartResult> => {
  const skipReason = whyFsyncUnavailable();
  const storages = skipReason === undefined ? ['SQLite', 'NATS'] : ['SQLite'];
  const trials = storages.flatMap((storage): Trial[] => [
    { part: 'heap', system: storage + limitedSuffix, heapMb },
    { part: 'heap', system: storage },
  ]);
  const figures = await runTrials(trials, plan.size.rounds, plan);
  const samplesOf = (system: string, name: string): readonly number[] => figures[`${system}: ${name}`]?.samples ?? [];
  const bars = storages.flatMap((storage) => {
    const limited = storage + limitedSuffix;
    const ratios = samplesOf(limited, rateName).map(
      (rate, round) => rate / (samplesOf(storage, rateName)[round] ?? Number.NaN),
    );
    const blockMs = median(samplesOf(limited, 'longest block in that query'));
    return [
      checkThreshold(`${limited}: rate / rate with the default heap`, median(ratios), '×', '>=', rateRatioMin),
      checkThreshold(`${limited}: longest block in the first query`, blockMs, 'ms', '<=', blockMaxMs),
    ];
  });
  return { figures, bars, notMeasured: skipReason === undefined ? {} : { 'heap on NATS': skipReason } };
};
