/** The list of changed keys in a SQLite file. `openStore` creates the layout of releases up to 0.5. */
import { join } from 'node:path';
import Database from 'libsql';
import { expect, onTestFinished, test } from 'vitest';
import { LocalRecordReader } from '../../../storage/embedded/recordReader.ts';
import { createMemoryStore } from '../../../storage/memory/store.ts';
import { openStoreCopy } from '../../../storage/sqlite/copyStore.ts';
import { openApplicationStore, openStore } from '../../../storage/sqlite/store.ts';
import type { Store } from '../../../storage/store.ts';
import { withoutPauses } from '../../../storage/turns.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const prefix = 'keyed.order.';
const state = Uint8Array.of(1);
const lost = 'the position is lost';
const newFile = (): string => join(temporaryDirectory(), 'app.db');

const closedAfterTest = (store: Store): Store => {
  onTestFinished(() => store.close());
  return store;
};

/** Returns a function that resumes from the saved position, and lists what it visits. */
const createConsumer = () => {
  let saved = {};
  return async (store: Store, turns = withoutPauses): Promise<readonly string[] | typeof lost> => {
    const visits: string[] = [];
    const follower = new LocalRecordReader(store, prefix).follow?.(saved, { bytes: () => state });
    const visitor = { set: (token: string) => visits.push(token), remove: (token: string) => visits.push(`-${token}`) };
    const position = await follower?.scan(visitor, turns);
    saved = { position, horizon: follower?.horizon };
    return position === undefined ? lost : visits;
  };
};

/** Runs statements as another program would. */
const withDatabase = <T>(file: string, work: (db: Database.Database) => T): T => {
  const db = new Database(file);
  try {
    return work(db);
  } finally {
    db.close();
  }
};

test('a file from before the list opens, and keeps its schema version when it gains one', async () => {
  const file = newFile();
  const readSchema = (db: Database.Database) => db.prepare('SELECT name FROM sqlite_schema').pluck().all([]).join();
  const old = openStore(file);
  old.put(`${prefix}a`, state);
  old.close();
  openApplicationStore(file).close();
  expect(withDatabase(file, readSchema)).not.toContain('changes_');
  const store = openApplicationStore(file);
  const consume = createConsumer();
  expect(await consume(store)).toEqual(['a']);
  store.close();
  expect(withDatabase(file, readSchema)).toContain('changes_6b657965642e6f726465722e');
  // Release 0.10 knows nothing of the list.
  withDatabase(file, (db) => {
    expect(db.prepare('SELECT * FROM meta').raw().all([])).toEqual([['schema', '1']]);
    db.exec(`INSERT INTO entry SELECT '${prefix}b', value FROM entry; DELETE FROM entry WHERE key = '${prefix}a'`);
  });
  expect(await consume(closedAfterTest(openApplicationStore(file)))).toEqual(['b', '-a']);
});

test('a postponed migration of the layout loses the position, and the list then starts again', async () => {
  const file = newFile();
  const consume = createConsumer();
  const old = openStore(file);
  await consume(old);
  old.close();
  const store = closedAfterTest(openApplicationStore(file));
  store.put(`${prefix}a`, state);
  expect(await consume(store)).toBe(lost);
  expect(await consume(store)).toEqual(['a']);
  store.delete(`${prefix}a`);
  expect(await consume(store)).toEqual(['-a']);
});

test('the list has each committed key of its own prefix once, even after a vacuum and a backup', async () => {
  const file = newFile();
  const store = closedAfterTest(openApplicationStore(file));
  const consume = createConsumer();
  store.changeList?.('keyed.Order.');
  await consume(store);
  for (let round = 0; round < 2; round++) {
    for (const key of [`${prefix}a`, 'keyed.Order.b', 'keyed.orders.c', `${prefix}a`]) store.put(key, state);
    store.purgeDeleted?.();
    openStoreCopy(file).close();
    expect(await consume(store)).toEqual(['a']);
  }
});

test('a transaction that does not fit lists none of its keys', async () => {
  const file = newFile();
  const store = closedAfterTest(openApplicationStore(file, { bytesMax: 100_000 }));
  const consume = createConsumer();
  await consume(store);
  const entries = Array.from({ length: 16 }, (_, i) => [prefix + i, new Uint8Array(10_000)]);
  expect(() => store.putAll(Object.fromEntries(entries))).toThrow(expect.objectContaining({ code: 'STORE_FULL' }));
  expect(store.keys(prefix)).toEqual([]);
  expect(await consume(store)).toEqual([]);
});

test('the list retains a million changes, and an older position is lost', async () => {
  const file = newFile();
  const consume = createConsumer();
  const first = openApplicationStore(file);
  await consume(first);
  first.close();
  // This row stands for the changes up to the one before the first trim that deletes anything.
  withDatabase(file, (db) => db.exec("INSERT INTO changes_6b657965642e6f726465722e VALUES (1000447, 'a', 0)"));
  const store = closedAfterTest(openApplicationStore(file));
  store.put(`${prefix}a`, state);
  expect(await consume(store)).toBe(lost);
});

test('a position is lost if the list in memory is trimmed while a scan is paused', { tags: 'slow' }, async () => {
  const store = createMemoryStore();
  const consume = createConsumer();
  await consume(store);
  store.put(`${prefix}a`, state);
  const entries = Object.fromEntries(Array.from({ length: 1_000 }, (_, i) => [prefix + i, state]));
  const enter = async (): Promise<void> => {
    for (let count = 0; count < 200; count++) store.putAll(entries);
  };
  expect(await consume(store, { enter })).toBe(lost);
});
