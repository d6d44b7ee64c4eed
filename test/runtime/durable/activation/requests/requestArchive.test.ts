/** A request id outlives the request table until it is two minutes old, and an actor that cannot keep it refuses. */
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { keyed, singleton } from '../../../../../index.ts';
import { DeadLetterStore } from '../../../../../runtime/durable/activation/deadLetters.ts';
import { withInlinePages } from '../../../../../runtime/durable/activation/requests/inlinePages.ts';
import { requestLimits } from '../../../../../runtime/durable/activation/requests/limits.ts';
import { segmentSlots } from '../../../../../runtime/durable/activation/requests/requestArchive.ts';
import { readBackup, writeActorBackup } from '../../../../../runtime/durable/admin/backup.ts';
import { restoreItems } from '../../../../../runtime/durable/admin/restoreRecords.ts';
import { createSeededRandom } from '../../../../../runtime/world/random.ts';
import { hashSlotOf } from '../../../../../storage/distributed/layout.ts';
import { Shard } from '../../../../../storage/distributed/ownership/shard.ts';
import { readSharedItems } from '../../../../../storage/distributed/storedItems.ts';
import { LocalPartition } from '../../../../../storage/embedded/partition.ts';
import { readLocalItems } from '../../../../../storage/embedded/storedItems.ts';
import { pageToken } from '../../../../../storage/tokens.ts';
import { counter } from '../../../../support/durable/counter.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../../support/durable/deployment.ts';
import { collect } from '../../../../support/hardware/samples.ts';
import { temporaryDirectory } from '../../../../support/temporary.ts';

const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i);
const { ageMinMs } = requestLimits;
/** This key is its own token, whose dot rules out pages. */
const keyWithoutPages = `==${'k'.repeat(120)}.a`;

const lowerLimits = (limits: { readonly [Name in keyof typeof requestLimits]?: number }): void => {
  const defaults = { ...requestLimits };
  Object.assign(requestLimits, limits);
  onTestFinished(() => void Object.assign(requestLimits, defaults));
};

const deploy = async (kind: StorageKind, { key = 'a', idleMs = 1_000 } = {}) => {
  const deployment = createDeployment(kind);
  const { start, settle, connect, clock, server } = deployment;
  server.shardCount = 1;
  const children = [keyed(counter, { idleMs })];
  let process = await start(children);
  const actor = () => process.system.actor(counter, key);
  const add = (id: number) => actor().request({ type: 'add', by: 1 }, { id: `${id}` });
  const items = () =>
    kind === 'a broker' ? readSharedItems(connect(), 'local', clock) : readLocalItems(process.store);
  const listSlots = async (): Promise<number[]> => {
    for await (const { kind, readPage } of items())
      if (kind === 'record') return range(9, 9 + segmentSlots.length).filter((slot) => readPage?.(slot) !== undefined);
    return [];
  };
  /** Returns the outcome, or the reason of a failure. A request whose reply has expired was handled. */
  const outcomeOf = (id: number): Promise<string> =>
    add(id).then(
      ({ outcome, reason }) => reason ?? outcome,
      (error) => (error.code === 'REPLY_EXPIRED' ? 'handled' : Promise.reject(error)),
    );
  return {
    ...deployment,
    actor,
    add,
    items,
    process: () => process,
    send: (ids: readonly number[]) => settle(Promise.all(ids.map(outcomeOf))),
    count: async () => (await settle(process.system.peek(counter, key)))?.context.count ?? 0,
    archiveSlots: () => settle(listSlots()),
    crash: async () => {
      process.kill();
      process = await start(children);
    },
  };
};

test('the pages of an actor have distinct tokens, and are in its shard', () => {
  const slots = range(0, 9 + segmentSlots.length);
  const actors = ['a', 'a~10', 'a~1', '=2E'];
  expect(new Set(actors.flatMap((token) => slots.map((slot) => pageToken(token, slot)))).size).toBe(4 * slots.length);
  for (const token of actors)
    expect(new Set(slots.map((slot) => hashSlotOf(pageToken(token, slot))))).toEqual(new Set([hashSlotOf(token)]));
});

