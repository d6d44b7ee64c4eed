/** The layout of an application's store, and its migration. `openStore` creates the layout of releases up to 0.5. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import Database from 'libsql';
import { expect, onTestFinished, test, vi } from 'vitest';
import { openStoreCopy } from '../../../storage/sqlite/copyStore.ts';
import { openApplicationStore, openStore } from '../../../storage/sqlite/store.ts';
import type { Store } from '../../../storage/store.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const valueBytes = 1_200;
const unreadable = expect.objectContaining({ code: 'STORE_UNREADABLE' });
const valueFor = (key: string): string => key.padEnd(valueBytes, '-');

const createFile = (open: typeof openStore, count: number): string => {
  const file = join(temporaryDirectory(), 'app.db');
  const keys = Array.from({ length: count }, (_, i) => `keyed.order.${i}`);
  const store = open(file);
  store.putAll({ ...Object.fromEntries(keys.map((key) => [key, valueFor(key)])), 'keyed-due.order.7': 2e12 });
  store.close();
  return file;
};

const countIntact = (store: Store): number =>
  store.keys('keyed.').filter((key) => store.get(key) === valueFor(key)).length;

const expectCompact = (file: string, count: number): void => {
  const store = openApplicationStore(file);
  expect(countIntact(store)).toBe(count);
  expect([...(store.dueIndex?.keysBetween('keyed-due.order.', 1e12, 3e12) ?? [])]).toEqual([['keyed-due.order.7']]);
  store.close();
  expect(statSync(file).size / count).toBeLessThan(1.5 * valueBytes);
};

test('a new store takes less than 1.5 times the size of its values', () => {
  expectCompact(createFile(openApplicationStore, 300), 300);
});

test('a migration that is killed after it has changed the file is completed by the next start', async () => {
  const file = createFile(openStore, 5_000);
  const { size } = statSync(file);
  const built = new URL('../../../dist/storage/sqlite/store.js', import.meta.url).href;
  const script = 'import(process.argv[1]).then((store) => store.openApplicationStore(process.argv[2]))';
  const child = spawn(process.execPath, ['-e', script, built, file], { stdio: 'inherit' });
  const exited = once(child, 'exit');
  while (statSync(file).size === size && child.exitCode === null) await nextTurn();
  child.kill('SIGKILL');
  await exited;
  expect(statSync(file).size).not.toBe(size);
  const copy = openStoreCopy(file);
  expect(copy.keys('keyed.')).toHaveLength(5_000);
  copy.close();
  expectCompact(file, 5_000);
  expect(existsSync(`${file}-journal`)).toBe(false);
});

test('without room for the migration, the store works in its old layout', () => {
  const file = createFile(openStore, 300);
  const onMigrationPostponed = vi.fn();
  const store = openApplicationStore(file, { bytesMax: statSync(file).size, onMigrationPostponed });
  expect(onMigrationPostponed.mock.calls).toMatchObject([[{ code: 'STORE_FULL' }]]);
  store.delete('keyed.order.0');
  store.close();
  expectCompact(file, 299);
});

const damageMiddle = (file: string): void => {
  writeFileSync(file, readFileSync(file).fill(0xaa, 50 * 4_096, 60 * 4_096));
};

test('a damaged file is not migrated', () => {
  const file = createFile(openStore, 300);
  damageMiddle(file);
  expect(() => openApplicationStore(file)).toThrow(unreadable);
});

test('a start does not read a damaged page, but an access, a backup and a check do', () => {
  const file = createFile(openApplicationStore, 300);
  damageMiddle(file);
  expect(() => openStoreCopy(file)).toThrow(unreadable);
  const store = openApplicationStore(file);
  onTestFinished(() => store.close());
  expect(() => store.get('keyed.order.145')).toThrow(unreadable);
  expect(() => store.next?.('keyed.', '', 300)).toThrow(unreadable);
  expect(store.get('keyed.order.0')).toBe(valueFor('keyed.order.0'));
  expect(() => store.put('keyed.order.145', 1)).toThrow(unreadable);
  store.put('keyed.order.0', 2);
  expect(store.get('keyed.order.0')).toBe(2);
});

test.each([
  [false, '1'],
  [true, '2'],
])('only a store with pages (%s) has a version that release 0.5 refuses', (hasPages, version) => {
  const file = createFile(openStore, 1);
  const store = openApplicationStore(file);
  if (hasPages) store.markAsPaged?.();
  store.close();
  const db = new Database(file);
  expect(db.prepare('SELECT * FROM meta').raw().all([])).toEqual([['schema', version]]);
  db.close();
});
