/**
 * Measures durable jobs for long enough to include checkpoints, expiry and compaction. The servers run under `strace`,
 * which counts their flushes, and can delay each one to imitate a slower disk.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { BenchError, checkThreshold, type PartResult, quantile } from '../report.ts';
import { callerConcurrency, KeyRange, runClosedLoop } from './load.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { countFlushes, flushDelayMs, tracedStart, whyStraceUnavailable } from './slowDisk.ts';
import { bullMqQueue, whyBullMqUnavailable } from './systems/bullmq.ts';
import { createCartClient, openJobQueue, startShop } from './systems/isochron.ts';
import { startNatsCluster, whyFsyncUnavailable } from './testbed.ts';
import { runTrials } from './trials.ts';
import { jobConcurrency, type OpenQueue } from './workloads.ts';

const retentionMs = 15_000;
const serverCounts: Readonly<Record<string, number>> = { 'one server': 1, 'three servers': 3 };

const whyUnavailable = (): string | undefined => whyFsyncUnavailable() ?? whyStraceUnavailable();

const startServers = async (directory: string, count: number, delayMs: number) => ({
  name: 'host',
  nats: { servers: await startNatsCluster(directory, count, tracedStart(delayMs)) },
});

/** Returns a function that runs a new job and checks its result. */
const openJobs = async (open: OpenQueue): Promise<() => Promise<void>> => {
  const run = await open((input) => input);
  let count = 0;
  return async () => {
    const input = ++count;
    if ((await run(`job-${input}`, input)) !== input) throw new BenchError(`job ${input} did not return its input`);
  };
};

export const sustainedTrial = async (directory: string, system: string, size: WorkloadSize): Promise<TrialResults> => {
  const serverCount = serverCounts[system];
  const runJob = await openJobs(
    serverCount === undefined
      ? bullMqQueue(directory, retentionMs, tracedStart(flushDelayMs))
      : openJobQueue(await startServers(directory, serverCount, flushDelayMs), retentionMs),
  );
  const limits = { callers: jobConcurrency, durationMs: size.sustainedMs / 2 };
  await runClosedLoop(runJob, limits);
  const earlierFlushes = countFlushes(directory);
  const { count, perSecond, latenciesMs } = await runClosedLoop(runJob, limits);
  return {
    'sustained jobs': [perSecond, '/s'],
    'p99 latency': [quantile(latenciesMs, 0.99), 'ms'],
    'flushes per sustained job': [(countFlushes(directory) - earlierFlushes) / count, 'flushes'],
  };
};

/** Counts the flushes of one server for each new key or job, until it has done all the work that follows. */
export const flushesTrial = async (directory: string, workload: string, size: WorkloadSize): Promise<TrialResults> => {
  const location = await startServers(directory, 1, 0);
  const count = size.scatteredEvents;
  const isJob = workload === 'job';
  const call = isJob
    ? await openJobs(openJobQueue(location, retentionMs))
    : new KeyRange(createCartClient(await startShop(location, { runsHere: true })), 'new', count).add;
  const earlierFlushes = countFlushes(directory);
  await runClosedLoop(call, { callers: isJob ? jobConcurrency : callerConcurrency, count });
  let flushes: number;
  do {
    flushes = countFlushes(directory);
    await sleep(2 * size.checkpointWaitMs);
  } while (countFlushes(directory) - flushes > count / 200);
  return { 'flushes until quiet': [(countFlushes(directory) - earlierFlushes) / count, 'flushes'] };
};

export const benchmarkSustainedJobs = async (plan: Plan): Promise<PartResult> => {
  const reason = whyUnavailable();
  if (reason !== undefined) return { figures: {}, bars: [], notMeasured: { 'sustained jobs': reason } };
  const rivalReason = whyBullMqUnavailable();
  const systems = [...Object.keys(serverCounts), ...(rivalReason === undefined ? ['BullMQ'] : [])];
  const trials = systems.map((system) => ({ part: 'sustained', system }) as const);
  const figures = await runTrials(trials, plan.size.rounds, plan);
  return {
    figures,
    bars: [],
    notMeasured: rivalReason === undefined ? {} : { 'sustained jobs of BullMQ': rivalReason },
  };
};

export const benchmarkFlushes = async (plan: Plan): Promise<PartResult> => {
  const reason = whyUnavailable();
  if (reason !== undefined) return { figures: {}, bars: [], notMeasured: { flushes: reason } };
  const limits = Object.entries({ 'new key': 0.5, job: 1 });
  const trials = limits.map(([system]) => ({ part: 'flushes', system }) as const);
  const figures = await runTrials(trials, plan.size.rounds, plan);
  const medianOf = (workload: string): number => figures[`${workload}: flushes until quiet`]?.median ?? Number.NaN;
  return {
    figures,
    bars: limits.map(([workload, limit]) =>
      checkThreshold(`flushes per ${workload}`, medianOf(workload), 'flushes', '<=', limit),
    ),
  };
};
