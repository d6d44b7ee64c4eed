/** A restore is all or nothing, and returns to the backup. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { encodeCbor } from '../../../../bus/codec.ts';
import { createClock } from '../../../../index.ts';
import { utf8 } from '../../../../protocol/bytes.ts';
import { readBackup, writeActorBackup } from '../../../../runtime/durable/admin/backup.ts';
import type { RestoreSettings } from '../../../../runtime/durable/admin/restore/target.ts';
import { restoreItems } from '../../../../runtime/durable/admin/restoreRecords.ts';
import { openItemSource, readDatabaseItems, readServerItems } from '../../../../runtime/durable/admin/stores.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import type { StoredItem } from '../../../../storage/actorStorage.ts';
import { shardNames } from '../../../../storage/commitLog/names.ts';
import { shardOf } from '../../../../storage/distributed/layout.ts';
import { encodeEntry } from '../../../../storage/entries.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { openApplicationStore } from '../../../../storage/sqlite/store.ts';
import { Transactions } from '../../../../storage/sqlite/transactions.ts';
import { checkpointedMs, numberedTokens } from '../../../support/durable/brokerScenario.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const slow = { tags: 'slow' };
const item = (
  kind: StoredItem['kind'],
  actor: string,
  name: string,
  data: Uint8Array = new Uint8Array(),
): StoredItem => ({ kind, actor, name, data });
const record = (key: string, actor = 'order') =>
  item('record', actor, key, encodeCbor({ key, senders: {}, entries: {} }));
const entry = (key: string, value: string) => item('entry', '', key, encodeEntry(key, key, value));
const singletonItem = (actor: string, processName = '', values: Record<string, string> = {}) => {
  const entries = Object.entries({ [`actor.${actor}`]: 'state', ...values }).map(([key, value]) => [
    key,
    encodeEntry(key, key, value),
  ]);
  return item('singleton', actor, processName, encodeCbor({ entries: Object.fromEntries(entries), inbox: [] }));
};
const withSideItems = (key: string) => [
  record(key),
  item('letter', 'order', key, utf8(key)),
  item('past', 'order', key, utf8(key)),
];

/** Returns a backup's reader. With `failsAt`, its second pass fails at that item. */
const readerOf = (items: readonly StoredItem[], failsAt?: number) => {
  let passCount = 0;
  return async function* (): AsyncGenerator<StoredItem> {
    const fails = ++passCount > 1 && failsAt !== undefined;
    yield* items.slice(0, fails ? failsAt : undefined);
    if (fails) throw new Error('interrupted');
  };
};

const collect = async (items: AsyncIterable<StoredItem>): Promise<readonly StoredItem[]> => {
  const list: StoredItem[] = [];
  for await (const next of items) list.push(next);
  return list;
};

const createTarget = (kind: 'a database' | 'a server') => {
  const network = memoryNetwork();
  const { clock, random, connect, settled } = network;
  const store = createMemoryStore();
  const place = kind === 'a server' ? { location: 'nats://memory', broker: connect() } : { location: 'memory', store };
  const read = () =>
    settled(collect(kind === 'a server' ? readServerItems(connect(), 'local', clock) : readDatabaseItems(store)));
  return {
    network,
    store,
    read,
    restore: (items: readonly StoredItem[], settings: Partial<RestoreSettings> = {}, failsAt?: number) =>
      settled(
        restoreItems(readerOf(items, failsAt), {
          ...place,
          replaces: false,
          clock: clock.clockOf(),
          random,
          ...settings,
        }),
      ),
    list: async (...kinds: StoredItem['kind'][]) =>
      (await read())
        .flatMap(({ kind, actor, name }) => (kinds.includes(kind) ? [`${kind} ${actor} ${name}`] : []))
        .sort(),
  };
};

const replaceAll = { replaces: true, deletesExtra: true };
const itemsOfA = ['letter order a', 'past order a', 'record order a'];

