/**
 * Two parts measure how the change feed reads many stored actors. `pass` lists a million actors with a heap of 256 MB.
 * `catchUp` restarts an application with 200,000 unchanged actors, and compares the time until its consumer is current
 * with that of its first `keys` query. The consumer only counts the changes, and keeps its cursor in a file.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { monitorEventLoopDelay } from 'node:perf_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { keyed } from '../../runtime/durable/keyed/keyed.ts';
import type { ActorSystem } from '../../runtime/system/actorSystem.ts';
import { BenchError, checkThreshold, type Figure, median, type PartResult } from '../report.ts';
import type { FilledStore, Plan, TrialResults } from './plan.ts';
import { storeCarts } from './storedCarts.ts';
import { cart, startSystem } from './systems/isochron.ts';
import { startNats, withDirectory } from './testbed.ts';
import { runTrials, type Trial } from './trials.ts';

const storages = ['SQLite', 'NATS'] as const;
const heapMb = 256;
const blockName = 'longest block in a pass';
const blockMaxMs = 100;
const speedUpName = 'first query / catching up';
const speedUpMin = 50;

/** Reads the changes up to the first current batch. */
export const catchUp = async (system: ActorSystem, after: string | undefined) => {
  let count = 0;
  for await (const { changes, isCurrent, next } of system.changes(cart, { after })) {
    count += changes.length;
    if (isCurrent) return { count, next };
  }
  throw new BenchError('the change feed ended before it was current');
};

export const passTrial = async ({ location, count, cursorFile }: FilledStore): Promise<TrialResults> => {
  const system = await startSystem(location, [keyed(cart)]);
  const loopDelay = monitorEventLoopDelay({ resolution: 1 });
  loopDelay.enable();
  // The monitor notices a block only between two of its own timers.
  await sleep(10);
  const startMs = performance.now();
  const { count: listedCount, next } = await catchUp(system, undefined);
  const passMs = performance.now() - startMs;
  await sleep(10);
  loopDelay.disable();
  if (listedCount !== count) throw new BenchError(`the pass listed ${listedCount} of ${count} actors`);
  writeFileSync(cursorFile, next);
  await system.stop();
  return {
    [`a pass over ${count} actors`]: [passMs / 1_000, 's'],
    [blockName]: [loopDelay.max / 1e6, 'ms'],
    'peak RSS in a pass': [process.resourceUsage().maxRSS / 1_000, 'MB'],
  };
};

export const catchUpTrial = async ({ location, count, cursorFile }: FilledStore): Promise<TrialResults> => {
  const launchedMs = performance.now();
  const system = await startSystem(location, [keyed(cart)]);
  const startedMs = performance.now();
  const { count: changeCount } = await catchUp(system, readFileSync(cursorFile, 'utf8'));
  const currentMs = performance.now();
  const { total } = await system.keys(cart, { state: 'shopping' });
  const queryMs = performance.now() - currentMs;
  if (changeCount > 0) throw new BenchError(`${changeCount} unchanged actors were delivered again`);
  if (total !== count) throw new BenchError(`the query found ${total} of ${count} actors`);
  await system.stop();
  return {
    'the start': [startedMs - launchedMs, 'ms'],
    'catching up': [currentMs - startedMs, 'ms'],
    'the first query': [queryMs, 'ms'],
    [speedUpName]: [queryMs / (currentMs - startedMs), '×'],
  };
};

/** Fills each kind of store in turn, and returns the figures of all. */
const measureStores = async (
  count: number,
  { logProgress }: Plan,
  measure: (trial: Pick<Trial, 'system' | 'filledStore'>) => Promise<Record<string, Figure>>,
): Promise<Record<string, Figure>> => {
  const figures: Record<string, Figure> = {};
  for (const system of storages)
    await withDirectory(async (directory) => {
      const server = system === 'NATS' ? await startNats(directory, { fsync: false }) : undefined;
      const location = server ? { name: 'shop', nats: { servers: server.url } } : { store: join(directory, 'shop.db') };
      try {
        await storeCarts(location, count);
        logProgress(`${count} actors are stored on ${system}`);
        const filledStore = { location, count, cursorFile: join(directory, 'cursor') };
        Object.assign(figures, await measure({ system, filledStore }));
      } finally {
        await server?.stop();
      }
    });
  return figures;
};

/** A trial fails if its heap is exhausted. */
export const benchmarkPass = async (plan: Plan): Promise<PartResult> => {
  const figures = await measureStores(plan.size.keyCounts[1], plan, (trial) =>
    runTrials([{ ...trial, part: 'pass', heapMb }], 1, plan),
  );
  const names = storages.map((storage) => `${storage}: ${blockName}`);
  const bars = names.map((name) => checkThreshold(name, figures[name]?.max ?? Number.NaN, 'ms', '<=', blockMaxMs));
  return { figures, bars };
};

export const benchmarkCatchUp = async (plan: Plan): Promise<PartResult> => {
  const figures = await measureStores(2 * plan.size.listedKeys, plan, async (trial) => {
    await runTrials([{ ...trial, part: 'pass' }], 1, plan);
    return runTrials([{ ...trial, part: 'catchUp' }], plan.size.rounds, plan);
  });
  const names = storages.map((storage) => `${storage}: ${speedUpName}`);
  const bars = names.map((name) => checkThreshold(name, median(figures[name]?.samples ?? []), '×', '>=', speedUpMin));
  return { figures, bars };
};
