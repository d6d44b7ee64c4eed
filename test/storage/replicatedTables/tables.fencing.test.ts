/** Who may append to the change log, when a write is acknowledged, and which entries a follower applies. */
import { expect, test, vi } from 'vitest';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import {
  type ChangeLog,
  type LogEntry,
  ReplicatedTables,
  type ReplicatedTablesOptions,
} from '../../../storage/replicatedTables/tables.ts';
import type { Tables } from '../../../storage/store.ts';
import { deferred } from '../../../timing/promises.ts';
import { memoryTables } from '../../support/memoryTables.ts';

const schema = ['CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL); CREATE TABLE item (name TEXT);'];
const add = (tables: Tables) => tables.write(() => tables.change('INSERT INTO item VALUES (?)', 'a'));
const countOf = (tables: Tables) => tables.rows('SELECT name FROM item').length;

/** Opens empty tables on a log without snapshots. The fixed seed gives all of them the same first position. */
const open = async (entries: LogEntry[], options: Partial<ReplicatedTablesOptions> = {}) => {
  const log: ChangeLog = {
    readState: async () => (entries.length === 0 ? {} : { newest: entries.at(-1)! }),
    append: async (bytes, position) => entries.push({ at: entries.length + 1, bytes, position }),
    writeSnapshot: async () => {},
    async *read(after) {
      yield* entries.filter(({ at }) => at > after);
    },
  };
  const tables = new ReplicatedTables({
    localTables: memoryTables(schema),
    log,
    version: 1,
    random: createSeededRandom(1),
    assertWriter: () => {},
    ...options,
  });
  await tables.writeSnapshot();
  return tables;
};

test('a node without the lease can neither write, take over nor remove the log', async () => {
  const entries: LogEntry[] = [];
  const tables = await open(entries, {
    assertWriter: () => {
      throw new Error('not the writer');
    },
  });
  const removeLog = vi.fn();
  await expect(add(tables)).rejects.toThrow('not the writer');
  await expect(tables.takeOver()).rejects.toThrow('not the writer');
  await expect(tables.restartLog(removeLog)).rejects.toThrow('not the writer');
  expect([entries, countOf(tables), removeLog.mock.calls]).toEqual([[], 0, []]);
});

test('a write is acknowledged only after the other nodes have it', async () => {
  const replicated = deferred<void>();
  const tables = await open([], { onStored: () => replicated.promise });
  const acknowledge = vi.fn();
  const written = add(tables).then(acknowledge);
  // This empty transaction queues behind the write, but has nothing to replicate.
  await tables.write(() => {});
  expect([countOf(tables), acknowledge.mock.calls]).toEqual([1, []]);
  replicated.resolve();
  await written;
});

test('a follower applies a repeated entry once, and nothing beyond a gap', async () => {
  const entries: LogEntry[] = [];
  const writer = await open(entries);
  await add(writer);
  await add(writer);
  const afterRepeat = await open([entries[0]!, ...entries]);
  await afterRepeat.catchUp();
  const afterGap = await open(entries.slice(1));
  await expect(afterGap.catchUp()).rejects.toThrow('entries are missing');
  expect([countOf(afterRepeat), countOf(afterGap)]).toEqual([2, 0]);
});