describe.each(['a database', 'a server'] as const)('in %s', (kind) => {
  test('nothing is restored if one of the actors exists, unless it may be replaced', slow, async () => {
    const { restore } = createTarget(kind);
    await restore([record('a')]);
    await expect(restore([record('b'), record('a')])).rejects.toMatchObject({ code: 'STATES_THERE' });
    expect(await restore([record('b')])).toBe(1);
    expect(await restore([record('b'), record('a')], { replaces: true })).toBe(2);
  });

  test('later actors are named, and deleted with their dead letters and history only on request', slow, async () => {
    const { restore, list } = createTarget(kind);
    await restore([...withSideItems('a'), ...withSideItems('b'), record('c', 'cart'), singletonItem('boss')]);
    const refusal = await restore(withSideItems('a'), { replaces: true }).catch((error: Error) => error.message);
    for (const name of ["order 'b'", "cart 'c'", 'boss', '--delete-extra']) expect(refusal).toContain(name);
    expect(await list('record')).toHaveLength(3);
    await restore(withSideItems('a'), replaceAll);
    expect(await list('record', 'letter', 'past')).toEqual(itemsOfA);
    expect(await restore(withSideItems('a'), { replaces: true })).toBe(1);
  });

  test('an interrupted restore can be run again, but not with another backup', slow, async () => {
    const { restore, list } = createTarget(kind);
    await expect(restore(withSideItems('a'), {}, 3)).rejects.toThrow('interrupted');
    await expect(restore([record('b')])).rejects.toMatchObject({ code: 'RESTORE_UNFINISHED' });
    expect(await restore(withSideItems('a'))).toBe(1);
    expect(await list('record', 'letter', 'past')).toEqual(itemsOfA);
  });
});

test('a database whose restore is unfinished cannot be backed up', slow, async () => {
  const place = join(temporaryDirectory(), 'actors.sqlite');
  const settings = { location: place, replaces: false, clock: createClock(), random: createSeededRandom(1) };
  await expect(restoreItems(readerOf([record('a')], 1), settings)).rejects.toThrow('interrupted');
  await expect(openItemSource(place)).rejects.toMatchObject({ code: 'RESTORE_UNFINISHED' });
});

test.each([
  ['one name in two namespaces', 'a database', [record('a', 'shop=order'), record('b', 'bank=order')]],
  ['two values for one key', 'a database', [singletonItem('a', '', { k: '1' }), singletonItem('b', '', { k: '2' })]],
  ['a singleton under two system names', 'a server', [singletonItem('a', 'one'), singletonItem('a', 'two')]],
  ['a record above max_payload', 'a server', [record('a'), item('record', 'order', 'b', new Uint8Array(2 ** 20))]],
] as const)('a backup with %s is refused before %s is changed', async (_, kind, items) => {
  const { restore, store, network } = createTarget(kind);
  await expect(restore(items)).rejects.toMatchObject({ code: 'RESTORE_UNSUITABLE' });
  expect([store.keys(''), network.server.streams.size]).toEqual([[], 0]);
});

test('the entries of world.store return to the backup', async () => {
  const { restore, store, read } = createTarget('a database');
  store.putAll({ kept: 'old', 'letters.order': 'internal' });
  const backup = await read();
  store.putAll({ kept: 'new', later: 'new' });
  await expect(restore(backup)).rejects.toMatchObject({ code: 'STATES_THERE' });
  await restore(backup, { replaces: true });
  expect(['kept', 'later', 'letters.order'].map((key) => store.get(key))).toEqual(['old', undefined, 'internal']);
});

test("a node's own entries are neither saved nor rolled back", async () => {
  const { store, read, restore } = createTarget('a database');
  store.putAll({ 'election.term': 7, secret: 'key' });
  expect(await read()).toEqual([]);
  const warnings: string[] = [];
  const backup = [record('a'), item('store', '', ''), entry('secret', 'old')];
  await restore(backup, { replaces: true, onWarning: (warning) => warnings.push(warning) });
  expect([store.get('election.term'), store.get('secret')]).toEqual([7, 'key']);
  expect(warnings).toEqual([expect.stringContaining("a node's store")]);
});

test('a singleton keeps its entries of world.store on its way to a server and back', slow, async () => {
  const [server, database] = [createTarget('a server'), createTarget('a database')];
  await server.restore([singletonItem('boss', 'one'), item('store', '', ''), entry('cursor', '7')]);
  await database.restore(await server.read());
  expect(database.store.get('cursor')).toBe('7');
});

