/**
 * The `lanes` part counts how many jobs of a noisy lane start between a quiet lane's call and the start of its job.
 * The `backlog` part measures the heap of a process with a million waiting jobs, ten in each lane.
 */
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { defineJob } from '../../runtime/jobs/defineJob.ts';
import { jobs } from '../../runtime/jobs/jobs.ts';
import { deferred } from '../../timing/promises.ts';
import { BenchError, checkThreshold, median, type PartResult } from '../report.ts';
import { callerConcurrency, runClosedLoop } from './load.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { prepareStorage, type Storage, startSystem } from './systems/isochron.ts';
import { retry, whyFsyncUnavailable } from './testbed.ts';
import { runOnStorages, runTrials, type Trial } from './trials.ts';

const poolOptions = { isolation: 'inline', keepMs: 86_400_000 } as const;
const workers = 8;
const jobMs = 5;
const quietJobCount = 20;
const noisyStartsMax = 40;
const jobsPerLane = 10;
const heapMb = 256;

export const lanesTrial = async (directory: string, storage: Storage, size: WorkloadSize): Promise<TrialResults> => {
  const count = size.keyCounts[0] / 2;
  let noisyStarts = 0;
  const run = async (isNoisy: boolean): Promise<number> => {
    if (!isNoisy) return noisyStarts;
    noisyStarts++;
    return sleep(jobMs, 0);
  };
  const job = defineJob({ name: 'hook', run });
  const location = await prepareStorage(directory, storage);
  const pool = (await startSystem(location, [jobs(job, { ...poolOptions, workers })])).pool(job);
  const noisy = pool.lane('noisy');
  const countOvertakers = async (): Promise<number> => {
    const startsBefore = noisyStarts;
    return (await pool.lane(randomUUID()).run(false, { id: 'first' })) - startsBefore;
  };

  let isAdding = true;
  const addNoisyJobs = Promise.all(Array.from({ length: count }, (_, i) => noisy.submit(true, { id: `job-${i}` })));
  const added = addNoisyJobs.finally(() => (isAdding = false));
  const whileAdding: number[] = [];
  do whileAdding.push(await countOvertakers());
  while (await sleep(100).then(() => isAdding));
  await added;

  // The jobs that have run meanwhile are replaced, so that the backlog has its full size.
  await noisy.pause();
  const refill = (i: number) => noisy.submit(true, { id: `refill-${i}` });
  await runClosedLoop(refill, { callers: callerConcurrency, count: noisyStarts });
  await noisy.resume();
  const behindBacklog: number[] = [];
  while (behindBacklog.length < quietJobCount) behindBacklog.push(await countOvertakers());
  return {
    'median while adding': [median(whileAdding), 'starts'],
    'maximum while adding': [Math.max(...whileAdding), 'starts'],
    'median behind the backlog': [median(behindBacklog), 'starts'],
    'maximum behind the backlog': [Math.max(...behindBacklog), 'starts'],
  };
};

export const benchmarkLanes = async (plan: Plan): Promise<PartResult> => {
  const { storages: _, ...result } = await runOnStorages('lanes', plan);
  const bars = Object.entries(result.figures)
    .filter(([name]) => name.includes('maximum'))
    .map(([name, { max }]) => checkThreshold(name, max, 'starts', '<=', noisyStartsMax));
  return { ...result, bars };
};

const measureHeapMb = (): number => {
  globalThis.gc?.();
  return process.memoryUsage().heapUsed / 2 ** 20;
};

export const backlogTrial = async (directory: string, storage: Storage, size: WorkloadSize): Promise<TrialResults> => {
  const count = size.keyCounts[1];
  const job = defineJob({ name: 'hook', run: () => deferred<void>().promise });
  const location = await prepareStorage(directory, storage);
  const start = () => startSystem(location, [jobs(job, { ...poolOptions, workers: 1, shutdown: 500 })]);
  const fill = async (): Promise<number> => {
    const system = await start();
    const pool = system.pool(job);
    const submit = (i: number) => pool.lane(`tenant-${i % (count / jobsPerLane)}`).submit(0, { id: randomUUID() });
    await runClosedLoop(submit, { callers: callerConcurrency, count });
    await sleep(size.checkpointWaitMs);
    const filledMb = measureHeapMb();
    await system.stop();
    return filledMb;
  };
  const filledMb = await fill();

  const startMs = performance.now();
  const pool = (await start()).pool(job);
  await retry('the backlog to be read', () => pool.status().running === 1 && pool.status().waiting >= count - 1);
  const restartMs = performance.now() - startMs;
  if (pool.status().waiting !== count - 1) throw new BenchError(`${pool.status().waiting} jobs are waiting`);
  return {
    'heap after the submissions': [filledMb, 'MB'],
    'heap after a restart': [measureHeapMb(), 'MB'],
    'restart until the backlog is read': [restartMs / 1_000, 's'],
  };
};

/** The trial on SQLite fails if its heap is exhausted. */
export const benchmarkBacklog = async (plan: Plan): Promise<PartResult> => {
  const skipReason = whyFsyncUnavailable();
  const trials: Trial[] = [{ part: 'backlog', system: 'SQLite', heapMb }];
  if (skipReason === undefined) trials.push({ part: 'backlog', system: 'NATS' });
  const figures = await runTrials(trials, 1, plan);
  return { figures, bars: [], notMeasured: skipReason === undefined ? {} : { 'backlog on NATS': skipReason } };
};
