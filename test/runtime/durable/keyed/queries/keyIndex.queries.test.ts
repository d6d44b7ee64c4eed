/** The index answers like a filter over a sorted list, takes turns, and keeps its actors off the heap. */
// @module-tag slow
import { isDeepStrictEqual } from 'node:util';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, type KeyedActorSummary, type KeysQuery } from '../../../../../index.ts';
import { isPlainObject } from '../../../../../protocol/valueTypes.ts';
import { encodeValue } from '../../../../../runtime/core/state/values.ts';
import { KeyIndex } from '../../../../../runtime/durable/keyed/queries/keyIndex.ts';
import { encodeRecord, type KeyedRecord, tokenOf } from '../../../../../runtime/durable/record.ts';
import { encodeEntry } from '../../../../../storage/entries.ts';
import { withoutPauses } from '../../../../../storage/turns.ts';

const machine = createMachine({ initial: 'open', states: { open: {}, paid: {} } });
const order = defineActor({ name: 'order', machine, durable: { version: 1, index: ['tag'] } });

interface Stored {
  readonly key: string;
  readonly value: string;
  readonly tag: unknown;
  readonly atMs: number | undefined;
}

const store = (index: KeyIndex, { key, value, tag, atMs }: Stored): void => {
  const token = tokenOf('order', key);
  const entryKey = `actor.order/${token}`;
  const context = tag === undefined ? {} : { tag: encodeValue(tag, 'tag') };
  const state = { value, context, history: {}, delayed: [], invoked: [] };
  const entries = { [entryKey]: encodeEntry('', entryKey, { version: 1, state } as never) };
  const senders = atMs === undefined ? {} : { sender: { number: 1, atMs, answer: [true] } };
  index.set(token, encodeRecord({ key, entries, senders } as KeyedRecord));
};

const key = fc.constantFrom('a', 'A b', 'a.b', 'ab', 'b', 'É', '€'.repeat(128), '\u{1f600}', '\uff5e');
const value = fc.constantFrom('open', 'paid');
const containers = [new Date(1), new Date(2), { a: 1, b: 2 }, { b: 2, a: 1 }, [1], new Set([1]), Uint8Array.of(1)];
const tag = fc.constantFrom<unknown>(
  undefined,
  null,
  0,
  -0,
  1,
  1n,
  1.5,
  Number.NaN,
  '',
  '1',
  true,
  false,
  ...containers,
);
const optional = <T>(arbitrary: fc.Arbitrary<T>) => fc.option(arbitrary, { nil: undefined, freq: 2 });
const step = fc.record({
  stored: fc.array(fc.record({ key, value, tag, atMs: optional(fc.integer({ min: 1, max: 3 })) })),
  // These deletions arrive while the query is running.
  deleted: fc.array(key, { maxLength: 3 }),
  repeatsOrder: fc.boolean(),
  query: fc.record({
    state: optional(value),
    where: optional(tag.map((expected) => ({ tag: expected }))),
    search: optional(fc.constantFrom('A', 'é')),
    order: fc.constantFrom(undefined, 'oldest' as const, 'newest' as const),
    limit: fc.integer({ min: 1, max: 4 }),
  }),
});

const expectedActors = (actors: Iterable<Stored>, { state, where, search = '', order: sort }: KeysQuery) => {
  const sign = { oldest: 1, newest: -1, key: 0 }[sort ?? 'key'];
  const isEqual = (a: unknown, b: unknown): boolean => a === b || (typeof b === 'object' && isDeepStrictEqual(a, b));
  return [...actors]
    .filter((actor) => (state ?? actor.value) === actor.value && actor.key.toLowerCase().includes(search.toLowerCase()))
    .filter((actor) => where === undefined || isEqual(actor.tag, where.tag))
    .sort((a, b) => sign * ((a.atMs ?? 0) - (b.atMs ?? 0)) || (a.key < b.key ? -1 : 1))
    .map(({ tag: field, ...actor }) => ({ ...actor, status: 'active', fields: { tag: field } }));
};

const isComparable = (wanted: unknown, tags: readonly unknown[]): boolean => {
  if (Number.isNaN(wanted)) return false;
  if (wanted === undefined || wanted === null || tags.length === 0) return true;
  const mayBeBigint = Number.isInteger(wanted) || wanted === '1';
  return tags.some((field) => field?.constructor === wanted.constructor || (mayBeBigint && typeof field === 'bigint'));
};

