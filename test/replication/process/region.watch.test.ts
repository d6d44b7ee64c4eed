/** Tests the folder watcher on the real file system. */
import { mkdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { it, onTestFinished } from 'vitest';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { restrictToSubfolders } from '../../../replication/disk/selectiveSync.ts';
import { watchFolder } from '../../../replication/process/watcher.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Watches a folder and scans the reported paths, as a replica does. Returns a function that waits for a path. */
const watched = (root: string) => {
  const disk = new NodeDisk(root);
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const seen = new Set<string>();
  let wake = (): void => undefined;
  const look = (path: string): void => {
    seen.add(path);
    const below = path === '' || disk.stat(path)?.kind === 'folder' ? disk.list(path, () => undefined) : [];
    for (const name of below) look(path === '' ? name : `${path}/${name}`);
    wake();
  };
  const fail = (error: unknown): void => {
    throw error;
  };
  watchFolder(disk, fail)(look, stop.signal);
  look('');
  return async (path: string): Promise<void> => {
    while (!seen.delete(path))
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
  };
};

it('a moved directory and its replacement are both watched', { timeout: 10_000 }, async () => {
  const root = temporaryDirectory();
  mkdirSync(join(root, 'old'));
  const found = watched(root);
  await found('old');
  renameSync(join(root, 'old'), join(root, 'new'));
  await found('old');
  mkdirSync(join(root, 'old'));
  for (const path of ['new', 'old', 'new/a', 'old/b', 'new/c', 'old/d']) {
    if (path.includes('/')) writeFileSync(join(root, path), 'text');
    await found(path);
  }
});

it('the renamed parent of a selected subfolder is detected', { timeout: 10_000 }, async () => {
  const root = temporaryDirectory();
  mkdirSync(join(root, 'clients/north/job-1'), { recursive: true });
  restrictToSubfolders(root, ['clients/north/job-1']);
  const found = watched(root);
  await found('clients');
  renameSync(join(root, 'clients'), join(root, 'customers'));
  await found('clients');
});

it('a name in another Unicode normalisation form is detected', { timeout: 10_000 }, async () => {
  const root = temporaryDirectory();
  mkdirSync(join(root, 'folder'));
  const found = watched(root);
  writeFileSync(join(root, 'folder', 'e\u0301'), 'text');
  await found('folder/\u00e9');
});
