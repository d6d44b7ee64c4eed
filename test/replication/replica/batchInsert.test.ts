import { expect, it } from 'vitest';
import { BatchingTables, buildInsertStatements } from '../../../replication/replica/batchInsert.ts';
import { openTables } from '../../../storage/sqlite/tables.ts';
import { clock } from '../../support/replication/members.ts';

const into = buildInsertStatements('word', ['text', 'count'], 'text');

it('batched rows are visible to reads within the batch, and discarded if the work fails', async () => {
  const all = openTables(':memory:', { clock, schema: ['CREATE TABLE word (text TEXT UNIQUE, count INTEGER)'] });
  const tables = new BatchingTables(all);
  const counts = () => tables.rows('SELECT text, count FROM word ORDER BY count');
  const fill = () => {
    for (let i = 0; i < 40; i++) tables.insert(into, `word ${i % 35}`, i);
  };
  const write = (work: () => unknown) => Promise.all([all.write(() => tables.batch(work)), clock.advance(10)]);
  await write(() => {
    tables.insert(into, 'first', -1);
    expect(counts()).toEqual([['first', -1]]);
    tables.insert(into, 'second', -2);
    tables.change('DELETE FROM word WHERE count < 0');
    fill();
  });
  expect(counts().map(([, count]) => count)).toEqual(Array.from({ length: 35 }, (_, i) => i + 5));
  const failing = () => {
    tables.insert(into, 'third', 0);
    throw new Error('no');
  };
  await expect(write(failing)).rejects.toThrow('no');
  tables.insert(into, 'fourth', 99);
  expect(counts().slice(-2)).toEqual([
    ['word 4', 39],
    ['fourth', 99],
  ]);
  all.close();
});