test('all pages of any query equal a filtered and sorted list', async () => {
  const property = fc.asyncProperty(fc.array(step), async (steps) => {
    const model = new Map<string, Stored>();
    let onPause = (): void => {};
    const index = new KeyIndex(order, { enter: async () => onPause() });
    for (const { stored, deleted, repeatsOrder, query } of steps) {
      for (const actor of stored) store(index, actor);
      for (const actor of stored) model.set(actor.key, actor);
      const tags = [...model.values()].map((actor) => actor.tag ?? null).filter((field) => field !== null);
      if (isPlainObject(query.where?.tag) && tags.length > 0 && !tags.some(isPlainObject)) {
        await expect(index.find(query)).rejects.toThrow('is not an operator');
        continue;
      }
      const wanted = query.where?.tag;
      if (!isComparable(wanted, tags)) {
        await expect(index.find(query)).rejects.toMatchObject({ code: 'DEFINITION_INVALID' });
        continue;
      }
      // Without stored values of its own type, a number or a text stands for a bigint.
      const isBigint = (wanted === 1 || wanted === '1') && !tags.some((field) => typeof field === typeof wanted);
      const expected = expectedActors(model.values(), isBigint ? { ...query, where: { tag: 1n } } : query);
      const listed: KeyedActorSummary[] = [];
      onPause = () => {
        for (const deletedKey of deleted) if (model.delete(deletedKey)) index.remove(tokenOf('order', deletedKey));
      };
      await index.withStableRows(async () => {
        let after: string | undefined;
        do {
          const sort = after === undefined || repeatsOrder ? query.order : undefined;
          const page = await index.find({ ...query, order: sort, after });
          expect([page.total, page.actors.length > 0]).toEqual([expected.length, expected.length > 0]);
          listed.push(...page.actors);
          after = page.next;
        } while (after !== undefined);
      });
      expect(listed).toEqual(expected);
      expect(index.countByStatus().active).toBe(model.size);
    }
  });
  await fc.assert(property, { numRuns: 300 });
});

test('an order by time refuses a key, and a cursor of the opposite order', async () => {
  const index = new KeyIndex(order, withoutPauses);
  for (const atMs of [1, 2]) store(index, { key: `k${atMs}`, value: 'open', tag: undefined, atMs });
  const { next } = await index.find({ order: 'oldest', limit: 1 });
  await expect(index.find({ order: 'newest', after: next })).rejects.toThrow(
    "order: after is a cursor of the order 'oldest', so it cannot continue a list in the order 'newest'",
  );
  await expect(index.find({ order: 'oldest', after: 'k1' })).rejects.toThrow('must be the `next` of the previous page');
});

const actorCount = 30_000;
const numbered = (number: number): Stored => ({
  key: `order ${(number * 7_919) % actorCount}`,
  value: number % 2 === 0 ? 'open' : 'paid',
  tag: `customer ${number}`,
  atMs: number + 1,
});

test('a page costs no more than its actors, and a filter that counts takes turns', async () => {
  let turnCount = 0;
  const index = new KeyIndex(order, { enter: () => void turnCount++ });
  for (let number = 0; number < actorCount; number++) store(index, numbered(number));
  const turnsFor = async (query: KeysQuery): Promise<number> => {
    turnCount = 0;
    await index.find({ ...query, limit: 10 });
    return turnCount;
  };
  for (const query of [{ search: '7' }, { where: { tag: 'customer 7' } }, { order: 'newest' }] as const)
    expect(await turnsFor(query)).toBeGreaterThan(actorCount / 1_000);
  const { next } = await index.find({ order: 'newest', limit: actorCount / 2 });
  for (const query of [{}, { state: 'paid', after: 'order 4' }, { order: 'newest', after: next }] as const)
    expect(await turnsFor(query)).toBeLessThan(20);
});

test('an actor takes almost no heap, and nothing once it is deleted', async () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  const measure = (): NodeJS.MemoryUsage => {
    // The second collection waits until the buffers of the first have been freed.
    collectGarbage();
    collectGarbage();
    return process.memoryUsage();
  };
  const index = new KeyIndex(order, withoutPauses);
  const churn = async () => {
    const before = measure();
    const bytesPerActor = () => {
      const { heapUsed, arrayBuffers } = measure();
      const heap = (heapUsed - before.heapUsed) / actorCount;
      return { heap, offHeap: (arrayBuffers - before.arrayBuffers) / actorCount };
    };
    for (let number = 0; number < actorCount; number++) store(index, numbered(number));
    expect((await index.find({ order: 'oldest', limit: 1 })).total).toBe(actorCount);
    const filled = bytesPerActor();
    for (let number = 0; number < actorCount; number++) index.remove(tokenOf('order', numbered(number).key));
    return { filled, emptied: bytesPerActor() };
  };
  for (const { filled, emptied } of [await churn(), await churn()]) {
    expect(filled.heap).toBeLessThan(30);
    expect(filled.offHeap).toBeLessThan(200);
    expect(emptied.offHeap).toBeLessThan(10);
  }
});
