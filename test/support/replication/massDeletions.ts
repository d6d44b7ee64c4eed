/** Generates an accidental deletion among unrelated changes, undoes it, and compares both computers with a model. */
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'vitest';
import { createSharedState, type FolderContext } from '../../../replication/replica/context.ts';
import { undoDeletion } from '../../../replication/replica/history/undoDeletion.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { contentText, treeOf } from '../trees.ts';
import { clock, createPair, exchange } from './members.ts';

const pauseMs = 60_000;

export const checkUndoOfMassDeletion = async (seed: number): Promise<void> => {
  const random = createSeededRandom(seed);
  const below = (limit: number): number => Math.floor(random.fraction() * limit);
  const { here, there, eu, us, exchangeAll } = createPair();
  /** The latest content of each file that must exist in the end, if it belongs to the mass deletion or was not deleted. */
  const contents = new Map<string, string>();
  let writeCount = 0;
  const write = (folder: string, path: string): void => {
    // A large file is not part of its change, so its content must come from the server.
    const text = `${path} ${writeCount++}`.padEnd(below(8) === 0 ? 5_000 : 0);
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text);
    contents.set(path, contentText(Buffer.from(text)));
  };
  const photos = Array.from({ length: 140 }, (_, index) => `photos/${index % 3}/${index}`);
  const letters = Array.from({ length: 30 }, (_, index) => `letters/${index}`);
  const pick = (paths: readonly string[]): string => paths[below(paths.length)] as string;
  const take = (paths: string[]): string => paths.splice(below(paths.length), 1)[0] as string;
  for (const path of [...photos, ...letters]) write(here, path);
  mkdirSync(join(here, 'photos/empty'));
  symlinkSync('empty', join(here, 'photos/link'));
  await exchangeAll();
  const { 'photos/empty': emptyDirectory, 'photos/link': link } = treeOf(here);

  /** The paths that have been deleted here below `photos`, since the last pause. */
  let series: string[] = [];
  let lastDeletionMs = Number.NEGATIVE_INFINITY;
  const others = new Map(Object.entries({ 'photos/empty': emptyDirectory, 'photos/link': link }));
  const deleteHere = async (paths: readonly string[]): Promise<void> => {
    if (clock.now() - lastDeletionMs > pauseMs) {
      for (const path of series) if (!contents.delete(path)) others.delete(path);
      series = [];
    }
    lastDeletionMs = clock.now();
    for (const path of paths) rmSync(join(here, path), { recursive: true, force: true });
    series.push(...paths);
    await exchange(eu);
  };
  const restart = async (): Promise<void> => void Object.assign(eu.site, createSharedState());
  const editLetter = async (): Promise<void> => {
    await exchangeAll();
    write(pick([here, there]), pick(letters));
    await exchange(us, eu, us);
  };
  const deleteOnPurpose = async (folder: string, path: string): Promise<void> => {
    rmSync(join(folder, path));
    contents.delete(path);
    await (folder === here ? exchange(eu) : exchange(us, eu));
  };
  const stepsBefore = [
    () => deleteHere([take(photos)]),
    () => deleteHere([take(photos), take(photos), take(photos)]),
    () =>
      deleteHere(
        ['photos/empty', 'photos/link']
          .filter((path) => others.has(path) && !series.includes(path))
          .concat(take(photos)),
      ),
    () => deleteOnPurpose(here, take(letters)),
    () => deleteOnPurpose(there, take(photos)),
    async () => {
      write(here, pick(photos));
      await exchange(eu, us);
    },
    editLetter,
    restart,
  ];
  const stepsAfter = [
    async () => {
      // A newer file takes the place of a deleted one.
      await exchangeAll();
      write(
        pick([here, there]),
        pick([pick(photos), pick(series.filter((path) => contents.has(path)).concat(pick(photos)))]),
      );
      await exchange(us, eu, us);
    },
    () => deleteOnPurpose(there, take(letters)),
    editLetter,
    restart,
  ];
  const runSome = async (steps: readonly (() => Promise<void>)[], count: number): Promise<void> => {
    for (let index = 0; index < count; index++) {
      await steps[below(steps.length)]?.();
      await clock.advance(1_001 + 1_000 * below(12));
    }
  };
  await runSome(stepsBefore, below(11));
  await deleteHere(['photos']);
  await runSome(stepsAfter, below(4));

  await exchangeAll();
  const { massDeletion } = buildReplicaStatus(eu.site, clock.now());
  const present = treeOf(here);
  const missingFiles = [...contents.keys(), ...(others.has('photos/link') ? ['photos/link'] : [])].filter(
    (path) => !(path in present),
  );
  expect(massDeletion).toMatchObject({ folder: 'photos', fileCount: missingFiles.length });
  const operation = { clock, signal: new AbortController().signal };
  const result = await undoDeletion(eu.site as FolderContext, { id: massDeletion?.id ?? '', path: '' }, operation);
  expect([result.failed, result.restored.toSorted()]).toEqual([[], missingFiles.sort()]);
  await exchangeAll();
  const directories = ['letters', 'photos', 'photos/0', 'photos/1', 'photos/2'].map((path) => [path, emptyDirectory]);
  const expectedTree = Object.fromEntries([...directories, ...others, ...contents]);
  expect([treeOf(here), treeOf(there)]).toEqual([expectedTree, expectedTree]);
  expect(buildReplicaStatus(eu.site, clock.now())).toMatchObject({ failures: [], doubted: 0, conflicts: 0 });
};
