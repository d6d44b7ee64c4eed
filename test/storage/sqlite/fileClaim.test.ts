/** What happens to an open store when something else touches its files. */
import { copyFileSync, cpSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { checkTree, createClock, createSystem, defineSupervisor } from '../../../index.ts';
import { pauseRequestPath } from '../../../storage/sqlite/checkpointPause.ts';
import { findAnyFileOwnershipError, hasLiveOwner } from '../../../storage/sqlite/fileClaim.ts';
import { openStore } from '../../../storage/sqlite/store.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const open = (file = join(temporaryDirectory(), 'app.db')) => {
  const store = openStore(file);
  onTestFinished(() => store.close());
  return { file, store };
};

test('a copy of the data folder leaves the original owned, and is not owned itself', () => {
  const { file, store } = open();
  const folder = temporaryDirectory();
  cpSync(dirname(file), folder, { recursive: true });
  expect(hasLiveOwner(file)).toBe(process.platform === 'linux');
  expect(hasLiveOwner(join(folder, 'app.db'))).toBe(false);
  expect(store.failure).toBeUndefined();
});

test.each(['', '-wal', '-owner'])('a store refuses writes after app.db%s was replaced', (suffix) => {
  const { file, store } = open();
  copyFileSync(file + suffix, `${file}.copy`);
  renameSync(`${file}.copy`, file + suffix);
  expect(store.failure).toMatchObject({ code: 'STORE_FAILED' });
  expect(() => store.put('a.b', 1)).toThrow('deleted or replaced');
});

test('a store accepts writes again when its folder returns, unless it had another owner meanwhile', () => {
  const { file, store } = open();
  const elsewhere = join(temporaryDirectory(), 'unmounted');
  renameSync(dirname(file), elsewhere);
  expect(() => store.put('a.b', 1)).toThrow('deleted or replaced');
  renameSync(elsewhere, dirname(file));
  store.put('a.b', 2);
  expect(store.failure).toBeUndefined();
  renameSync(dirname(file), elsewhere);
  rmSync(join(elsewhere, 'app.db-owner'));
  renameSync(elsewhere, dirname(file));
  expect(() => store.put('a.b', 3)).toThrow('deleted or replaced');
});

test('the acknowledged writes in a deleted log are saved to the main file', () => {
  const { file, store } = open();
  store.put('a.b', 1);
  rmSync(`${file}-wal`);
  expect(() => store.put('a.b', 2)).toThrow('deleted or replaced');
  copyFileSync(file, `${file}.copy`);
  expect(open(`${file}.copy`).store.get('a.b')).toBe(1);
});

test('deleted tables fail the health check and refuse writes', async () => {
  const file = join(temporaryDirectory(), 'tables.db');
  const tables = openTables(file, { clock: createClock(), schema: ['CREATE TABLE item (id)'] });
  onTestFinished(() => tables.close());
  rmSync(file);
  expect(findAnyFileOwnershipError()).toMatchObject({ code: 'STORE_FAILED' });
  await expect(tables.write(() => tables.change('INSERT INTO item VALUES (1)'))).rejects.toThrow('deleted');
});

test("a deleted store fails the application's health check", async () => {
  const store = join(temporaryDirectory(), 'app.db');
  const system = await createSystem({
    store,
    tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [] }),
  });
  onTestFinished(async () => void (await system.stop()));
  expect(checkTree(system.tree()).ready).toBe(true);
  rmSync(store);
  expect(checkTree(system.tree())).toMatchObject({ ready: false, reason: expect.stringContaining('deleted') });
});

test('the main file does not change while a backup is copying it', { tags: 'slow' }, () => {
  const { file, store } = open();
  const { size } = statSync(file);
  writeFileSync(pauseRequestPath(file), '');
  for (let index = 0; index < 100; index++) store.put(`a.${index}`, new Uint8Array(50_000));
  expect(statSync(file).size).toBe(size);
  rmSync(pauseRequestPath(file));
  store.put('a.b', 1);
  expect(statSync(file).size).toBeGreaterThan(size);
});
