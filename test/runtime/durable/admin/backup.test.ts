/** The backup file format, and the check of stored states. stores.integration.test.ts covers backup and restore. */
import { chmodSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import { defineActor } from '../../../../index.ts';
import { isBackup, readBackup, writeActorBackup } from '../../../../runtime/durable/admin/backup.ts';
import { checkStoredActors } from '../../../../runtime/durable/admin/checkStored.ts';
import { encodeRecord } from '../../../../runtime/durable/record.ts';
import { encodeEntry } from '../../../../storage/entries.ts';
import { watchFolderFlushes } from '../../../support/faults/flushedFolders.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

/** A backup in format version 1. */
const lines = [
  '{"format":"isochron-actors","version":1,"madeAtMs":1798000000000}',
  '{"kind":"past","actor":"order","name":"a","data":"AQI="}',
  '{"kind":"letter","actor":"order","name":"a","data":"AwQ="}',
  '{"kind":"record","actor":"books=order","name":"b=207","data":"BQY=","dueMs":1798000060000}',
  '{"end":3}',
];
const written = (...text: readonly string[]): string => {
  const file = join(temporaryDirectory(), 'orders.backup');
  writeFileSync(file, text.map((line) => `${line}\n`).join(''));
  return file;
};
const itemsIn = async (file: string) => {
  const items = [];
  for await (const item of readBackup(file)) items.push(item);
  return items;
};

test('a backup in format version 1 can be read', async () => {
  const file = written(...lines);
  expect(await isBackup(file)).toBe(true);
  expect(await itemsIn(file)).toEqual([
    { kind: 'past', actor: 'order', name: 'a', data: Uint8Array.of(1, 2) },
    { kind: 'letter', actor: 'order', name: 'a', data: Uint8Array.of(3, 4) },
    { kind: 'record', actor: 'books=order', name: 'b=207', data: Uint8Array.of(5, 6), dueMs: 1_798_000_060_000 },
  ]);
});

test('a line that no backup can have is rejected without being read to its end', async () => {
  const file = written(...lines.slice(0, 2));
  // The zeros take no disk space, and exceed the longest string that V8 can hold.
  truncateSync(file, 600_000_000);
  await expect(itemsIn(file)).rejects.toThrow(':3: this line is damaged');
});

test('a backup that is truncated, damaged or from a later version is rejected with the reason', async () => {
  await expect(itemsIn(written(...lines.slice(0, 3)))).rejects.toThrow(':3: the rest of the file is missing');
  await expect(itemsIn(written(...lines.slice(0, 2), '{"kind":', '{"end":2}'))).rejects.toThrow(
    ':3: this line is damaged',
  );
  await expect(itemsIn(written('{"format":"isochron-actors","version":3,"madeAtMs":1}'))).rejects.toThrow(
    'later version',
  );
  await expect(itemsIn(written('{}'))).rejects.toThrow('not a backup of actors');
});

/** Yields history entries. A long name makes a large line, and is cheaper to encode than as much data. */
async function* historyItems(count: number, nameLength = 0) {
  for (let index = 0; index < count; index++)
    yield { kind: 'past', actor: 'order', name: `key-${index}`.padEnd(nameLength), data: Uint8Array.of(1) } as const;
}

test('a backup survives a power cut once it has been written', async () => {
  const folder = temporaryDirectory();
  const durableNames = watchFolderFlushes();
  await writeActorBackup(join(folder, 'monday'), historyItems(1), 0);
  expect(durableNames(folder)).toEqual(['monday']);
  await writeActorBackup(join(folder, 'tuesday'), historyItems(1), 0);
  expect(durableNames(folder)).toEqual(['monday', 'tuesday']);
});

test('a backup can be written to a folder that its user may not read, and therefore cannot flush', async () => {
  const folder = temporaryDirectory();
  const file = join(folder, 'monday');
  chmodSync(folder, 0o300);
  await writeActorBackup(file, historyItems(1), 0).finally(() => chmodSync(folder, 0o700));
  expect(await itemsIn(file)).toHaveLength(1);
});

test('the checksum covers a backup that is written in several parts', async () => {
  const file = join(temporaryDirectory(), 'large');
  await writeActorBackup(file, historyItems(5, 500_000), 0);
  expect(await itemsIn(file)).toHaveLength(5);
  writeFileSync(file, readFileSync(file, 'utf8').replace('key-0', 'key-9'));
  await expect(itemsIn(file)).rejects.toThrow('its checksum does not match');
});

test('actors of another service with the same name do not count as incompatible', async () => {
  const machineOf = (state: string) => setup({}).createMachine({ initial: state, states: { [state]: {} } });
  const order = defineActor({ name: 'order', machine: machineOf('paid'), durable: { version: 1 } });
  const item = (actor: string, name: string, value: string) => {
    const state = { value, context: {}, history: {}, delayed: [], invoked: [] };
    const entry = `actor.order/${name}`;
    const entries = { [entry]: encodeEntry(name, entry, { version: 1, state }) };
    return { kind: 'record', actor, name, data: encodeRecord({ key: name, entries, senders: {} }) } as const;
  };
  const check = async (...items: readonly ReturnType<typeof item>[]) => {
    const all = async function* () {
      yield* items;
    };
    return (await checkStoredActors([order], all())).checked[0];
  };
  const [own, other] = [item('order', 'a', 'paid'), item('books=order', 'b', 'printed')];
  expect(await check(own, other)).toEqual({ actor: 'order', total: 1, stuck: [] });
  expect(await check(own, item('order', 'c', 'open'))).toMatchObject({ total: 2, stuck: [{ keys: ['c'] }] });
  expect(await check(other)).toMatchObject({ total: 1, stuck: [{ keys: ['b'] }] });
});

test('an earlier backup is kept if replacing it would lose all actors or all data', { tags: ['slow'] }, async () => {
  const data = Uint8Array.of(1);
  const contents = [
    [{ kind: 'shards', actor: 'order', name: '', data }],
    [{ kind: 'letter', actor: 'order', name: 'a', data }],
    [
      {
        kind: 'record',
        actor: 'order',
        name: 'a',
        data: encodeRecord({ key: 'a', entries: { a: data }, senders: {} }),
      },
    ],
  ] as const;
  for (const [earlierRank, earlier] of contents.entries())
    for (const [laterRank, later] of contents.entries()) {
      const file = join(temporaryDirectory(), 'nightly');
      await writeActorBackup(file, Readable.from(earlier), 0);
      const keptFiles: string[] = [];
      await writeActorBackup(file, Readable.from(later), 0, undefined, (keptFile) => keptFiles.push(keptFile));
      expect(await itemsIn(file)).toMatchObject(later);
      expect(await Promise.all(keptFiles.map(itemsIn))).toMatchObject(laterRank < earlierRank ? [earlier] : []);
    }
});
