// @module-tag slow
import { execFileSync } from 'node:child_process';
import { readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import Database from 'libsql';
import { expect, test, vi } from 'vitest';
import { pauseRequestPath } from '../../../storage/sqlite/checkpointPause.ts';
import { openApplicationStore, openStore } from '../../../storage/sqlite/store.ts';
import type { Store } from '../../../storage/store.ts';
import { openQueuedStore } from '../../support/storage/queuedStore.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const valueBytes = 100_000;
const keys = Array.from({ length: 100 }, (_, index) => `keyed.order.${index}`);
/** These keys are spread over the file, so their pages have to be moved. */
const keptKeys = keys.filter((_, index) => index % 10 === 9);
const valueFor = (key: string): string => key.padEnd(valueBytes, '-');
const sizeOf = (file: string): number => statSync(file).size;

const fill = (store: Store): void => store.putAll(Object.fromEntries(keys.map((key) => [key, valueFor(key)])));
const deleteMost = (store: Store): void => store.deleteAll?.(keys.filter((key) => !keptKeys.includes(key)));
const waitUntilSmall = (file: string) =>
  vi.waitFor(() => expect(sizeOf(file)).toBeLessThan(1.2 * keptKeys.length * valueBytes), { timeout: 60_000 });

const expectIntact = (file: string): void => {
  const store = openStore(file);
  expect(store.keys('keyed.').filter((key) => store.get(key) === valueFor(key))).toEqual(keptKeys.toSorted());
  store.close();
};

/** Creates a file as releases 0.6 to 0.9 did, which cannot shrink. */
const createOldFile = (change: (store: Store) => void): string => {
  const file = join(temporaryDirectory(), 'app.db');
  openApplicationStore(file).close();
  const db = new Database(file);
  db.exec('PRAGMA auto_vacuum = NONE; VACUUM');
  db.close();
  const store = openApplicationStore(file);
  fill(store);
  change(store);
  store.close();
  expect(sizeOf(file)).toBeGreaterThan(keys.length * valueBytes);
  return file;
};

test.each([false, true])('an open file shrinks in many small commits, each time (slow disk: %s)', async (isSlow) => {
  const { file, store, commitQueue, setDiskSlow } = openQueuedStore();
  const add = vi.spyOn(commitQueue, 'add');
  setDiskSlow(isSlow);
  for (let round = 0; round < 2; round++) {
    add.mockClear();
    fill(store);
    deleteMost(store);
    expect(sizeOf(file)).toBeGreaterThan(keys.length * valueBytes);
    await waitUntilSmall(file);
    expect(add.mock.calls.length).toBeGreaterThan(15);
    await commitQueue.queuedWrites;
  }
  store.close();
  expectIntact(file);
});

test('the next start continues to shrink a file', async () => {
  const { file, store } = openQueuedStore();
  fill(store);
  deleteMost(store);
  store.close();
  expect(sizeOf(file)).toBeGreaterThan(keys.length * valueBytes);
  openQueuedStore(file);
  await waitUntilSmall(file);
});

test('a file does not change while a backup is copying it, and shrinks afterwards', async () => {
  const { file, store, commitQueue } = openQueuedStore();
  const add = vi.spyOn(commitQueue, 'add');
  fill(store);
  writeFileSync(pauseRequestPath(file), '');
  const { size, mtimeMs } = statSync(file);
  deleteMost(store);
  await vi.waitFor(() => expect(add).toHaveResolved());
  expect(statSync(file)).toMatchObject({ size, mtimeMs });
  rmSync(pauseRequestPath(file));
  store.delete('missing');
  await waitUntilSmall(file);
});

test('an old file that is mostly empty is rewritten at the start, and then shrinks by itself', async () => {
  const { file, store } = openQueuedStore(createOldFile(deleteMost));
  await waitUntilSmall(file);
  fill(store);
  deleteMost(store);
  await waitUntilSmall(file);
  store.close();
  expectIntact(file);
});

test('a damaged old file is opened as it is', () => {
  const file = createOldFile(deleteMost);
  const size = sizeOf(file);
  writeFileSync(file, readFileSync(file).fill(0xaa, size - 10 * 4_096, size - 5 * 4_096));
  const onMigrationPostponed = vi.fn();
  const { store } = openQueuedStore(file, { onMigrationPostponed });
  expect(onMigrationPostponed.mock.calls).toMatchObject([[{ code: 'STORE_UNREADABLE' }]]);
  expect([sizeOf(file), store.get('keyed.order.9')]).toEqual([size, valueFor('keyed.order.9')]);
});

test("the manual's command makes any old file shrink, and refuses one that is in use", async () => {
  const manual = readFileSync(new URL('../../../docs/sqlite.md', import.meta.url), 'utf8');
  const [, script = ''] = /^node -e "(.*)" shop\.db$/m.exec(manual) ?? [];
  const file = createOldFile(() => {});
  const convert = () => execFileSync(process.execPath, ['-e', script, file], { stdio: 'pipe' });
  const running = openApplicationStore(file);
  expect(convert).toThrow('database is locked');
  running.close();
  convert();
  const { store } = openQueuedStore(file);
  deleteMost(store);
  await waitUntilSmall(file);
  store.close();
  expectIntact(file);
});