describe.each(storageKinds)('on %s', (kind) => {
  test('a young id is remembered after passivation and a crash, and then its pages are deleted', async () => {
    lowerLimits({ rows: 2, ageMinMs: 20_000 });
    const { send, count, crash, clock, archiveSlots, actor, settle } = await deploy(kind);
    await send([1, 2]);
    expect(await archiveSlots()).toEqual([]);
    await send(range(3, 7));
    await clock.advance(2_000);
    await send(range(1, 7));
    await crash();
    await send(range(1, 7));
    expect(await count()).toBe(7);
    expect((await settle(actor().request({ type: 'add', by: 2 }, { id: '1' }))).error?.code).toBe('REQUEST_ID_REUSED');
    expect(await archiveSlots()).toEqual([9, 10, 11, 12]);
    await crash();
    await clock.advance(30_000);
    expect(await archiveSlots()).toEqual([]);
    await send([6, 7, 1]);
    expect(await count()).toBe(8);
  });

  test('at the limit, a new request overflows without an effect, and succeeds once the oldest ids have aged', async () => {
    lowerLimits({ rows: 2, ids: 6, ageMinMs: 10_000 });
    const { send, count, clock, process, settle, crash } = await deploy(kind);
    await send(range(1, 6));
    expect(await send([7, 1, 8])).toEqual(['overflow', 'handled', 'overflow']);
    expect(await count()).toBe(6);
    expect((await settle(process().system.deadLettersOf(counter).list())).total).toBe(0);
    await clock.advance(9_000);
    await crash();
    await clock.advance(1_000);
    expect(await send([7])).toEqual(['handled']);
    expect(await count()).toBe(7);
  });

  test('`forget` deletes the archived ids', async () => {
    lowerLimits({ rows: 2 });
    const { send, count, crash, process, settle, archiveSlots } = await deploy(kind);
    await send(range(1, 5));
    await crash();
    await settle(process().system.forget(counter, 'a'));
    await send([1]);
    expect([await count(), await archiveSlots()]).toEqual([1, []]);
  });

  test('an actor that does not exist remembers a failed request behind refused ones', async () => {
    lowerLimits({ rows: 2 });
    const { actor, settle, crash, process } = await deploy(kind);
    const fail = (id: string) => settle(actor().request({ type: 'crash' }, { id }));
    await fail('first');
    for (const id of range(1, 4)) await settle(actor().request({ type: 'add', by: 0 }, { id: `${id}` }));
    await fail('second');
    await crash();
    await fail('first');
    expect(process().logged('actor_crashed')).toEqual([]);
    expect(await settle(process().system.peek(counter, 'a'))).toBeUndefined();
  });

  test('a singleton handles a dead letter once, although many others are resent before its repetition', async () => {
    lowerLimits({ rows: 2 });
    const { start, settle, clock } = createDeployment(kind);
    const first = await start([singleton(counter)]);
    const letters = first.system.deadLettersOf(counter);
    for (const _ of range(1, 5)) {
      await settle(Promise.allSettled([first.system.actor(counter).send({ type: 'crash' })]));
      await clock.advance(10_000);
    }
    // The letters stay stored, as they do if their process dies before it removes them.
    const remove = vi.spyOn(DeadLetterStore.prototype, 'remove').mockResolvedValue(false);
    onTestFinished(() => remove.mockRestore());
    const mend = () => ({ type: 'add', by: 1 });
    await settle(letters.resendAll({ mend }));
    await first.stop();
    const { system } = await start([singleton(counter)]);
    expect(await settle(system.deadLettersOf(counter).resendAll({ mend }))).toMatchObject({ left: 5 });
    expect((await settle(system.actor(counter).snapshot())).context.count).toBe(5);
  });

  test('archived ids take no space from a full record', { tags: 'slow' }, async () => {
    const { send, count, actor, settle } = await deploy(kind);
    await settle(actor().send({ type: 'note', note: 'x'.repeat(970_000) }));
    await send(range(1, 2_100));
    await send([1]);
    expect(await count()).toBe(2_100);
  });

  test('a backup carries the archived ids to a server, and replaces those that are there', {
    tags: 'slow',
  }, async () => {
    lowerLimits({ rows: 2 });
    const file = join(temporaryDirectory(), 'backup');
    const source = await deploy(kind);
    await source.send(range(1, 5));
    const items = await source.settle(collect(withInlinePages(source.items())));
    await writeActorBackup(file, toAsync(items), 0);
    const backup = await collect(readBackup(file));
    const target = await deploy('a broker');
    await target.send(range(11, 19));
    await target.process().stop();
    const settings = { broker: target.connect(), clock: target.clock.clockOf(), random: createSeededRandom(9) };
    await target.settle(
      restoreItems(() => toAsync(backup), { ...settings, location: 'nats://memory', replaces: true }),
    );
    expect(await target.archiveSlots()).toEqual([9, 10, 11]);
    await target.crash();
    await target.send([...range(1, 5), 11]);
    expect(await target.count()).toBe(6);
  });

  test('a table of requests a second never overflows, and commits do not grow', { tags: 'slow' }, async () => {
    const rows = 2;
    lowerLimits({ rows, ids: (requestLimits.ids / requestLimits.rows) * rows });
    const { send, count, clock, crash, archiveSlots } = await deploy(kind, { idleMs: 60_000 });
    const commit = vi.spyOn(kind === 'a broker' ? Shard.prototype : LocalPartition.prototype, 'commit');
    onTestFinished(() => commit.mockRestore());
    for (const second of range(0, 299)) {
      // A new owner cannot prove the age of any id for two minutes.
      if (second === 110) await crash();
      expect(await send(range(rows * second + 1, rows * second + rows))).toEqual(['handled', 'handled']);
      await clock.advance(1_000);
    }
    const recordSizes = commit.mock.calls.flat(2).map(({ data }) => data?.length ?? 0);
    expect(Math.max(...recordSizes)).toBeLessThan(2_000);
    expect((await archiveSlots()).length).toBeLessThan(125);
    await send(range(rows * 190, rows * 300));
    expect(await count()).toBe(rows * 300);
  });

  test.each(range(1, 12))('random calls and faults obey the limits, with seed %i', { tags: 'slow' }, async (seed) => {
    const limits = { rows: 1 + (seed % 3), ids: 6 * (1 + (seed % 4)), ageMinMs: 20_000 };
    lowerLimits(limits);
    const random = createSeededRandom(seed);
    const draw = (count: number): number => Math.floor(random.fraction() * count);
    const { send, add, count, clock, crash, process, settle, archiveSlots } = await deploy(kind);
    /** The handled ids in order, each with the times between which that happened. */
    let handled: { id: number; fromMs: number; untilMs: number }[] = [];
    let lastId = 0;
    for (let step = 0; step < 80; step++) {
      const choice = draw(20);
      if (choice < 10) {
        const ids = range(lastId + 1, lastId + 1 + draw(5));
        lastId += ids.length;
        const fromMs = clock.now();
        if (choice === 0) {
          for (const id of ids) void add(id);
          await clock.advance(draw(4));
          await crash();
        }
        const outcomes = await send(ids);
        const newIds = ids.filter((_, index) => outcomes[index] === 'handled');
        handled.push(...newIds.map((id) => ({ id, fromMs, untilMs: clock.now() })));
        if (newIds.length === ids.length) continue;
        expect(outcomes.filter((outcome) => outcome !== 'handled' && outcome !== 'overflow')).toEqual([]);
        const young = handled.filter(({ untilMs }) => untilMs >= fromMs - limits.ageMinMs);
        expect(young.length).toBeGreaterThanOrEqual(limits.ids - limits.rows);
      } else if (choice < 15) {
        // Wait for the owner first, so that no time passes between choosing the ids and retrying them.
        await settle(process().system.actor(counter, 'a').snapshot());
        const isYoung = ({ fromMs }: { fromMs: number }) => fromMs > clock.now() - limits.ageMinMs + 500;
        const retried = [...handled.filter(isYoung), ...handled.slice(-limits.rows)].map(({ id }) => id);
        expect(await send(retried)).toEqual(retried.map(() => 'handled'));
      } else if (choice < 18) await clock.advance(draw(15_000));
      else if (choice === 18) await crash();
      else {
        await settle(process().system.forget(counter, 'a'));
        handled = [];
      }
      expect(await count()).toBe(handled.length);
    }
    await clock.advance(2 * limits.ageMinMs);
    expect(await archiveSlots()).toEqual([]);
  });
});

