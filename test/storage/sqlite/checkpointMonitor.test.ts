/** SQLite discards the errors of its automatic checkpoints, but the store reports them. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { closeDatabase, openSqlite } from '../../../storage/sqlite/database.ts';
import { Transactions } from '../../../storage/sqlite/transactions.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test.each([false, true])('a failing checkpoint is reported once, and no other (failing: %s)', (isFailing) => {
  const file = join(temporaryDirectory(), 'app.db');
  const db = openSqlite(file, { check: () => {}, createOrMigrate: () => {} });
  db.exec('CREATE TABLE page (data)');
  onTestFinished(() => void closeDatabase(db));
  const failures: unknown[] = [];
  const transactions = new Transactions(file, db, undefined, (error) => failures.push(error));
  const insert = db.prepare('INSERT INTO page VALUES (zeroblob(?))');
  db.exec('WITH RECURSIVE n(i) AS (SELECT 1 UNION SELECT i + 1 FROM n WHERE i < 500) INSERT INTO page SELECT i FROM n');
  // An unfinished read on the same connection makes every checkpoint fail, while commits still succeed.
  const rows = db.prepare('SELECT rowid FROM page').iterate([]);
  if (isFailing) rows.next();
  else expect([...rows]).toHaveLength(500);
  transactions.write(() => insert.run([9_000_000]).changes);
  for (let count = 0; count < 50; count++) transactions.write(() => insert.run([10_000]).changes);
  expect(failures).toMatchObject(isFailing ? [{ message: expect.stringContaining('locked') }] : []);
  expect([...rows].length > 0).toBe(isFailing);
});
