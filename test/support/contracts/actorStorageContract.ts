/** The contract of the storage ports of durable actors. It runs on SQLite, on the in-memory broker and on JetStream. */
import { describe, expect, test } from 'vitest';
import { fromUtf8, utf8 } from '../../../protocol/bytes.ts';
import type { ActorStorage, Partition, RecordChange } from '../../../storage/actorStorage.ts';
import { deferred } from '../../../timing/promises.ts';

export interface StorageSetting {
  /** Opens the storage of a definition as a new process would. Every call sees the same data. */
  readonly open: (name: string) => Promise<ActorStorage>;
  /** Runs a test's body. In virtual time, it advances the clock until the body has finished. */
  readonly run: (body: () => Promise<void>) => Promise<void>;
}

/** Joins the storage as its only owner. */
const joinAsOwner = async (storage: ActorStorage) => {
  const events: string[] = [];
  let acquired = deferred<void>();
  const placement = await storage.join({
    ownsPartitions: true,
    version: 1,
    listener: {
      acquired: () => acquired.resolve(),
      resumed: () => acquired.resolve(),
      releasing: async () => void events.push('releasing'),
      lost: () => void events.push('lost'),
      paused: () => {},
      requested: (_partition, _request, respond) => respond(),
    },
  });
  const partitionOf = async (token: string): Promise<Partition> => {
    for (; ; acquired = deferred()) {
      const partition = placement.owned(token);
      if (partition !== undefined) return partition;
      await acquired.promise;
    }
  };
  const commit = async (
    token: string,
    text: string | undefined,
    overrides: Partial<RecordChange> = {},
  ): Promise<void> => {
    const data = text === undefined ? undefined : utf8(text);
    await Promise.all((await partitionOf(token)).commit([{ token, data, dueMs: undefined, ...overrides }]));
  };
  const read = async (token: string) => decodeText((await (await partitionOf(token)).get(token))?.data);
  return { placement, events, partitionOf, commit, read };
};

const decodeText = (data: Uint8Array | undefined): string | undefined => data && fromUtf8(data);

