/**
 * `bench -- pool` compares the throughput of 1 ms jobs on four threads with piscina, and checks for lost or duplicated
 * jobs while workers are killed. Each part runs for a fixed time and compares only interleaved measurements, so it
 * tolerates other load. `--part <name>` runs one part, and `--quick` shortens the run.
 */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { resolveCompiledModule } from '../../runtime/base/builtModule.ts';
import { WorkerDiedError } from '../../runtime/jobs/jobCall.ts';
import { jobs } from '../../runtime/jobs/jobs.ts';
import { defineSupervisor } from '../../runtime/supervisor/defineSupervisor.ts';
import { createSystem } from '../../runtime/system/createSystem.ts';
import { checkThreshold, defineBench, figure, findComparisonManifest, median, type PartResult } from '../report.ts';
import { hashJob, trackedJob } from './isochronJob.ts';
import { calibrateRoundsPerMs } from './work.ts';

const threadCount = 4;

interface PoolOptions {
  readonly logProgress: (line: string) => void;
  readonly throughputDurationMs: number;
  readonly killDurationMs: number;
}

// ── Throughput ──

/** Minimum throughput relative to piscina. */
const throughputRatioMin = 0.9;
/** The JIT compilers of all threads need several thousand jobs to warm up. */
const warmUpJobs = 10_000;
const jobsPerRound = 200;

interface Contestant {
  readonly name: string;
  run(rounds: number): Promise<unknown>;
  close(): Promise<unknown>;
}

const measureThroughput = async ({ throughputDurationMs, logProgress }: PoolOptions): Promise<PartResult> => {
  const roundsPerMs = calibrateRoundsPerMs();
  const comparisonManifest = findComparisonManifest();
  const contestants = [await openIsochron(), openPiscina(comparisonManifest)];
  const samples = contestants.map(() => [] as number[]);
  for (const contestant of contestants) await jobsPerSecond(contestant, warmUpJobs, 1);
  const endMs = performance.now() + throughputDurationMs;
  for (let round = 1; round === 1 || performance.now() < endMs; round++) {
    // The order rotates, because each implementation pays for collecting the garbage of the one before it.
    for (let turn = 0; turn < contestants.length; turn++) {
      const index = (round + turn) % contestants.length;
      const contestant = contestants[index];
      if (contestant !== undefined) samples[index]?.push(await jobsPerSecond(contestant, jobsPerRound, roundsPerMs));
    }
    if (round % 25 === 0) logProgress(`jobs of 1 ms: ${round} rounds`);
  }
  for (const contestant of contestants) await contestant.close();
  const [isochronRates = [], piscinaRates = []] = samples;
  const ratios = isochronRates.map((value, round) => value / (piscinaRates[round] ?? 0));
  return {
    figures: Object.fromEntries(
      contestants.map(({ name }, index) => [`jobs of 1 ms, ${name}`, figure('/s', samples[index] ?? [])]),
    ),
    bars: [checkThreshold('throughput / piscina', median(ratios), '', '>=', throughputRatioMin)],
  };
};

const jobsPerSecond = async ({ run }: Contestant, count: number, rounds: number): Promise<number> => {
  const startMs = performance.now();
  await Promise.all(Array.from({ length: count }, () => run(rounds)));
  return (count / (performance.now() - startMs)) * 1_000;
};

const openIsochron = async (): Promise<Contestant> => {
  const children = [jobs(hashJob, { workers: threadCount, queue: { capacity: warmUpJobs } })];
  const system = await createSystem({ tree: defineSupervisor({ name: 'bench', strategy: 'one_for_one', children }) });
  const pool = system.pool(hashJob);
  return { name: 'Isochron', run: (rounds) => pool.run(rounds), close: () => system.stop() };
};

const compiledPath = (file: string): string => fileURLToPath(resolveCompiledModule(new URL(file, import.meta.url)));

interface Piscina {
  run(input: unknown): Promise<unknown>;
  close(): Promise<void>;
}

const openPiscina = (comparisonManifest: string): Contestant => {
  const { Piscina } = createRequire(comparisonManifest)('piscina') as { Piscina: new (options: object) => Piscina };
  const pool = new Piscina({ filename: compiledPath('./work.ts'), minThreads: threadCount, maxThreads: threadCount });
  return { name: 'piscina', run: (rounds) => pool.run(rounds), close: () => pool.close() };
};

// ── Killed workers ──────────────────────────────────────────────────────────

const killEveryMs = 1_000;

/**
 * Checks whether jobs are lost or run twice while a worker is killed every second. Each job records its start in a
 * file.
 */
const measureWorkerKills = async ({ killDurationMs }: PoolOptions): Promise<PartResult> => {
  const rounds = calibrateRoundsPerMs();
  const folder = mkdtempSync(join(tmpdir(), 'isochron-pool-'));
  const file = join(folder, 'began');
  writeFileSync(file, '');
  const children = [jobs(trackedJob, { workers: threadCount })];
  const system = await createSystem({ tree: defineSupervisor({ name: 'bench', strategy: 'one_for_one', children }) });
  const pool = system.pool(trackedJob);
  const pendingOutcomes: Promise<'answered' | 'died'>[] = [];
  const endMs = performance.now() + killDurationMs;
  let nextKillAtMs = performance.now() + killEveryMs;
  let killCount = 0;
  for (let id = 0; performance.now() < endMs; id++) {
    const killsWorker = performance.now() >= nextKillAtMs;
    if (killsWorker) nextKillAtMs += killEveryMs;
    if (killsWorker) killCount++;
    await pool.room();
    const result = pool.run({ id, rounds, file, ...(killsWorker && { kills: true }) });
    pendingOutcomes.push(awaitOutcome(id, result));
  }
  const outcomes = await Promise.all(pendingOutcomes);
  await system.stop();
  const startedIds = readFileSync(file, 'utf8').split('\n').slice(0, -1);
  rmSync(folder, { recursive: true });
  const crashedJobCount = outcomes.filter((outcome) => outcome === 'died').length;
  return {
    figures: {
      'jobs while workers are killed': figure('', [outcomes.length]),
      'workers killed': figure('', [killCount]),
    },
    bars: [
      checkThreshold('jobs without an answer that killed no worker', crashedJobCount - killCount, 'jobs', '<=', 0),
      checkThreshold('jobs that never began', outcomes.length - new Set(startedIds).size, 'jobs', '<=', 0),
      checkThreshold('jobs that began twice', startedIds.length - new Set(startedIds).size, 'jobs', '<=', 0),
    ],
  };
};

const awaitOutcome = async (id: number, result: Promise<number>): Promise<'answered' | 'died'> => {
  try {
    const value = await result;
    if (value === id) return 'answered';
    throw new Error(`job ${id} received the result of job ${value}`);
  } catch (error) {
    if (error instanceof WorkerDiedError) return 'died';
    throw error;
  }
};

// ── Definition ──────────────────────────────────────────────────────────────

export const poolBench = defineBench(
  'pool',
  { pace: measureThroughput, kills: measureWorkerKills },
  (isQuick, logProgress) => ({
    logProgress,
    ...(isQuick
      ? { throughputDurationMs: 5_000, killDurationMs: 5_000 }
      : { throughputDurationMs: 60_000, killDurationMs: 20_000 }),
  }),
);
