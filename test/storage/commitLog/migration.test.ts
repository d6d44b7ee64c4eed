/** The refusal and the migration of the layout with one stream per shard, on the in-memory broker. */
import { expect, test, vi } from 'vitest';
import { defineActor, keyed, singleton } from '../../../index.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import { restoreItems } from '../../../runtime/durable/admin/restoreRecords.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { findUnmigrated, migrate } from '../../../storage/commitLog/migration.ts';
import { LayoutRegistry } from '../../../storage/commitLog/registry.ts';
import {
  actorsBucket,
  baseSubject,
  dueHeader,
  hashSlots,
  lettersOf,
  shardOf,
} from '../../../storage/distributed/layout.ts';
import { findDataLosses } from '../../../storage/distributed/losses.ts';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { Watermarks } from '../../../storage/distributed/watermarks.ts';
import { numberedTokens } from '../../support/durable/brokerScenario.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment } from '../../support/durable/deployment.ts';
import { legacyRecordSubject, legacyShardConfig } from '../../support/durable/layouts.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'books=order' };
const dueMs = 9_000_000;

const tokens = ['a', 'b', 'c'];
const shardStream = (token: string): string => legacyShardConfig(address, shardOf(token)).name;
const history = { name: `isochron-local-past-${address.name}`, subject: `${baseSubject(address)}.past.>` };
const migrateCommand = "isochron migrate <server> --namespace 'books'";

/** The items that `withOldData` stores, in the order of its `backup`. */
const storedItems = [
  ...tokens.flatMap((token) => ['1', '2'].map((id) => ['letter', token, `letter ${id}`])),
  ...tokens.flatMap((token) => ['1', '2'].map((id) => ['past', token, `step ${id}`])),
  ...tokens.map((token) => ['record', token, token]),
];

const withOldData = async () => {
  const network = memoryNetwork();
  const { connect, clock, server, settled } = network;
  const join = () => joinStorage(network, { name: address.name });
  const write = async (): Promise<void> => {
    const broker = connect();
    const letters = lettersOf(address);
    await broker.createBucket(actorsBucket('local'));
    for (const config of [...hashSlots.map((shard) => legacyShardConfig(address, shard)), history, letters.config])
      server.create(config, false);
    const watermarks = new Watermarks({ broker, address, clock });
    for (const token of tokens) {
      const headers = token === 'a' ? { [dueHeader]: String(dueMs) } : {};
      const record = { subject: legacyRecordSubject(address, token), data: utf8(token), headers };
      watermarks.raise(shardStream(token), await broker.stream(shardStream(token)).append(record));
      for (const id of ['1', '2']) {
        server.log(history.name).append({ subject: history.subject.replace('>', token), data: utf8(`step ${id}`) });
        server.log(letters.config.name).append({ subject: letters.prefix + token, data: utf8(`letter ${id}`) });
      }
    }
    await watermarks.close();
  };
  const backup = async () => {
    const items: StoredItem[] = [];
    for await (const item of readSharedItems(connect(), 'local', clock)) items.push(item);
    const keyOf = ({ kind, name }: StoredItem): string => (kind === 'record' ? kind + name : kind);
    return items
      .sort((a, b) => keyOf(a).localeCompare(keyOf(b)))
      .map(({ kind, name, data }) => [kind, name, textOf(data)]);
  };
  await settled(write());
  return { ...network, join, backup };
};

const lastSeqsOf = ({ streams }: ReturnType<typeof memoryNetwork>['server']) =>
  Array.from(streams, ([name, log]) => [name, log.state().lastSeq]);

test('a definition in the old layout is not opened, backed up or restored, and nothing changes', async () => {
  const { clock, connect, random, server, settled, join, backup } = await withOldData();
  const before = lastSeqsOf(server);
  async function* readBackup(): AsyncGenerator<StoredItem> {
    yield { kind: 'record', actor: address.name, name: 'd', data: utf8('d') };
  }
  const target = { location: 'nats://memory', broker: connect(), clock, random, replaces: false };
  for (const action of [join, backup, () => restoreItems(readBackup, target)])
    await expect(settled<unknown>(action())).rejects.toThrow(migrateCommand);
  server.faults.overwriteRaceMs = 1;
  await expect(settled(join())).rejects.toThrow(
    `nats-server 2.10 or later, stop the application's processes, and run: ${migrateCommand}`,
  );
  expect(lastSeqsOf(server)).toEqual(before);
});