export const actorStorageContract = (title: string, setUp: () => StorageSetting): void => {
  let count = 0;
  const it = (behaviour: string, body: (open: (suffix?: string) => Promise<ActorStorage>) => Promise<void>): void =>
    test(behaviour, () => {
      const { open, run } = setUp();
      const name = `actor${++count}`;
      return run(() => body((suffix = '') => open(name + suffix)));
    });

  describe(`actor storage on ${title}`, () => {
    it('pauses a scan for every record, and loses no change that is committed during a pause', async (open) => {
      const { placement, commit } = await joinAsOwner(await open());
      const expected = new Map<string, string>();
      const change = (token: string, text: string | undefined): Promise<void> => {
        if (text === undefined) expected.delete(token);
        else expected.set(token, text);
        return commit(token, text);
      };
      for (const token of 'abcdef') await change(token, 'old');
      const index = new Map<string, string | undefined>();
      const counts = { pauses: 0, visits: 0 };
      const visitor = {
        set: (token: string, data: Uint8Array): void => {
          expect(++counts.visits).toBeLessThanOrEqual(counts.pauses);
          index.set(token, decodeText(data));
        },
        remove: (token: string) => index.delete(token),
      };
      const changes = [['f'], ['a', 'new'], ['g', 'new'], ['b'], ['f', 'again'], ['c'], ['e', 'new'], ['e']];
      const enter = async (): Promise<void> => {
        const [token, text] = changes.shift() ?? [];
        if (token !== undefined) await change(token, text);
        counts.pauses++;
      };
      for (let scans = 0; scans < 4; scans++) await placement.records.scan(visitor, { enter });
      expect([changes, index]).toEqual([[], expected]);
      await placement.close();
    });

    it('commits, scans, watches and deletes records', async (open) => {
      const { placement, partitionOf, commit, read } = await joinAsOwner(await open());
      const index = new Map<string, string | undefined>();
      const scan = async () => {
        await placement.records.scan({
          set: (token, data) => index.set(token, decodeText(data)),
          remove: (token) => index.delete(token),
        });
        return Object.fromEntries(index);
      };
      expect([await read('a'), await scan()]).toEqual([undefined, {}]);
      const batch = ['1', '2'].map((text) => ({ token: 'a', data: utf8(text), dueMs: undefined }));
      await Promise.all((await partitionOf('a')).commit(batch));
      await commit('b=2E', '3');
      expect([await read('a'), await scan()]).toEqual(['2', { a: '2', 'b=2E': '3' }]);
      const changed = deferred<void>();
      const stop = placement.records.watch('a', (data) => decodeText(data) === '4' && changed.resolve());
      await commit('a', '4');
      await changed.promise;
      stop();
      await commit('b=2E', undefined);
      expect([await read('b=2E'), await placement.records.get('b=2E')]).toEqual([undefined, undefined]);
      expect(await scan()).toEqual({ a: '4' });
      await placement.close();
    });

    it('hands records and due times to the next owner after a graceful release', async (open) => {
      const first = await joinAsOwner(await open());
      const dueMs = Math.round((await first.partitionOf('due')).clock.now()) + 3_600_000;
      for (const token of ['due', 'cleared', 'deleted']) await first.commit(token, token, { dueMs });
      await first.commit('cleared', 'cleared');
      await first.commit('deleted', undefined);
      await first.placement.close();
      expect([first.placement.owned('due'), [...new Set(first.events)]]).toEqual([undefined, ['releasing']]);
      const next = await joinAsOwner(await open());
      const readDueTime = async (token: string) => (await (await next.partitionOf(token)).dueTimes()).get(token);
      // A shared store corrects the time by the delay of the write.
      expect(Math.abs(((await readDueTime('due')) ?? 0) - dueMs)).toBeLessThan(10_000);
      expect([await readDueTime('cleared'), await readDueTime('deleted')]).toEqual([undefined, undefined]);
      expect([await next.read('due'), (await next.partitionOf('due')).followsCrash]).toEqual(['due', false]);
      await next.placement.close();
    });

    it('fences a killed owner, and tells the next one about the crash', async (open) => {
      const first = await joinAsOwner(await open());
      await first.commit('a', 'acknowledged');
      const lostPartition = await first.partitionOf('a');
      first.placement.kill();
      const next = await joinAsOwner(await open());
      const partition = await next.partitionOf('a');
      expect([lostPartition.isHeld, first.events.at(-1)]).toEqual([false, 'lost']);
      const [lateCommit] = lostPartition.commit([{ token: 'a', data: utf8('late'), dueMs: undefined }]);
      await expect(lateCommit).rejects.toMatchObject({ code: 'LEASE_LOST' });
      expect([await next.read('a'), partition.followsCrash]).toEqual(['acknowledged', true]);
      expect([lostPartition, partition].map(({ processId }) => partition.hasDied(processId))).toEqual([true, false]);
      await next.placement.close();
    });

    it('stores each dead letter once, in order, and separately for each definition', async (open) => {
      const { deadLetters } = await open();
      const add = (log: ActorStorage['deadLetters'], token: string, ...ids: readonly string[]) =>
        log.add(
          token,
          ids.map((id) => ({ id, data: utf8(token + id) })),
        );
      expect([await deadLetters.count(), await deadLetters.next(0), await deadLetters.remove(1)]).toEqual([
        0,
        undefined,
        false,
      ]);
      await add(deadLetters, 'a', '1', '2');
      await add(deadLetters, 'ab', '1');
      const reopened = (await open()).deadLetters;
      await add(reopened, 'a', '2');
      expect([await reopened.count(), await reopened.count('a')]).toEqual([3, 2]);
      expect(await (await open('x')).deadLetters.count()).toBe(0);
      const { number = 0, data } = (await reopened.next(0)) ?? {};
      const later = [await reopened.next(number), await reopened.next(0, 'ab')];
      expect([data, ...later.map((letter) => letter?.data)].map(decodeText)).toEqual(['a1', 'a2', 'ab1']);
      expect([await reopened.remove(number), await reopened.remove(number)]).toEqual([true, false]);
      await reopened.removeAll('a');
      expect([await reopened.count('a'), await reopened.count()]).toEqual([0, 1]);
    });

    it('keeps the history segments of each actor in order', async (open) => {
      const { history } = await open();
      expect(await history.read('a')).toEqual([]);
      for (const [token, text] of [
        ['a', '1'],
        ['ab', '2'],
        ['a', '3'],
      ] as const)
        await history.add(token, utf8(text));
      expect((await (await open()).history.read('a')).map(decodeText)).toEqual(['1', '3']);
      await history.removeAll('a');
      expect([await history.read('a'), (await history.read('ab')).map(decodeText)]).toEqual([[], ['2']]);
    });
  });
};
