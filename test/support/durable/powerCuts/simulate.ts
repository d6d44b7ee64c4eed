/**
 * Runs an application several times on one SQLite file and a traced disk, whose flushes are fast or slow, and may fail.
 * It then cuts the power at random points of the trace, and checks that the store holds all that was known by then.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import type { Random } from '../../../../runtime/world/world.ts';
import { openStore } from '../../../../storage/sqlite/store.ts';
import { type Fact, findLostFacts } from './actors.mjs';
import { DiskModel, parseTrace, type TraceRecord } from './diskModel.ts';

const operationsPerLife = 250;
const cutsPerSeed = 30;
const storeName = 'shop.db';
const pathOf = (name: string): string => fileURLToPath(new URL(name, import.meta.url));

export interface PowerCutReport {
  /** Describes each fact that a power cut has lost. */
  readonly losses: readonly string[];
  /** The ways in which the application has learnt its facts. */
  readonly paths: ReadonlySet<string>;
  readonly backgroundFlushCount: number;
  readonly failedFlushCount: number;
}

/** A healthy disk, one that fails now and then, and a process that dies at a failure, in a random order. */
const chooseLives = (random: Random) => {
  const lives = [
    { DISK_FAILURE_PERCENT: '0', DISK_KILLS_ON_FAILURE: '0' },
    { DISK_FAILURE_PERCENT: '10', DISK_KILLS_ON_FAILURE: '0' },
  ].sort(() => random.fraction() - 0.5);
  // Another process follows the one that dies, and finds a transaction that is only in the page cache.
  lives.splice(Math.floor(random.fraction() * 2), 0, { DISK_FAILURE_PERCENT: '5', DISK_KILLS_ON_FAILURE: '1' });
  // In half of the seeds, one of the processes has a fast disk.
  const fastIndex = Math.floor(random.fraction() * 2 * lives.length);
  return lives.map((life, index) => ({ ...life, DISK_FLUSH_US: index === fastIndex ? '0' : '3000' }));
};

const runLives = (folder: string, seed: number, random: Random): readonly TraceRecord[] => {
  const paths = {
    LD_PRELOAD: join(folder, 'disk.so'),
    DISK_FOLDER: join(folder, 'data'),
    DISK_TRACE: join(folder, 'trace'),
  };
  execFileSync('cc', ['-shared', '-fPIC', '-o', paths.LD_PRELOAD, pathOf('tracedDisk.c'), '-ldl']);
  mkdirSync(paths.DISK_FOLDER);
  return chooseLives(random).flatMap((settings, life) => {
    const lifeSeed = String(10 * seed + life);
    const args = [pathOf('program.mjs'), join(paths.DISK_FOLDER, storeName), life, lifeSeed, operationsPerLife];
    const env = { ...process.env, ...paths, ...settings, DISK_SEED: lifeSeed };
    const { status, signal, stderr } = spawnSync(process.execPath, args.map(String), { env, timeout: 120_000 });
    const isKilledOnPurpose = signal === 'SIGKILL' && settings.DISK_KILLS_ON_FAILURE === '1';
    if (status !== 0 && !isKilledOnPurpose) throw new Error(`life ${life} ended with ${status ?? signal}: ${stderr}`);
    const trace = readFileSync(paths.DISK_TRACE);
    rmSync(paths.DISK_TRACE);
    return [...parseTrace(trace)];
  });
};

/**
 * The most is at stake just before a flush ends, above all if a fact has become known during it. Half of the cuts are
 * at such points, and the others follow any fact.
 */
const chooseCuts = (records: readonly TraceRecord[], random: Random): ReadonlySet<number> => {
  const points = [...records.keys()].filter((index) => records[index - 1]?.kind === 'fact');
  const duringFlushes = points.filter((index) => ['flushed', 'failed'].includes(records[index]?.kind ?? ''));
  const firstFact = points[0] ?? 0;
  // A power cut in the middle of a checkpoint or a vacuum must do no harm either.
  const inCheckpoints = [...records.keys()].filter((index) => index > firstFact && records[index]?.file === storeName);
  const choose = (candidates: readonly number[], count: number) =>
    Array.from({ length: count }, () => candidates[Math.floor(random.fraction() * candidates.length)] ?? firstFact);
  return new Set([
    ...choose(duringFlushes, cutsPerSeed / 2),
    ...choose(points, cutsPerSeed / 3),
    ...choose(inCheckpoints, cutsPerSeed / 6),
  ]);
};

const checkPowerCut = async (folder: string, disk: DiskModel, facts: readonly Fact[], random: Random) => {
  const cutFolder = mkdtempSync(join(folder, 'cut-'));
  const survivingShare = random.fraction() < 0.6 ? 0 : random.fraction();
  disk.cutPower(cutFolder, () => random.fraction() < survivingShare);
  // This runs SQLite's integrity check.
  openStore(join(cutFolder, storeName)).close();
  const lostFacts = await findLostFacts(join(cutFolder, storeName), facts);
  rmSync(cutFolder, { recursive: true });
  return lostFacts;
};

export const simulatePowerCuts = async (seed: number): Promise<PowerCutReport> => {
  const random = createSeededRandom(seed);
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'isochron-power-')));
  try {
    const records = runLives(folder, seed, random);
    const cuts = chooseCuts(records, random);
    const disk = new DiskModel();
    /** A higher count implies the lower ones, so only the highest is kept. */
    const facts = new Map<string, Fact>();
    const paths = new Set<string>();
    const losses: string[] = [];
    for (const [index, record] of records.entries()) {
      const lostFacts = cuts.has(index) ? await checkPowerCut(folder, disk, [...facts.values()], random) : [];
      losses.push(...lostFacts.map((fact) => `record ${index}: ${JSON.stringify(fact)}`));
      disk.apply(record);
      if (record.kind !== 'fact') continue;
      const fact = JSON.parse(record.data.toString()) as Fact;
      const id = [fact.type, fact.name, fact.key, fact.number].join();
      if ((fact.count ?? 0) > (facts.get(id)?.count ?? -1)) facts.set(id, fact);
      paths.add(fact.path);
    }
    const backgroundFlushCount = records.filter(({ kind, number }) => kind === 'flushed' && number !== 0).length;
    return {
      losses,
      paths,
      backgroundFlushCount,
      failedFlushCount: records.filter(({ kind }) => kind === 'failed').length,
    };
  } finally {
    rmSync(folder, { recursive: true });
  }
};
