/** Request ids in pages: what a request writes, and that deduplication, deletion and backups stay exact. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { keyed } from '../../../../../index.ts';
import { syntheticSenderId } from '../../../../../runtime/durable/activation/outcomes.ts';
import { withInlinePages } from '../../../../../runtime/durable/activation/requests/inlinePages.ts';
import { RequestTable } from '../../../../../runtime/durable/activation/requests/requestTable.ts';
import { restoreItems } from '../../../../../runtime/durable/admin/restoreRecords.ts';
import { decodeRecord } from '../../../../../runtime/durable/record.ts';
import { createSeededRandom } from '../../../../../runtime/world/random.ts';
import type { StoredItem } from '../../../../../storage/actorStorage.ts';
import { Shard } from '../../../../../storage/distributed/ownership/shard.ts';
import { readSharedItems } from '../../../../../storage/distributed/storedItems.ts';
import { LocalPartition } from '../../../../../storage/embedded/partition.ts';
import { readLocalItems } from '../../../../../storage/embedded/storedItems.ts';
import { StoreError } from '../../../../../storage/errors.ts';
import { expandPageChanges } from '../../../../../storage/tokens.ts';
import { counter } from '../../../../support/durable/counter.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../../support/durable/deployment.ts';

const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i);

const collect = async (items: AsyncIterable<StoredItem>): Promise<StoredItem[]> => {
  const list: StoredItem[] = [];
  for await (const item of items) list.push(item);
  return list;
};

const startCounter = async (kind: StorageKind, definition = counter) => {
  const { start, settle, connect, clock } = createDeployment(kind);
  let process = await start([keyed(definition)]);
  const request = (id: number) =>
    process.system.actor(definition, 'a').request({ type: 'add', by: 1 }, { id: `${id}` });
  return {
    settle,
    clock,
    connect,
    request,
    process: () => process,
    /** The reply to a first attempt equals its id, as long as no request has been handled twice. */
    counts: async (ids: readonly number[]) =>
      (await settle(Promise.all(ids.map(request)))).map(({ reply }) => reply?.count),
    items: () => (kind === 'a broker' ? readSharedItems(connect(), 'local', clock) : readLocalItems(process.store)),
    crash: async () => {
      process.kill();
      process = await start([keyed(definition)]);
    },
  };
};

test('a table that is reloaded from its pages equals one that stayed in memory', { tags: 'slow' }, () => {
  const random = createSeededRandom(1);
  const pages = new Map<number, Uint8Array | undefined>();
  const reference = new RequestTable();
  let table = new RequestTable();
  let id = 0;
  for (let commit = 0; commit < 200; commit++) {
    const requestCount = commit === 100 ? 1_700 : 1 + random.fraction() * 20;
    for (const _ of range(1, requestCount)) {
      const replyBytes = ++id % 997 === 0 ? 32_000 : id % 50;
      const details = { fingerprint: id, reply: replyBytes === 0 ? undefined : new Uint8Array(replyBytes).fill(id) };
      for (const target of [table, reference]) target.add(syntheticSenderId('request', `${id}`), true, details);
    }
    table.flushLongTails(pages);
    const stored = table.toPaged();
    table = new RequestTable();
    expect(table.loadPages(stored, (slot) => pages.get(slot))).toBeUndefined();
    const [actual, expected] = [table, reference].map((source) =>
      Buffer.concat(Object.values(source.toInline()).flat()).toString('hex'),
    );
    expect(actual).toBe(expected);
  }
});

describe.each(storageKinds)('on %s', { tags: 'slow' }, (kind) => {
  test('a request writes less than 2 KB, and the last 1,000 keep their replies after a crash', async () => {
    const { counts, crash, process, settle } = await startCounter(kind);
    await counts(range(1, 1_000));
    const commit = vi.spyOn(kind === 'a broker' ? Shard.prototype : LocalPartition.prototype, 'commit');
    for (const id of range(1_001, 1_050)) await counts([id]);
    const writes = commit.mock.calls.flat(2).flatMap(expandPageChanges);
    commit.mockRestore();
    expect(writes.length).toBeGreaterThan(50);
    expect(writes.reduce((sum, { data }) => sum + (data?.length ?? 0), 0) / 50).toBeLessThan(2_000);
    await crash();
    // This commit does not read the pages, and must preserve them.
    await settle(process().system.actor(counter, 'a').send({ type: 'note', note: 1 }));
    await crash();
    expect(await counts([51, 372, 373, 1_049])).toEqual([51, 372, 373, 1_049]);
    await expect(counts([50])).rejects.toMatchObject({ code: 'REPLY_EXPIRED' });
    expect((await settle(process().system.keys(counter))).total).toBe(1);
  });

  test('requests that are retried after a crash at any moment are handled once', async () => {
    const { counts, crash, request, clock } = await startCounter(kind);
    for (const round of range(0, 5)) {
      const ids = range(30 * round + 1, 30 * round + 30);
      for (const id of ids) void request(id);
      await clock.advance(round);
      await crash();
      expect(await counts(ids)).toEqual(ids);
    }
    expect(await counts(range(1, 181))).toEqual(range(1, 181));
  });

  test('a deleted actor leaves no page behind', async () => {
    const { counts, crash, process, settle, items } = await startCounter(kind);
    const storedSlots = async () => {
      const [item] = await settle(collect(items()));
      return range(0, 9).filter((slot) => item?.readPage?.(slot) !== undefined);
    };
    await counts(range(1, 100));
    expect(await storedSlots()).toEqual([0, 4]);
    await crash();
    await settle(process().system.forget(counter, 'a'));
    expect(await counts([7])).toEqual([1]);
    expect(await storedSlots()).toEqual([]);
  });

  test('a backup holds the ids in the format of release 0.5, from which they move to pages again', async () => {
    const source = await startCounter(kind);
    await source.counts(range(1, 100));
    const [{ data }, ...others] = (await source.settle(collect(withInlinePages(source.items())))) as [StoredItem];
    expect(others).toEqual([]);
    expect(Object.keys(decodeRecord(data).entries)).toEqual(
      ['', '.answers', '.replies'].map((suffix) => `actor.counter/a${suffix}`),
    );
    const { counts, crash, process } = await startCounter('a local store');
    // The first process has the same random seed as the source, and would be mistaken for it.
    await crash();
    process().store.put('keyed.counter.a', data);
    expect(await counts([1, 101])).toEqual([1, 101]);
    await crash();
    expect(process().store.keys('pg.')).toHaveLength(2);
    expect(await counts(range(1, 102))).toEqual(range(1, 102));
  });
});