test('another namespace runs beside the old layout', async () => {
  const network = await withOldData();
  const { commit, read } = await network.settled(joinStorage(network, { name: 'shop=order' }));
  await network.settled(commit('a', 'new'));
  expect(await network.settled(read('a'))).toBe('new');
});

test.each([
  ['the old layout', 'isochron migrate'],
  ['a cluster of nats-server 2.9', 'need nats-server 2.10 or later'],
])('with %s, an application starts none of its actors', async (obstacle, message) => {
  const { server, start } = createDeployment();
  if (obstacle === 'the old layout') server.create(legacyShardConfig({ cluster: 'local', name: 'counter' }, 0), false);
  else server.faults.overwriteRaceMs = 1;
  const before = lastSeqsOf(server);
  const define = (name: string) => defineActor({ name, durable: { version: 1 }, machine: counter.machine });
  const children = [singleton(define('single')), keyed(define('new')), keyed(counter)];
  await expect(start(children, { namespace: '' })).rejects.toThrow(message);
  expect(lastSeqsOf(server)).toEqual(before);
});

test('a singleton and its dead letters are restored on a cluster of nats-server 2.9', async () => {
  const { clock, connect, server, settle, start } = createDeployment();
  server.faults.overwriteRaceMs = 1;
  const { system, stop } = await start([singleton(counter)]);
  await settle(Promise.resolve(system.actor(counter).send({ type: 'add', by: 1 })));
  await stop();
  const { config, prefix } = lettersOf({ cluster: 'local', name: 'counter' });
  server.create(config, false);
  server.log(config.name).append({ subject: `${prefix}counter`, data: utf8('letter') });
  const items: StoredItem[] = [];
  const backUp = async (): Promise<void> => {
    for await (const item of readSharedItems(connect(), 'local', clock)) items.push(item);
  };
  await settle(backUp());
  async function* readBackup() {
    yield* items;
  }
  server.streams.clear();
  const target = { location: 'nats://memory', broker: connect(), clock, random: createSeededRandom(1) };
  await settle(restoreItems(readBackup, { ...target, replaces: false }));
  expect(textOf(server.log(config.name).last(`${prefix}counter`)?.data)).toBe('letter');
});

test("a singleton's dead letters move to keyed actors of the same name only if that name is chosen", async () => {
  const network = memoryNetwork();
  const { clock, connect, server, settled } = network;
  const { config, prefix } = lettersOf(address);
  server.create(config, false);
  server.log(config.name).append({ subject: `${prefix}order`, data: utf8('letter') });
  const join = () => settled(joinStorage(network, { name: address.name }));
  await expect(join()).rejects.toThrow(`${migrateCommand} --actor order`);
  expect(await settled(findUnmigrated(connect(), 'local'))).toEqual([]);
  expect(await settled(findUnmigrated(connect(), 'local', 'order'))).toEqual([address.name]);
  await settled(migrate({ broker: connect(), address, clock }));
  expect(await settled((await join()).storage.deadLetters.count())).toBe(1);
});

test.each([
  [undefined, 'shards-32'],
  [4, 'shards-4'],
])('a migration to %s shards stores the state %s', async (shardCount, state) => {
  const { connect, clock, settled, backup } = await withOldData();
  await settled(migrate({ broker: connect(), address, clock }, shardCount));
  expect(await settled(new LayoutRegistry(connect(), address, clock).state())).toBe(state);
  expect(await settled(backup())).toEqual(storedItems);
});