describe('on a local store', () => {
  test('a clock that jumps forward does not age an id', async () => {
    lowerLimits({ rows: 2 });
    const { send, count, process, clock } = await deploy('a local store');
    await send(range(1, 5));
    process().clock.step(3_600_000);
    await clock.advance(5_000);
    await send(range(1, 6));
    expect(await count()).toBe(6);
  });

  test('a lost segment blocks requests until its ids would have expired', async () => {
    lowerLimits({ rows: 2 });
    const { send, crash, process, clock } = await deploy('a local store');
    await send(range(1, 5));
    process().store.put(`pg.counter.${pageToken('a', 10)}`, new Uint8Array(9));
    await crash();
    expect(await send([1])).toEqual(['unreadable']);
    await clock.advance(ageMinMs - 5_000);
    await crash();
    await clock.advance(5_000);
    expect(await send([6])).toEqual(['handled']);
  });

  test('`forget` finds the segments of a record that is gone', async () => {
    lowerLimits({ rows: 2 });
    const { send, crash, process, settle } = await deploy('a local store');
    await send(range(1, 5));
    process().store.delete('keyed.counter.a');
    await crash();
    await settle(process().system.forget(counter, 'a'));
    expect(process().store.keys('pg.')).toEqual([]);
  });

  test('an actor without pages keeps ten segments in its record', async () => {
    lowerLimits({ rows: 2 });
    const { send, crash, count, process } = await deploy('a local store', { key: keyWithoutPages });
    expect((await send(range(1, 23))).indexOf('overflow')).toBe(22);
    await crash();
    await send(range(1, 22));
    expect([await count(), process().store.keys('pg.')]).toEqual([22, []]);
  });

  test('an actor without pages or space refuses requests until its table is old', { tags: 'slow' }, async () => {
    const { send, actor, settle, clock } = await deploy('a local store', { key: keyWithoutPages });
    await settle(actor().send({ type: 'note', note: 'x'.repeat(970_000) }));
    expect((await send(range(1, 1_001))).indexOf('overflow')).toBe(1_000);
    await clock.advance(ageMinMs - 1_000);
    expect(await send([1_001])).toEqual(['overflow']);
    await clock.advance(1_000);
    expect(await send([1_001, 1_002])).toEqual(['handled', 'handled']);
  });
});

async function* toAsync<T>(items: readonly T[]): AsyncGenerator<T> {
  yield* items;
}