describe('damage', { tags: 'slow' }, () => {
  const idPageKey = 'pg.counter.=p0a';
  const startDamaged = async (key: string, definition = counter) => {
    const testbed = await startCounter('a local store', definition);
    await testbed.counts(range(1, 100));
    testbed.process().store.put(key, new Uint8Array(9));
    await testbed.crash();
    return testbed;
  };

  test.each(['damaged', 'missing', 'unreadable'])(
    'if a page of ids is %s, no retry is handled again',
    async (fault) => {
      const { request, process, settle, items } = await startDamaged(idPageKey);
      const { store, system, logged } = process();
      if (fault === 'missing') store.delete(idPageKey);
      expect(await collect(withInlinePages(items()))).toMatchObject([
        { damage: expect.stringContaining('request ids') },
      ]);
      const actor = system.actor(counter, 'a');
      await settle(actor.send({ type: 'add', by: 1 }));
      if (fault === 'unreadable') {
        const get = vi.spyOn(LocalPartition.prototype, 'get');
        get.mockRejectedValue(new StoreError('STORE_UNREADABLE', 'app.db', 'damaged'));
        onTestFinished(() => get.mockRestore());
      }
      for (const id of [1, 2]) expect(await settle(request(id))).toMatchObject({ reason: 'unreadable' });
      expect((await settle(actor.request({ type: 'add', by: 1 }))).reply).toEqual({ count: 102 });
      expect(logged('state_waits')).toHaveLength(1);
    },
  );

  test("with `unreadable: 'restart'`, the actor continues without the lost ids", async () => {
    const durable = { ...counter.durable, version: 1, unreadable: 'restart' } as const;
    const { counts, process } = await startDamaged(idPageKey, { ...counter, durable });
    expect(await counts([101])).toEqual([101]);
    expect(process().logged('store_entry_damaged')).toHaveLength(1);
  });

  test('a damaged page of replies loses only those replies', async () => {
    const { counts } = await startDamaged('pg.counter.=p4a');
    await expect(counts([1])).rejects.toMatchObject({ code: 'REPLY_EXPIRED' });
    expect(await counts([101])).toEqual([101]);
  });

  test('a backup of an actor with lost ids accepts requests again', async () => {
    const { counts, process, items } = await startDamaged(idPageKey);
    const [{ data }] = (await collect(withInlinePages(items()))) as [StoredItem];
    process().store.put('keyed.counter.a', data);
    expect(await counts([101])).toEqual([101]);
  });

  test.each(['keyed.counter.a', idPageKey])('`forget` deletes all pages although %s is damaged', async (key) => {
    const { process, settle } = await startDamaged(key);
    await settle(process().system.forget(counter, 'a'));
    expect(process().store.keys('pg.')).toEqual([]);
  });
});

test('a restore deletes the pages of the record that it replaces', { tags: 'slow' }, async () => {
  const { counts, crash, process, settle, items, connect, clock } = await startCounter('a broker');
  await counts(range(1, 100));
  await process().stop();
  const backup = await settle(collect(withInlinePages(items())));
  const settings = {
    location: 'nats://memory',
    broker: connect(),
    clock: clock.clockOf(),
    random: createSeededRandom(9),
  };
  async function* readBackup(): AsyncGenerator<StoredItem> {
    yield* backup;
  }
  await settle(restoreItems(readBackup, { ...settings, replaces: true }));
  const [item] = await settle(collect(items()));
  expect(range(0, 9).filter((slot) => item?.readPage?.(slot) !== undefined)).toEqual([]);
  await crash();
  expect(await counts([1, 101])).toEqual([1, 101]);
});