test('a migration that is killed again and again loses nothing, and never allows both layouts', async () => {
  const { connect, clock, server, settled, join, backup } = await withOldData();
  const oldStream = connect().stream(shardStream('a'));
  let kills = 0;
  // Each run gets a few requests further than the one before.
  for (let limit = 1; (await settled(findUnmigrated(connect(), 'local'))).length > 0; limit += 1 + (limit >> 2)) {
    const own = clock.clockOf();
    const broker = connect(own);
    const submit = broker.submit.bind(broker);
    let count = 0;
    const killed = new Promise<void>((resolve) =>
      vi.spyOn(broker, 'submit').mockImplementation((operation, settle, published) => {
        if (++count <= limit) return submit(operation, settle, published);
        resolve();
      }),
    );
    await settled(Promise.race([killed.then(() => kills++), migrate({ broker, address, clock: own }).catch(() => {})]));
    await clock.advance(10);
    const items = await settled(backup()).catch(({ code }) => code);
    expect([storedItems, 'STORAGE_LAYOUT']).toContainEqual(items);
    const hasCopies = [...server.streams].some(([name, log]) => name.includes('-store-') && log.state().messages > 0);
    const write = () => oldStream.append({ subject: legacyRecordSubject(address, 'a'), data: utf8('fork') });
    if (hasCopies) await expect(settled(write())).rejects.toMatchObject({ kind: 'unavailable' });
  }
  expect(kills).toBeGreaterThan(15);
  expect(await settled(backup())).toEqual(storedItems);
  expect(server.streams.size).toBe(7);
  await expect(settled(connect().createStream(legacyShardConfig(address, 0)))).rejects.toThrow('overlap');
  const { read, partitionOf } = await settled(join());
  expect(await settled(read('c'))).toBe('c');
  expect((await settled((await settled(partitionOf('a'))).dueTimes())).get('a')).toBeCloseTo(dueMs, -2);
});

test('a definition does not open while its migration is unfinished', async () => {
  const { connect, clock, server, settled, join } = await withOldData();
  const broker = connect();
  const editSubjects = broker.editSubjects.bind(broker);
  vi.spyOn(broker, 'editSubjects').mockImplementation((...edit) => {
    server.faults.isFull = true;
    return editSubjects(...edit);
  });
  await expect(settled(migrate({ broker, address, clock }))).rejects.toMatchObject({ kind: 'full' });
  await expect(settled(join())).rejects.toThrow('Run `isochron migrate` again');
  server.faults.isFull = false;
  expect(await settled(migrate({ broker: connect(), address, clock }))).toEqual({ record: 3, past: 6, letter: 6 });
  const { storage } = await settled(join());
  expect((await settled(storage.history.read('b'))).map(textOf)).toEqual(['step 1', 'step 2']);
});

test('a definition with a lost stream is not migrated', async () => {
  const { connect, clock, server, settled } = await withOldData();
  server.streams.delete(shardStream('a'));
  await expect(settled(migrate({ broker: connect(), address, clock }))).rejects.toMatchObject({ code: 'STORAGE_LOST' });
});

test('a definition whose old streams were all deleted starts empty only after the loss is accepted', async () => {
  const { connect, clock, server, settled, join } = await withOldData();
  for (const name of server.streams.keys()) if (!name.startsWith('KV_')) server.streams.delete(name);
  await expect(settled(join())).rejects.toMatchObject({ code: 'STORAGE_LOST' });
  await settled(findDataLosses({ broker: connect(), clock, cluster: 'local', accepts: true }));
  expect(await settled((await settled(join())).scan())).toEqual({});
});

test.each([1, 2, 3, 4, 5, 6])(
  'a deposed leader that answers read %i of an old stream neither hides a change nor undoes a deletion',
  async (staleReadNumber) => {
    const network = memoryNetwork();
    const { connect, clock, server, settled } = network;
    Object.assign(server, { shardCount: 1, provesReads: false });
    const { name } = legacyShardConfig(address, 0);
    server.create(legacyShardConfig(address, 0), false);
    const [deleted = '', changed = ''] = numberedTokens(200).filter((token) => shardOf(token) === 0);
    const write = (token: string, text: string) =>
      settled(
        connect()
          .stream(name)
          .append({ subject: legacyRecordSubject(address, token), data: utf8(text) }),
      );
    await write(deleted, 'old');
    await write(changed, 'old');
    const outdated = server.log(name).snapshot();
    await write(deleted, '');
    await write(changed, 'new');
    let readCount = 0;
    server.responder = (read) => (read === name && ++readCount === staleReadNumber ? outdated : server.log(read));
    await settled(migrate({ broker: connect(), address, clock }));
    const { scan } = await settled(joinStorage(network, { name: address.name }));
    expect(await settled(scan())).toEqual({ [changed]: 'new' });
  },
);
