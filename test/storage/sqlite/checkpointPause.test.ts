/** A backup of a running store is complete, and never stops its writes. */
// @module-tag slow
import fs, { existsSync, symlinkSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { pauseRequestPath } from '../../../storage/sqlite/checkpointPause.ts';
import { openStoreCopy } from '../../../storage/sqlite/copyStore.ts';
import { openApplicationStore, openStore } from '../../../storage/sqlite/store.ts';
import { testWorld } from '../../support/runtime/runtime.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const open = (file: string) => {
  const store = openStore(file);
  onTestFinished(() => store.close());
  return store;
};

const linkedStore = (): string => {
  const file = join(temporaryDirectory(), 'app.db');
  const link = join(temporaryDirectory(), 'link.db');
  openStore(file).close();
  symlinkSync(file, link);
  return link;
};

test('a store behind a symbolic link accepts writes during a backup', () => {
  const link = linkedStore();
  const store = open(link);
  writeFileSync(pauseRequestPath(link), '');
  store.put('a.b', 1);
  store.put('a.b', 2);
  expect(store.get('a.b')).toBe(2);
});

test('a copy through a symbolic link includes the write-ahead log', () => {
  const link = linkedStore();
  open(link).put('a.b', 1);
  const copy = openStoreCopy(link);
  onTestFinished(copy.close);
  expect(copy.get('a.b')).toBe(1);
});

test('the request of a killed backup ends before the log fills the disk', () => {
  const file = join(temporaryDirectory(), 'app.db');
  const store = open(file);
  writeFileSync(pauseRequestPath(file), '');
  store.put('a.b', 1);
  const nearlyFull = { ...fs.statfsSync(file), bavail: 1, bsize: 4_096 };
  const statfs = vi.spyOn(fs, 'statfsSync').mockReturnValue(nearlyFull);
  syncBuiltinESMExports();
  onTestFinished(() => {
    statfs.mockRestore();
    syncBuiltinESMExports();
  });
  store.put('a.b', 2);
  expect(existsSync(pauseRequestPath(file))).toBe(false);
});

test('the request of a killed backup postpones the erasure of the log for only a limited time', async () => {
  const file = join(temporaryDirectory(), 'app.db');
  const { clock } = testWorld();
  const store = openApplicationStore(file, { clock });
  onTestFinished(() => store.close());
  const logBytesAfterWrite = async (): Promise<number> => {
    store.put('a.b', clock.elapsed());
    await clock.advance(600_000);
    return fs.statSync(`${file}-wal`).size;
  };
  for (let backup = 0; backup < 2; backup++) {
    writeFileSync(pauseRequestPath(file), '');
    store.purgeLogSoon?.();
    expect(await logBytesAfterWrite()).toBeGreaterThan(0);
    expect(await logBytesAfterWrite()).toBeGreaterThan(0);
    expect(await logBytesAfterWrite()).toBe(0);
  }
  expect(await logBytesAfterWrite()).toBeGreaterThan(0);
});
