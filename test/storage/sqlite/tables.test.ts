/** Tests local SQLite tables: batching of concurrent transactions, and durability of acknowledged writes. */

import { execFileSync } from 'node:child_process';
import fs, {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createClock } from '../../../index.ts';
import { silentLog } from '../../../runtime/observability/log/log.ts';
import { openStore } from '../../../storage/sqlite/store.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import type { StorageLog } from '../../../storage/store.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

/** Makes the next `fdatasync` call run `before` and then fail. */
const failNextSync = (before: () => void): void => {
  const { fdatasync } = fs;
  const set = (sync: unknown): void => {
    fs.fdatasync = sync as typeof fdatasync;
    syncBuiltinESMExports();
  };
  set((_: number, done: (error: Error) => void) => {
    set(fdatasync);
    before();
    setImmediate(() => done(Object.assign(new Error('EIO: i/o error, fdatasync'), { code: 'EIO' })));
  });
};

const schema = ['CREATE TABLE item (number INTEGER);'];
const opened = () => openTables(':memory:', { clock: createClock(), schema });

test('of many concurrent transactions, the first are acknowledged before the last begin', async () => {
  const tables = opened();
  let begun = 0;
  const works = Array.from({ length: 100 }, () => tables.write(() => ++begun));
  expect(await works[0]).toBe(1);
  expect(begun).toBeLessThan(100);
  await Promise.all(works);
  expect(begun).toBe(100);
  tables.close();
});

test('closing the tables commits all pending transactions', async () => {
  const tables = opened();
  const works = Array.from({ length: 100 }, (_, i) =>
    tables.write(() => tables.change('INSERT INTO item VALUES (?)', i)),
  );
  tables.close();
  expect(await Promise.all(works)).toEqual(works.map(() => 1));
});

test('a read-only transaction waits for the disk only if uncommitted changes precede it', async () => {
  let commit = (): void => undefined;
  const clock = {
    after: (_delayMs: number, run: () => void) => {
      commit = run;
      return {};
    },
  };
  const tables = openTables(join(temporaryDirectory(), 'tables.sqlite'), { clock, schema });
  const events: string[] = [];
  const read = (name: string) =>
    tables.write(() => tables.rows('SELECT count(*) FROM item')).then((rows) => events.push(`${name} ${rows}`));
  const first = read('first');
  commit();
  // The sync completes in a later turn of the event loop.
  await new Promise<void>((resolve) => process.nextTick(resolve));
  expect(events).toEqual(['first 0']);
  const added = tables.write(() => tables.change('INSERT INTO item VALUES (1)')).then(() => events.push('added'));
  commit();
  const second = read('second');
  commit();
  await new Promise<void>((resolve) => process.nextTick(resolve));
  expect(events).toEqual(['first 0']);
  await Promise.all([first, added, second]);
  expect(events).toEqual(['first 0', 'added', 'second 1']);
  tables.close();
});

const onDisk = () => {
  const file = join(temporaryDirectory(), 'tables.sqlite');
  return {
    file,
    open: (log?: StorageLog) => openTables(file, { clock: createClock(), schema, log: log ?? silentLog }),
  };
};
const numbers = (tables: ReturnType<typeof openTables>) =>
  tables.rows('SELECT number FROM item ORDER BY number').flat();

test('after a failed sync the file is reopened, and writes that the disk lost are discarded', async () => {
  const { file, open } = onDisk();
  const events: string[] = [];
  const log = { error: (action: string) => events.push(action), info: (action: string) => events.push(action) };
  const tables = open(log);
  const add = (number: number) => tables.write(() => tables.change('INSERT INTO item VALUES (?)', number));
  await add(1);
  const saved = statSync(`${file}-wal`).size;
  // The pages that could not be written are also dropped from the page cache, as on btrfs.
  failNextSync(() => writeFileSync(`${file}-wal`, readFileSync(`${file}-wal`).fill(0, saved)));
  const lost = add(2);
  await expect(lost).rejects.toMatchObject({ code: 'STORE_FAILED' });
  await add(3);
  expect(events).toEqual(['store_failed', 'store_recovered']);
  expect([numbers(tables), await tables.findDamage()]).toEqual([[1, 3], undefined]);
  // Copy the files as a killed process would leave them.
  for (const end of ['', '-wal']) copyFileSync(`${file}${end}`, `${file}.killed${end}`);
  const next = openTables(`${file}.killed`, { clock: createClock(), schema });
  expect(numbers(next)).toEqual([1, 3]);
  next.close();
  tables.close();
});

test('the file stays locked for other processes after an integrity check and a backup', async () => {
  const { file, open } = onDisk();
  const tables = open();
  await tables.findDamage();
  for await (const _ of tables.copy());
  const other = `const D = require('libsql'); new D(${JSON.stringify(file)}).prepare('SELECT * FROM item').all([])`;
  expect(() => execFileSync(process.execPath, ['-e', other], { stdio: 'pipe' })).toThrow('database is locked');
  tables.close();
});

test('deleted data is soon erased from all files', { tags: 'slow' }, async () => {
  const { file, open } = onDisk();
  const tables = open();
  await tables.write(() => tables.change("INSERT INTO item VALUES ('the share of alice')"));
  await tables.write(() => tables.change('DELETE FROM item'));
  const found = () => ['', '-wal'].some((end) => readFileSync(`${file}${end}`).includes('the share of alice'));
  await until('it is gone', () => (found() ? undefined : true));
  tables.close();
});

const losses: [string, string, (file: string) => void][] = [
  ['is empty', 'the file is empty', (file) => truncateSync(file)],
  ['has zeros', 'not an Isochron store, or damaged', (file) => writeFileSync(file, new Uint8Array(8_192))],
  ['was truncated', 'damaged', (file) => truncateSync(file, 4_096)],
  ['is missing while its write-ahead log exists', 'the file is missing', (file) => renameSync(file, `${file}-wal`)],
];
test.each(losses)('a file that %s is not mistaken for a new one', async (_, reason, lose) => {
  const { file, open } = onDisk();
  const tables = open();
  await tables.write(() => tables.change('INSERT INTO item VALUES (1)'));
  tables.close();
  openStore(`${file}.store`).close();
  for (const [one, openAgain] of [
    [file, open],
    [`${file}.store`, () => openStore(`${file}.store`)],
  ] as const) {
    lose(one);
    const error = expect.objectContaining({ code: 'STORE_UNREADABLE', message: expect.stringContaining(reason) });
    expect(openAgain).toThrow(error);
    expect(openAgain).toThrow(one);
    // A second attempt fails in the same way.
    expect(openAgain).toThrow(error);
  }
});

test('opens normally after a process was killed while creating the file', () => {
  for (const leftovers of [['.first'], ['.first', '']]) {
    const { file, open } = onDisk();
    for (const suffix of leftovers) writeFileSync(`${file}${suffix}`, '');
    open().close();
    expect(existsSync(`${file}.first`)).toBe(false);
    expect(statSync(file).size).toBeGreaterThan(0);
  }
});

test('a store is created without a rename, which Windows refuses while SQLite has the file open', () => {
  const file = join(temporaryDirectory(), 'store.sqlite');
  const rename = vi.spyOn(fs, 'renameSync');
  syncBuiltinESMExports();
  onTestFinished(() => {
    rename.mockRestore();
    syncBuiltinESMExports();
  });
  openStore(file).close();
  expect(rename).not.toHaveBeenCalled();
  expect(readdirSync(dirname(file))).toEqual(['store.sqlite']);
});
