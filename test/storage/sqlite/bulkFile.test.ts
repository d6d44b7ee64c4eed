/** A power cut discards a file whose directory entry was never synced, even if its content was. */
import type * as fs from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, test, vi } from 'vitest';
import { temporaryDirectory } from '../../support/temporary.ts';

const syncedInodes = vi.hoisted((): number[] => []);

vi.mock('node:fs', async (original) => {
  const real = await original<typeof fs>();
  const recording = (sync: (file: number) => void) => (file: number) => {
    sync(file);
    syncedInodes.push(real.fstatSync(file).ino);
  };
  return { ...real, fsyncSync: recording(real.fsyncSync), fdatasyncSync: recording(real.fdatasyncSync) };
});

// Other test files in this worker may have loaded the module with the real `fs`, and must not get the mocked one.
vi.resetModules();
const { statSync } = await import('node:fs');
const { BulkFile } = await import('../../../storage/sqlite/bulkFile.ts');
afterAll(() => vi.resetModules());

test('the first write syncs the file and its directory, even if an earlier read has created the file', () => {
  const dir = temporaryDirectory();
  const path = join(dir, 'data.sqlite-bulk');
  const reader = new BulkFile(path);
  reader.read(0, 1);
  reader.close();
  const writer = new BulkFile(path);
  for (const offset of [0, 1]) writer.write(offset, [Uint8Array.of(7)]);
  writer.close();
  expect(syncedInodes).toEqual([path, dir, path].map((synced) => statSync(synced).ino));
});
