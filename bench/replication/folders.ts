/** Compares folder sync with Syncthing for many small files, one large file, and a small change to the large file. */
import { spawn } from 'node:child_process';
import {
  closeSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { callReplica } from '../../replication/process/controlApi.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { delay } from '../../timing/waiting.ts';
import { main } from '../cluster/realCluster.ts';
import { bar, figure, median, type Part } from '../report.ts';
import { clock, type Load, openTestbed, type Pair, until } from './regions.ts';
import { hasSyncthing, syncthingPair } from './syncthing.ts';

const smallFiles = 10_000;
const smallBytes = 1_000;
const largeBytes = 2_000_000_000;
const partBytes = 1_000_000;
const change = 'CHANGED';
const mb = 1e6;
const random = createRandom();

const isochronPair = async (): Promise<Pair> => {
  const testbed = await openTestbed();
  const folders = ['eu', 'us'].map((region) => join(testbed.root, region)) as [string, string];
  const children = folders.map((folder) => {
    mkdirSync(folder);
    const name = folder.slice(testbed.root.length + 1);
    const args = [main, 'replicate', folder, '--region', name, '--nats', testbed.url];
    return spawn(process.execPath, args, { stdio: 'ignore' });
  });
  writeFileSync(join(folders[0], 'first'), '');
  await until('both replicas', () => exists(join(folders[1], 'first')));
  return {
    folders,
    written: async () => undefined,
    settled: async () => {
      for (const folder of folders)
        await until('the upload', async () => (await callReplica(folder, { ask: 'status' }, { clock })).unstored === 0);
    },
    bytes: testbed.bytes,
    stop: async () => {
      const exits = children.map((child) => new Promise((resolve) => child.once('exit', resolve)));
      for (const child of children) child.kill('SIGTERM');
      await Promise.all(exits);
      testbed.close();
    },
  };
};

const exists = (path: string): boolean => statSync(path, { throwIfNoEntry: false }) !== undefined;

const timeSync = async (pair: Pair, write: () => void, hasArrived: () => boolean): Promise<number> => {
  const startMs = clock.elapsed();
  write();
  await pair.written();
  await until('the files', hasArrived);
  return (clock.elapsed() - startMs) / 1_000;
};

const writeSmall = (folder: string, count: number): void => {
  mkdirSync(folder);
  for (let i = 0; i < count; i++) writeFileSync(join(folder, `${i}.txt`), random.bytes(smallBytes));
};

/** Writes a large file in which every block is unique. */
const writeLarge = (path: string, bytes: number): void => {
  const file = openSync(path, 'w');
  const part = random.bytes(partBytes);
  for (let offset = 0; offset < bytes; offset += partBytes) {
    for (let i = 0; i < partBytes; i += 4_096) new DataView(part.buffer).setUint32(i, offset + i);
    writeSync(file, part);
  }
  closeSync(file);
};

const changeAt = (path: string, offset: number): void => {
  const file = openSync(path, 'r+');
  writeSync(file, change, offset);
  closeSync(file);
};

const isChanged = (path: string, offset: number): boolean => {
  // Syncthing removes the old file before it installs the new one.
  if (!exists(path)) return false;
  const file = openSync(path, 'r');
  const content = Buffer.alloc(change.length);
  readSync(file, content, 0, content.length, offset);
  closeSync(file);
  return content.toString() === change;
};

interface Times {
  readonly small: number;
  readonly large: number;
  readonly change: number;
  readonly changeMb: number;
}

const measure = async (pair: Pair, share: number): Promise<Times> => {
  const [sourceFolder, targetFolder] = pair.folders;
  const count = smallFiles * share;
  const bytes = largeBytes * share;
  const from = join(sourceFolder, 'large');
  const to = join(targetFolder, 'large');
  const arrived = (): number =>
    exists(join(targetFolder, 'small')) ? readdirSync(join(targetFolder, 'small')).length : 0;
  try {
    const small = await timeSync(
      pair,
      () => writeSmall(join(sourceFolder, 'small'), count),
      () => arrived() === count,
    );
    // The file is prepared outside the folder, because on some disks writing it takes longer than sending it.
    const draft = join(dirname(sourceFolder), 'draft');
    writeLarge(draft, bytes);
    const large = await timeSync(
      pair,
      () => renameSync(draft, from),
      () => exists(to) && statSync(to).size === bytes,
    );
    await pair.settled?.();
    // Wait for the status traffic that follows a transfer, so that it is not counted for the next one.
    await delay(clock, 5_000);
    const before = await pair.bytes();
    const changed = await timeSync(
      pair,
      () => changeAt(from, bytes / 2),
      () => isChanged(to, bytes / 2),
    );
    await pair.settled?.();
    return { small, large, change: changed, changeMb: ((await pair.bytes()) - before) / mb };
  } finally {
    await pair.stop();
  }
};

const names: Readonly<Record<keyof Times, readonly [name: string, unit: string]>> = {
  small: ['10,000 small files', 's'],
  large: ['a file of 2 GB', 's'],
  change: ['7 bytes changed in it', 's'],
  changeMb: ['what that sends', 'MB'],
};

/** Runs only one round, because the load is large enough to even out noise and takes minutes. */
export const folders = async ({ say, share }: Load): Promise<Part> => {
  const isochron = [await measure(await isochronPair(), share)];
  say(`isochron ${JSON.stringify(isochron[0])}`);
  const syncthing: Times[] = [];
  if (hasSyncthing()) {
    const root = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
    syncthing.push(await measure(await syncthingPair(root), share));
    rmSync(root, { recursive: true, force: true });
    say(`syncthing ${JSON.stringify(syncthing[0])}`);
  } else say('syncthing is not on the PATH, so only isochron is measured; install the syncthing package to compare');
  const column = (times: readonly Times[], key: keyof Times): readonly number[] => times.map((sample) => sample[key]);
  const ratio = (key: keyof Times): number => median(column(syncthing, key)) / median(column(isochron, key));
  const figuresOf = (program: string, times: readonly Times[]) =>
    Object.entries(names).map(([key, [name, unit]]) => [
      `${name}, ${program}`,
      figure(unit, column(times, key as keyof Times)),
    ]);
  return {
    figures: Object.fromEntries([
      ...figuresOf('isochron', isochron),
      ...(syncthing.length === 0 ? [] : figuresOf('syncthing', syncthing)),
    ]),
    bars:
      syncthing.length === 0
        ? []
        : [
            bar('small files, times the speed of Syncthing', ratio('small'), '×', '>=', 4),
            bar('large file, times the speed of Syncthing', ratio('large'), '×', '>=', 1),
            bar('a change in it, times the bytes of Syncthing', 1 / ratio('changeMb'), '×', '<=', 2),
          ],
  };
};
