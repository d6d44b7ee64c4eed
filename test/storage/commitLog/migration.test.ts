/** The migration from the stream-per-shard layout, on the in-memory broker. */
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import type { StoredItem } from '../../../storage/actorStorage.ts';
import { findUnmigrated, migrate } from '../../../storage/commitLog/migration.ts';
import { recordSubject, shardConfig, shardOf, shardStream } from '../../../storage/distributed/layout.ts';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { numberedTokens } from '../../support/durable/brokerScenario.ts';
import { selectLayout } from '../../support/durable/layouts.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'books=order' };
const dueMs = 9_000_000;

const withOldData = async () => {
  const network = memoryNetwork();
  const { connect, clock, settled } = network;
  const join = () => joinStorage(network, { name: address.name });
  const write = async (): Promise<void> => {
    await selectLayout('stream-per-shard', connect(), address);
    const { commit, storage, placement } = await join();
    for (const token of ['a', 'b', 'c']) {
      await commit(token, token, token === 'a' ? { dueMs } : {});
      for (const id of ['1', '2']) {
        await storage.history.add(token, utf8(`step ${id}`));
        await storage.deadLetters.add(token, [{ id, data: utf8(`letter ${id}`) }]);
      }
    }
    await placement.close();
  };
  const backup = async () => {
    const items: StoredItem[] = [];
    for await (const { readPage: _, ...item } of readSharedItems(connect(), 'local', clock)) items.push(item);
    const keyOf = ({ kind, name }: StoredItem): string => (kind === 'record' ? kind + name : kind);
    return items.sort((a, b) => keyOf(a).localeCompare(keyOf(b)));
  };
  await settled(write());
  return { ...network, join, backup };
};

test('a migration that is killed again and again loses nothing, and never allows both layouts', async () => {
  const { connect, clock, server, settled, join, backup } = await withOldData();
  const before = await settled(backup());
  expect(before).toHaveLength(15);
  const oldStream = connect().stream(shardStream(address, shardOf('a')));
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
    expect(await settled(backup())).toEqual(before);
    const hasCopies = [...server.streams].some(([name, log]) => name.includes('-store-') && log.state().messages > 0);
    const write = () => oldStream.append({ subject: recordSubject(address, 'a'), data: utf8('fork') });
    if (hasCopies) await expect(settled(write())).rejects.toMatchObject({ kind: 'unavailable' });
  }
  expect(kills).toBeGreaterThan(15);
  expect(server.streams.size).toBe(7);
  await expect(settled(connect().createStream(shardConfig(address, 0)))).rejects.toThrow('overlap');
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
  server.streams.delete(shardStream(address, shardOf('a')));
  await expect(settled(migrate({ broker: connect(), address, clock }))).rejects.toMatchObject({ code: 'STORAGE_LOST' });
});

test.each([1, 2, 3, 4, 5, 6])(
  'a deposed leader that answers read %i of an old stream neither hides a change nor undoes a deletion',
  async (staleReadNumber) => {
    const network = memoryNetwork();
    const { connect, clock, server, settled } = network;
    Object.assign(server, { shardCount: 1, provesReads: false });
    await settled(selectLayout('stream-per-shard', connect(), address));
    const name = shardStream(address, 0);
    const [deleted = '', changed = ''] = numberedTokens(200).filter((token) => shardOf(token) === 0);
    const write = (token: string, text: string) =>
      settled(
        connect()
          .stream(name)
          .append({ subject: recordSubject(address, token), data: utf8(text) }),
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
