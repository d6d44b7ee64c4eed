/** Backups of SQL tables are verified before they are opened. */
import { readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { createClock } from '../../../index.ts';
import { openBackups } from '../../../storage/sqlite/backups.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import { withEachByteChanged } from '../../support/faults/changedBytes.ts';
import { watchFolderFlushes } from '../../support/faults/flushedFolders.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const clock = createClock();
const schema = ['CREATE TABLE holder (name TEXT)'];

const createBackup = async () => {
  const folder = temporaryDirectory();
  const tables = openTables(join(temporaryDirectory(), 'tables'), { clock, schema });
  onTestFinished(() => tables.close());
  await tables.write(() => tables.change("INSERT INTO holder VALUES ('anna')"));
  const backups = openBackups(folder, clock);
  await backups.write('daily', tables.copy());
  const readHolders = async () => {
    const copy = await backups.open('daily', schema);
    const rows = copy.rows('SELECT name FROM holder');
    copy.close();
    return rows;
  };
  return { backups, file: join(folder, 'daily'), readHolders, tables };
};

test('a change to any byte is refused', { tags: 'slow' }, async () => {
  const { backups, file, readHolders } = await createBackup();
  for (const offset of withEachByteChanged(file))
    await expect(readHolders(), `byte ${offset}`).rejects.toThrow('the backup is damaged');
  expect(backups.names()).toEqual(['daily']);
  expect(await readHolders()).toEqual([['anna']]);
});

test('a backup from release 0.9, which has no checksum, opens unless it is truncated', async () => {
  const { file, readHolders, tables } = await createBackup();
  await writeFile(file, tables.copy());
  expect(await readHolders()).toEqual([['anna']]);
  for (const size of [5_000, 4_096, 0]) {
    truncateSync(file, size);
    await expect(readHolders(), `${size} bytes`).rejects.toMatchObject({ code: 'STORE_UNREADABLE' });
  }
});

test('release 0.9 can open a backup, because SQLite ignores the checksum', async () => {
  const { file } = await createBackup();
  const copyFile = join(temporaryDirectory(), 'copy');
  writeFileSync(copyFile, readFileSync(file));
  const copy = openTables(copyFile, { clock, schema });
  onTestFinished(() => copy.close());
  expect(await copy.findDamage()).toBeUndefined();
  expect(copy.rows('SELECT name FROM holder')).toEqual([['anna']]);
});

test('a backup survives a power cut, and so does the folder that the first backup creates', async () => {
  const { tables } = await createBackup();
  const parent = temporaryDirectory();
  const folder = join(parent, 'backups');
  const durableNames = watchFolderFlushes();
  const backups = openBackups(folder, clock);
  await backups.write('monday', tables.copy());
  expect([durableNames(parent), durableNames(folder)]).toEqual([['backups'], ['monday']]);
  await backups.write('tuesday', tables.copy());
  expect(durableNames(folder)).toEqual(['monday', 'tuesday']);
});