test('the shard count returns to the backup, and other namespaces are left alone', slow, async () => {
  const { restore, list } = createTarget('a server');
  await restore([record('a'), record('x', 'bank=account'), item('shards', 'order', '4')]);
  expect(await list('shards')).toContain('shards order 4');
  await restore([record('a'), item('shards', 'order', '2')], { replaces: true });
  expect(await list('shards', 'record')).toEqual(
    expect.arrayContaining(['shards order 2', 'record order a', 'record bank=account x']),
  );
});

test('a repair restores the lost shards, and does not revive actors that were deleted in others', slow, async () => {
  const { restore, list, network } = createTarget('a server');
  const { server, clock, settled } = network;
  const tokens = numberedTokens(8);
  const backup = [...tokens.map((token) => record(token)), item('shards', 'order', '2')];
  const lostTokens = tokens.filter((token) => shardOf(token, { storedShardCount: 2 }) === 1);
  await restore(backup);
  const owner = await settled(joinStorage(network));
  await settled(
    Promise.all(tokens.map((token) => owner.commit(token, lostTokens.includes(token) ? 'new' : undefined))),
  );
  await clock.advance(checkpointedMs);
  await settled(owner.placement.close());
  const { logs, records } = shardNames({ cluster: 'local', name: 'order' }, 1);
  for (const { name } of [logs, records]) server.streams.delete(name);
  await expect(restore(backup, {}, 2)).rejects.toThrow('interrupted');
  await restore(backup);
  expect(await list('record')).toEqual(lostTokens.map((token) => `record order ${token}`));
});

test('the appendix of a backup follows the trailer at which earlier releases stop', async () => {
  const file = join(temporaryDirectory(), 'backup');
  const items = [record('a'), item('store', '', ''), entry('cursor', '7')];
  await writeActorBackup(file, readerOf(items)(), 0);
  const lines = readFileSync(file, 'utf8').trim().split('\n');
  expect([lines[2], lines.at(-1)]).toEqual(['{"end":1,"continues":true}', expect.stringMatching(/^{"end":3,/)]);
  expect((await collect(readBackup(file))).map(({ kind }) => kind)).toEqual(['record', 'store', 'entry']);
  writeFileSync(file, lines.slice(0, 3).join('\n'));
  await expect(collect(readBackup(file))).rejects.toThrow('the rest of the file is missing');
});

test('history, dead letters and singletons share their commits in a database, and keep their order', slow, async () => {
  const location = join(temporaryDirectory(), 'store.db');
  const numbered = (kind: 'past' | 'letter') =>
    Array.from({ length: 600 }, (_, number) => item(kind, 'order', `key-${number % 100}`, utf8(String(number))));
  const singletons = Array.from({ length: 50 }, (_, number) => singletonItem(`office-${number}`));
  const items = [record('key-0'), ...numbered('past'), ...numbered('letter'), ...singletons];
  const commits = vi.spyOn(Transactions.prototype, 'writeTogether');
  onTestFinished(() => commits.mockRestore());
  for (const replaces of [false, true]) {
    commits.mockClear();
    await restoreItems(readerOf(items), { location, replaces, clock: createClock(), random: createSeededRandom(1) });
    expect(commits.mock.calls.length).toBeGreaterThan(0);
    expect(commits.mock.calls.length).toBeLessThan(40);
    const store = openApplicationStore(location);
    const restored = await collect(readDatabaseItems(store)).finally(() => store.close());
    const contentOf = (list: readonly StoredItem[], kind: string, name?: string) =>
      list.filter((other) => other.kind === kind && other.name === (name ?? other.name)).map(({ data }) => [...data]);
    expect(contentOf(restored, 'letter')).toEqual(contentOf(items, 'letter'));
    expect(contentOf(restored, 'past', 'key-99')).toEqual(contentOf(items, 'past', 'key-99'));
    expect([contentOf(restored, 'past').length, contentOf(restored, 'singleton').length]).toEqual([600, 50]);
  }
});
