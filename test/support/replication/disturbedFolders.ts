/** A chaos scenario: random edits in three synced folders while their processes are killed. */
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { createClock } from '../../../index.ts';
import { ReplicaRecords, replicaDatabaseName, replicaMigrations } from '../../../replication/replica/records.ts';
import { createSeededRandom, integerBelow, type SeededRandom } from '../../../runtime/world/random.ts';
import { NodeTables } from '../../../storage/sqlite/tables.ts';
import { delay } from '../../../timing/waiting.ts';
import type { RunningCommand } from '../cli.ts';
import { treeOf } from '../trees.ts';
import { until } from '../until.ts';
import type { replicatedFolders } from './replicatedFolders.ts';

const clock = createClock();
const names = ['a', 'b', 'c', 'report.txt', 'Ünï'] as const;
const folders = ['', 'one', 'two', 'one/deep'] as const;
/** A size that is too large to be inlined. */
const largeBytes = 20_000;
const regions = ['eu', 'us', 'asia'] as const;
/** The longest pause between two steps. */
const pauseMs = 500;
const stillMs = 1_000;

type Folders = Awaited<ReturnType<typeof replicatedFolders>>;

/**
 * Runs the scenario and returns the number of writes and the lost contents. Every content must survive somewhere,
 * unless a user who saw it replaced or deleted it.
 */
export const disturb = async (
  { cli, server, folderOf }: Folders,
  { kills, stepsBetween }: { readonly kills: number; readonly stepsBetween: number },
): Promise<{ written: number; lost: string[] }> => {
  const random = createSeededRandom(1);
  const work = new UserActions(random);
  const replicaRoot = (region: string): string => folderOf(`disturbed/${region}`);
  const running = new Map<string, RunningCommand>();
  const begin = (region: string): void => {
    const args = ['--region', region, '--nats', server.url, '--share', 'disturbed', '--quiet'];
    running.set(region, cli.start(['replicate', replicaRoot(region), ...args]));
  };
  for (const region of regions) begin(region);
  for (let kill = 0; kill < kills; kill++) {
    for (let step = 0; step < stepsBetween; step++) {
      work.step(replicaRoot(work.draw(regions)));
      await delay(clock, random.fraction() * pauseMs);
    }
    const region = work.draw(regions);
    running.get(region)?.signal('SIGKILL');
    await running.get(region)?.ended;
    begin(region);
  }
  let last = '';
  await until('the folders to converge and stay in sync', async () => {
    const [first = '', ...others] = regions.map((region) => JSON.stringify(treeOf(replicaRoot(region))));
    const isStill = first === last && others.every((tree) => tree === first);
    last = first;
    if (!isStill) await delay(clock, stillMs);
    return isStill ? true : undefined;
  });
  for (const replica of running.values()) replica.signal('SIGTERM');
  await Promise.all([...running.values()].map(({ ended }) => ended));
  const survivingMarks = new Set([
    ...work.replaced,
    ...regions.flatMap((region) => collectMarkers(replicaRoot(region))),
  ]);
  return { written: work.written.size, lost: [...work.written].filter((mark) => !survivingMarks.has(mark)) };
};

/** Performs random user actions. Each content starts with a unique marker. */
class UserActions {
  readonly written = new Set<string>();
  /** Contents that a user saw and then replaced or deleted. */
  readonly replaced = new Set<string>();
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  draw<T>(list: readonly T[]): T {
    return list[integerBelow(this.#random, list.length)] as T;
  }

  step(root: string): void {
    try {
      this.#act(root);
    } catch {
      // The source may be missing or a directory may be in the way. A real user would see an error too.
    }
  }

  #act(root: string): void {
    const path = join(root, this.draw(folders), this.draw(names));
    const targetPath = join(root, this.draw(folders), this.draw(names));
    const roll = this.#random.fraction();
    if (roll < 0.55) this.#write(path);
    else if (roll < 0.7) {
      this.#markReplaced(path);
      rmSync(path, { recursive: true, force: true });
    } else if (roll < 0.8) {
      mkdirSync(join(targetPath, '..'), { recursive: true });
      this.#markReplaced(targetPath);
      renameSync(path, targetPath);
    } else if (roll < 0.85) {
      const folder = join(root, this.draw(['one', 'two']));
      this.#markReplaced(folder);
      rmSync(folder, { recursive: true, force: true });
    } else if (roll < 0.95) appendFileSync(path, '+');
    else mkdirSync(path);
  }

  #write(path: string): void {
    const mark = `<${this.written.size} ${path}>`;
    mkdirSync(join(path, '..'), { recursive: true });
    this.#markReplaced(path);
    writeFileSync(path, mark + (this.#random.fraction() < 0.2 ? 'x'.repeat(largeBytes) : ''));
    this.written.add(mark);
  }

  #markReplaced(path: string): void {
    if (!existsSync(path)) return;
    if (statSync(path).isDirectory()) for (const name of readdirSync(path)) this.#markReplaced(join(path, name));
    else this.replaced.add(extractMarker(readFileSync(path, 'utf8')));
  }
}

/** Returns the marker at the start of a content, ignoring anything appended later. */
const extractMarker = (text: string): string => text.slice(0, text.indexOf('>') + 1);

/** Returns the markers in a folder's files, archive and conflicts. */
const collectMarkers = (root: string): readonly string[] => {
  const marks: string[] = [];
  for (const entry of readdirSync(root, { recursive: true, withFileTypes: true })) {
    if (entry.isFile() && !entry.name.includes('sqlite'))
      marks.push(extractMarker(readFileSync(join(entry.parentPath, entry.name), 'utf8')));
  }
  const tables = new NodeTables((name) => join(root, '.isochron', `${name}.sqlite`), clock);
  const records = new ReplicaRecords(tables.open(replicaDatabaseName, replicaMigrations));
  for (const { versions } of records.conflicts(-1))
    for (const { file } of versions)
      if (file.data !== undefined) marks.push(extractMarker(Buffer.from(file.data).toString()));
  tables.close();
  return marks;
};
