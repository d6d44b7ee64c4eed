/**
 * The `followed` part measures what the change feed costs the events of 1,000 active actors. One process runs three
 * stores in short alternating windows, and compares each window with the adjacent one of the store that has no feed.
 *
 * The *followed* store has had a consumer, so a SQLite file lists its changes. The *consumed* store also has a running
 * consumer in the same process, which must be current at the end of each window.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { keyed } from '../../runtime/durable/keyed/keyed.ts';
import { checkThreshold, median, type PartResult } from '../report.ts';
import { catchUp } from './feed.ts';
import { KeyRange, runClosedLoop } from './load.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { cart, createCartClient, prepareStorage, type Storage, startSystem } from './systems/isochron.ts';
import { runOnStorages } from './trials.ts';

const keyCount = 1_000;
const windowsPerRound = 4;
const loads = [
  { callers: 64, ratioMin: 0.95 },
  { callers: 1, ratioMin: 0.9 },
];
const comparedModes = ['followed', 'consumed'] as const;
const modes = ['unfollowed', ...comparedModes] as const;
type Mode = (typeof modes)[number];

const ratioName = (mode: Mode, callers: number): string => `${mode} / unfollowed rate, ${callers} in flight`;

const openStore = async (directory: string, storage: Storage, mode: Mode) => {
  mkdirSync(directory);
  const system = await startSystem(await prepareStorage(directory, storage), [keyed(cart)]);
  const range = new KeyRange(createCartClient(system), 'cart', keyCount);
  await runClosedLoop(range.add, { callers: 64, count: keyCount });
  let cursor = mode === 'unfollowed' ? undefined : (await catchUp(system, undefined)).next;
  const consumeUntil = async (signal: AbortSignal): Promise<void> => {
    for await (const { next } of system.changes(cart, { after: cursor, signal })) cursor = next;
    cursor = (await catchUp(system, cursor)).next;
  };
  let sentCount = 0;
  const measureRate = async (callers: number, durationMs: number): Promise<number> => {
    const windowEnd = new AbortController();
    const startMs = performance.now();
    const [{ count }] = await Promise.all([
      runClosedLoop(() => range.add(sentCount++), { callers, durationMs }).finally(() => windowEnd.abort()),
      mode === 'consumed' && consumeUntil(windowEnd.signal),
    ]);
    return (1_000 * count) / (performance.now() - startMs);
  };
  return { mode, range, measureRate };
};

export const followedTrial = async (directory: string, storage: Storage, size: WorkloadSize): Promise<TrialResults> => {
  const stores = await Promise.all(modes.map((mode) => openStore(join(directory, mode), storage, mode)));
  const results: Record<string, TrialResults[string]> = {};
  for (const { callers } of loads) {
    const rates: Record<Mode, number[]> = { unfollowed: [], followed: [], consumed: [] };
    for (const { measureRate } of stores) await measureRate(callers, size.warmUpMs);
    for (let window = 0; window < windowsPerRound * size.rounds; window++) {
      // The order rotates, so that no store always follows the same other one.
      stores.push(...stores.splice(0, 1));
      for (const { mode, measureRate } of stores) rates[mode].push(await measureRate(callers, size.measureMs / 3));
    }
    results[`unfollowed rate, ${callers} in flight`] = [median(rates.unfollowed), '/s'];
    for (const mode of comparedModes) {
      const ratios = rates[mode].map((rate, window) => rate / (rates.unfollowed[window] ?? Number.NaN));
      results[ratioName(mode, callers)] = [median(ratios), '×'];
    }
  }
  for (const { range } of stores) await range.check();
  return results;
};

export const benchmarkFollowedRate = async (plan: Plan): Promise<PartResult> => {
  const { storages, ...result } = await runOnStorages('followed', plan);
  const bars = storages.flatMap((storage) =>
    loads.map(({ callers, ratioMin }) => {
      const name = `${storage}: ${ratioName('followed', callers)}`;
      return checkThreshold(name, result.figures[name]?.median ?? Number.NaN, '×', '>=', ratioMin);
    }),
  );
  return { ...result, bars };
};
