/** A backup is a snapshot only if each copy reports every change between two of its passes. */
import { describe, expect, test } from 'vitest';
import { decodeCbor, encodeCbor } from '../../../bus/codec.ts';
import { utf8 } from '../../../protocol/bytes.ts';
import type { SingletonItem } from '../../../storage/actorStorage.ts';
import { Bucket } from '../../../storage/distributed/bucket.ts';
import { actorsBucket } from '../../../storage/distributed/layout.ts';
import { inboxStream, inboxSubject, stateKey } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { createKeyedCopy, createSingletonCopy } from '../../../storage/distributed/stateCopies.ts';
import { encodeEntry } from '../../../storage/entries.ts';
import { pageToken } from '../../../storage/tokens.ts';
import { delay } from '../../../timing/waiting.ts';
import { checkpointedMs, type MemoryNetwork, onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };

describe('keyed actors', () => {
  const startCopy = async (network: MemoryNetwork) => {
    const broker = network.connect();
    const owner = await joinStorage(network);
    const context = { broker, clock: network.clock, address: { ...address, shardCount: 1, storedShardCount: 1 } };
    const copy = createKeyedCopy(context, (data) => () => data);
    /** Returns whether a pass finds a change, and checks that the next one finds none. */
    const hasChanged = async (): Promise<boolean> => {
      const result = await copy.update();
      expect(await copy.update()).toBe(false);
      return result;
    };
    const texts = () => Object.fromEntries(Array.from(copy.items(), ({ name, data }) => [name, textOf(data)]));
    return { ...owner, copy, hasChanged, texts };
  };

  test('a creation, an update and a deletion each count as a change', () =>
    onMemoryBroker(1, async (network) => {
      const { commit, hasChanged, texts } = await startCopy(network);
      expect(await hasChanged()).toBe(true);
      for (const text of ['created', 'updated', undefined]) {
        await commit('a', text);
        expect([await hasChanged(), texts()]).toEqual([true, text === undefined ? {} : { a: text }]);
      }
    }));

  test('an actor that is created and deleted between two passes counts as a change', () =>
    onMemoryBroker(1, async (network) => {
      const { commit, hasChanged } = await startCopy(network);
      await commit('a', 'stays');
      await hasChanged();
      await commit('b', 'brief');
      await commit('b', undefined);
      expect(await hasChanged()).toBe(true);
    }));

  test('a checkpoint does not count as a change', () =>
    onMemoryBroker(1, async (network) => {
      const { commit, hasChanged } = await startCopy(network);
      await commit('a', 'stays');
      await commit('b', 'brief');
      await commit('b', undefined);
      await hasChanged();
      await delay(network.clock, checkpointedMs);
      expect(await hasChanged()).toBe(false);
    }));

  test('a record comes with its due time and its pages, which are not actors themselves', () =>
    onMemoryBroker(1, async (network) => {
      const { commit, copy } = await startCopy(network);
      await commit('a', 'record', { dueMs: 9_000_000 });
      await commit(pageToken('a', 1), 'page');
      await copy.update();
      const [item, ...others] = copy.items();
      expect([item, others]).toMatchObject([{ kind: 'record', actor: 'order', name: 'a', dueMs: 9_000_000 }, []]);
      expect([0, 1].map((slot) => textOf(item?.readPage?.(slot)))).toEqual([undefined, 'page']);
    }));
});

describe('a singleton', () => {
  const startCopy = async ({ connect, clock }: MemoryNetwork) => {
    const broker = connect();
    await broker.createBucket(actorsBucket(address.cluster));
    await broker.createStream({ name: inboxStream(address), subject: inboxSubject(address) });
    const bucket = new Bucket(broker, actorsBucket(address.cluster));
    const copy = createSingletonCopy({ broker, address, clock });
    return {
      copy,
      store: (data: Uint8Array) => bucket.stream.append({ subject: bucket.subjectOf(stateKey(address)), data }),
      send: (text: string, condition = {}) =>
        broker.stream(inboxStream(address)).append({ subject: inboxSubject(address), data: utf8(text) }, condition),
      read: async () => {
        await copy.update();
        await copy.readInbox?.();
        const [item] = copy.items();
        expect(item).toMatchObject({ kind: 'singleton', actor: 'order', name: '' });
        const { entries, inbox } = decodeCbor(item!.data) as SingletonItem;
        return {
          entries: Object.fromEntries(Object.entries(entries).map(([key, data]) => [key, [...data]])),
          inbox: inbox.map(({ data, id }) => [textOf(data), id]),
        };
      },
    };
  };
  const recordOf = (handled: number) => encodeCbor({ fence: 1, handled, entries: { state: Uint8Array.of(handled) } });

  test('counts as changed until its inbox has been read, and after each commit', () =>
    onMemoryBroker(1, async (network) => {
      const { copy, store } = await startCopy(network);
      await store(recordOf(0));
      expect([await copy.update(), await copy.update()]).toEqual([true, true]);
      await copy.readInbox?.();
      expect(await copy.update()).toBe(false);
      await store(recordOf(0));
      expect([await copy.update(), await copy.update()]).toEqual([true, false]);
    }));

  test('is copied with exactly the events that its state does not reflect', () =>
    onMemoryBroker(1, async (network) => {
      const { copy, store, send, read } = await startCopy(network);
      const handled = await send('first', { id: 'one' });
      expect(await read()).toEqual({ entries: {}, inbox: [['first', 'one']] });
      expect(await copy.update()).toBe(false);
      await send('second');
      await store(recordOf(handled));
      expect(await read()).toEqual({ entries: { state: [handled] }, inbox: [['second', '']] });
    }));

  test('with a damaged record is copied with those bytes and all of its events', () =>
    onMemoryBroker(1, async (network) => {
      const { store, send, read } = await startCopy(network);
      const damaged = Uint8Array.of(0x1c);
      await store(damaged);
      await send('first');
      expect(await read()).toEqual({
        entries: { 'actor.order': [...encodeEntry('order', 'actor.order', { damaged })] },
        inbox: [['first', '']],
      });
    }));
});
