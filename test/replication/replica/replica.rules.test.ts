/** How a replica numbers its own changes, and which remote changes it accepts. */
import { expect, test } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { type ChangeEvent, toWire } from '../../../replication/messages/change.ts';
import { addVersion } from '../../../replication/messages/versions.ts';
import { replicaMigrations } from '../../../replication/replica/records.ts';
import { Replica, validateReceivedChange } from '../../../replication/replica/replica.ts';
import { memoryTables } from '../../support/memoryTables.ts';
import { changeOf, fileOf } from '../../support/replication/changes.ts';
import { verdictOf } from '../../support/verdict.ts';

const open = (nowMs = 5_000, tables = memoryTables(replicaMigrations)) => {
  const replica = new Replica('eu', tables, { now: () => nowMs }, true);
  const edit = async (text: string, modifiedMs = nowMs) =>
    (await replica.recordLocalChanges([{ file: { ...fileOf(text), modifiedMs }, stamp: text }]))[0]!;
  const receive = (...changes: ChangeEvent[]) =>
    replica.receive([{ region: 'us', changes: changes.map(toWire), storedMs: nowMs }], { stream: 's', sequence: 1 });
  return { replica, tables, edit, receive, record: () => replica.records.file('a.txt')! };
};

test('an edit after restoring the database replaces the versions that the backup lacks', async () => {
  const [original, backup] = [open(), open()];
  await Promise.all([original.edit('first'), backup.edit('first')]);
  await original.edit('second');
  const forgotten = await original.edit('third');
  const change = await open(6_000, backup.tables).edit('fourth');
  expect(addVersion([forgotten], change)).toEqual([change]);
});

test('an edit after a restart with an earlier wall clock gets a new number and replaces the last version', async () => {
  const { tables, replica, edit } = open();
  await edit('first');
  const restarted = open(1_000, tables);
  const second = await restarted.edit('second');
  expect([second.clock, restarted.record().versions]).toMatchObject([{ eu: 5_001 }, [{ clock: second.clock }]]);
  await replica.markMissing(['a.txt']);
  expect((await restarted.edit('third')).clock).toEqual({ eu: 5_002 });
});

test('a modification time in the future does not date a change ahead', async () => {
  expect((await open().edit('text', 9_000)).updatedAt.ms).toBe(5_000);
});

test.each([
  [true, 'none'],
  [false, 'undecided'],
])(
  'if a remote version has reached the disk (%s), the conflict with a local edit is %s',
  async (isWritten, conflict) => {
    const { replica, edit, receive, record } = open();
    const { clock } = await edit('first', 1);
    const remote = changeOf('us', 2_000, fileOf('remote'), { ...clock, us: 1 });
    await receive(remote);
    if (isWritten)
      await replica.markWritten([{ version: remote, scannedFile: { file: remote.file, stamp: 'remote' } }]);
    await edit('local');
    expect(record().conflict).toBe(conflict);
  },
);

test('a version that arrives while its predecessor is being written is still due', async () => {
  const { replica, receive, record } = open();
  const first = changeOf('us', 1);
  await receive(first, changeOf('us', 2, fileOf('newer'), { us: 2 }));
  await replica.markWritten([{ version: first, scannedFile: { file: first.file, stamp: 'first' } }]);
  expect(record().writeState).toBe('due');
});

test.each([
  [2, 2],
  [3, 1],
])("publishing message %i after reading message 1 skips no other replica's message", async (sequence, position) => {
  const { replica, receive } = open();
  await receive();
  await replica.markSent([], sequence);
  expect(replica.position?.sequence).toBe(position);
});

const { data: _data, ...withoutContent } = fileOf('text');

test.each([
  ['is dated an hour ahead', 'accepted', changeOf('us', 3_600_000)],
  ['is dated more than an hour ahead', 'CLOCK_AHEAD', changeOf('us', 3_600_001)],
  ['names another author', 'CHANGE_INVALID', changeOf('asia', 1)],
  ["lacks its author's counter", 'CHANGE_INVALID', changeOf('us', 1, fileOf('text'), { eu: 1 })],
  ['writes outside the folder', 'PATH_INVALID', changeOf('us', 1, fileOf('text', '../a'))],
  ['deletes outside the folder', 'PATH_INVALID', changeOf('us', 1, fileOf(undefined, '../a'))],
  ['has other content', 'HASH_MISMATCH', changeOf('us', 1, { ...fileOf('text'), data: utf8('test') })],
  ['has another size', 'HASH_MISMATCH', changeOf('us', 1, { ...fileOf('text'), size: 5 })],
  ['omits small content', 'CHANGE_INVALID', changeOf('us', 1, { ...withoutContent, size: 4_096 })],
  ['omits large content', 'accepted', changeOf('us', 1, { ...withoutContent, size: 4_097 })],
  [
    'has a path as its hash',
    'CHANGE_INVALID',
    changeOf('us', 1, { ...withoutContent, size: 4_097, hash: `../${withoutContent.hash}` }),
  ],
])('a remote change that %s: %s', async (_, verdict, change) => {
  expect(await verdictOf(() => validateReceivedChange(toWire(change), { region: 'us', storedMs: 0 }))).toBe(verdict);
});
