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
import { cliMainPath } from '../cluster/realCluster.ts';
import { checkThreshold, figure, median, type PartResult } from '../report.ts';
import { clock, type FolderPair, type LoadOptions, openTestbed, waitFor } from './regions.ts';
import { hasSyncthing, startSyncthingPair } from './syncthing.ts';

const smallFileCount = 10_000;
const smallFileBytes = 1_000;
const largeFileBytes = 2_000_000_000;
const partBytes = 1_000_000;
const changedText = 'CHANGED';
const bytesPerMb = 1e6;
const random = createRandom();

const startIsochronPair = async (): Promise<FolderPair> => {
  const testbed = await openTestbed();
  const folders = ['eu', 'us'].map((region) => join(testbed.root, region)) as [string, string];
  const children = folders.map((folder) => {
    mkdirSync(folder);
    const name = folder.slice(testbed.root.length + 1);
    const args = [cliMainPath, 'replicate', folder, '--region', name, '--nats', testbed.url];
    return spawn(process.execPath, args, { stdio: 'ignore' });
  });
  writeFileSync(join(folders[0], 'first'), '');
  await waitFor('both replicas', () => exists(join(folders[1], 'first')));
  return {
    folders,
    notifyWritten: async () => undefined,
    waitUntilSettled: async () => {
      for (const folder of folders)
        await waitFor(
          'the upload',
          async () => (await callReplica(folder, { ask: 'status' }, { clock })).unstored === 0,
        );
    },
    transferredBytes: testbed.transferredBytes,
    stop: async () => {
      const exits = children.map((child) => new Promise((resolve) => child.once('exit', resolve)));
      for (const child of children) child.kill('SIGTERM');
      await Promise.all(exits);
      testbed.close();
    },
  };
};

const exists = (path: string): boolean => statSync(path, { throwIfNoEntry: false }) !== undefined;

const measureSyncSeconds = async (pair: FolderPair, write: () => void, hasArrived: () => boolean): Promise<number> => {
  const startMs = clock.elapsed();
  write();
  await pair.notifyWritten();
  await waitFor('the files', hasArrived);
  return (clock.elapsed() - startMs) / 1_000;
};

const writeSmallFiles = (folder: string, count: number): void => {
  mkdirSync(folder);
  for (let i = 0; i < count; i++) writeFileSync(join(folder, `${i}.txt`), random.bytes(smallFileBytes));
};

/** Writes a large file in which every block is unique. */
const writeLargeFile = (path: string, bytes: number): void => {
  const file = openSync(path, 'w');
  const part = random.bytes(partBytes);
  for (let offset = 0; offset < bytes; offset += partBytes) {
    for (let i = 0; i < partBytes; i += 4_096) new DataView(part.buffer).setUint32(i, offset + i);
    writeSync(file, part);
  }
  closeSync(file);
};

const overwriteAtOffset = (path: string, offset: number): void => {
  const file = openSync(path, 'r+');
  writeSync(file, changedText, offset);
  closeSync(file);
};

const isChanged = (path: string, offset: number): boolean => {
  // The file can be missing for a moment, because Syncthing removes the old version before it installs the new one.
  if (!exists(path)) return false;
  const file = openSync(path, 'r');
  const content = Buffer.alloc(changedText.length);
  readSync(file, content, 0, content.length, offset);
  closeSync(file);
  return content.toString() === changedText;
};

interface SyncMeasurements {
  /** Seconds to sync many small files. */
  readonly small: number;
  /** Seconds to sync one large file. */
  readonly large: number;
  /** Seconds to sync a small edit to the large file. */
  readonly change: number;
  readonly changeMb: number;
}

const measure = async (pair: FolderPair, loadFraction: number): Promise<SyncMeasurements> => {
  const [sourceFolder, targetFolder] = pair.folders;
  const count = smallFileCount * loadFraction;
  const bytes = largeFileBytes * loadFraction;
  const sourceFile = join(sourceFolder, 'large');
  const targetFile = join(targetFolder, 'large');
  const countArrivedFiles = (): number =>
    exists(join(targetFolder, 'small')) ? readdirSync(join(targetFolder, 'small')).length : 0;
  try {
    const smallFilesSeconds = await measureSyncSeconds(
      pair,
      () => writeSmallFiles(join(sourceFolder, 'small'), count),
      () => countArrivedFiles() === count,
    );
    // The file is prepared outside the folder, because on some disks writing it takes longer than sending it.
    const stagedFile = join(dirname(sourceFolder), 'draft');
    writeLargeFile(stagedFile, bytes);
    const largeFileSeconds = await measureSyncSeconds(
      pair,
      () => renameSync(stagedFile, sourceFile),
      () => exists(targetFile) && statSync(targetFile).size === bytes,
    );
    await pair.waitUntilSettled?.();
    // Wait for the status traffic that follows a transfer, so that it is not counted for the next one.
    await delay(clock, 5_000);
    const bytesBefore = await pair.transferredBytes();
    const changeSeconds = await measureSyncSeconds(
      pair,
      () => overwriteAtOffset(sourceFile, bytes / 2),
      () => isChanged(targetFile, bytes / 2),
    );
    await pair.waitUntilSettled?.();
    return {
      small: smallFilesSeconds,
      large: largeFileSeconds,
      change: changeSeconds,
      changeMb: ((await pair.transferredBytes()) - bytesBefore) / bytesPerMb,
    };
  } finally {
    await pair.stop();
  }
};

const figureLabels: Readonly<Record<keyof SyncMeasurements, readonly [name: string, unit: string]>> = {
  small: ['10,000 small files', 's'],
  large: ['a file of 2 GB', 's'],
  change: ['7 bytes changed in it', 's'],
  changeMb: ['what that sends', 'MB'],
};

/** Runs only one round, because the load is large enough to even out noise and takes minutes. */
export const folders = async ({ logProgress, loadFraction }: LoadOptions): Promise<PartResult> => {
  const isochron = [await measure(await startIsochronPair(), loadFraction)];
  logProgress(`isochron ${JSON.stringify(isochron[0])}`);
  const syncthing: SyncMeasurements[] = [];
  if (hasSyncthing()) {
    const root = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
    syncthing.push(await measure(await startSyncthingPair(root), loadFraction));
    rmSync(root, { recursive: true, force: true });
    logProgress(`syncthing ${JSON.stringify(syncthing[0])}`);
  } else
    logProgress('syncthing is not on the PATH, so only isochron is measured; install the syncthing package to compare');
  const column = (times: readonly SyncMeasurements[], key: keyof SyncMeasurements): readonly number[] =>
    times.map((sample) => sample[key]);
  const ratio = (key: keyof SyncMeasurements): number => median(column(syncthing, key)) / median(column(isochron, key));
  const buildFigures = (program: string, times: readonly SyncMeasurements[]) =>
    Object.entries(figureLabels).map(([key, [name, unit]]) => [
      `${name}, ${program}`,
      figure(unit, column(times, key as keyof SyncMeasurements)),
    ]);
  return {
    figures: Object.fromEntries([
      ...buildFigures('isochron', isochron),
      ...(syncthing.length === 0 ? [] : buildFigures('syncthing', syncthing)),
    ]),
    bars:
      syncthing.length === 0
        ? []
        : [
            checkThreshold('small files, times the speed of Syncthing', ratio('small'), '×', '>=', 4),
            checkThreshold('large file, times the speed of Syncthing', ratio('large'), '×', '>=', 1),
            checkThreshold('a change in it, times the bytes of Syncthing', 1 / ratio('changeMb'), '×', '<=', 2),
          ],
  };
};
