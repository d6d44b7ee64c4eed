/** Lists of keyed actors decode only parts of each record, and must agree with the fully decoded state. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { assign, setup } from 'xstate';
import { defineActor } from '../../../../../index.ts';
import { findBlockingFinding } from '../../../../../runtime/core/evolution/findings.ts';
import { KeyIndex } from '../../../../../runtime/durable/keyed/queries/keyIndex.ts';
import {
  createListReader,
  matchRecord,
  toStoredActor,
} from '../../../../../runtime/durable/keyed/queries/storedActor.ts';
import { decodeRecord, encodeRecord, type KeyedRecord, tokenOf } from '../../../../../runtime/durable/record.ts';
import { encodeEntry } from '../../../../../storage/entries.ts';
import { withoutPauses } from '../../../../../storage/turns.ts';

const index = ['customer', 'größe', 'an index with a name of more than 24 letters'];
const order = defineActor({
  name: 'order',
  machine: setup({ actions: { add: assign({}) } }).createMachine({
    initial: 'open',
    states: { open: { initial: 'new', states: { new: {} } }, paid: {} },
  }),
  durable: {
    version: 2,
    index,
    migrate: (old) => ({ ...old, context: { ...(old.context as object), customer: 'old' } }),
  },
});

interface Stored {
  readonly value: unknown;
  readonly context: Readonly<Record<string, unknown>>;
  readonly version: number;
  readonly isDone?: boolean;
  readonly times?: readonly number[];
}
const recordOf = (key: string, { value, context, version, isDone = false, times = [] }: Stored): Uint8Array => {
  const entryKey = `actor.order/${tokenOf('order', key)}`;
  const state = { value, context, history: {}, delayed: [], invoked: [] };
  const senders = times.map((atMs, i) => [`sender ${i}`, { number: 1, atMs, answer: [true] }]);
  return encodeRecord({
    key,
    entries: {
      [`${entryKey}.tried`]: new Uint8Array(),
      [entryKey]: encodeEntry('', entryKey, { version, state } as never),
    },
    senders: Object.fromEntries(senders),
    ...(isDone && { done: { value, context } }),
  } as KeyedRecord);
};

test('a list shows the same fields of each actor as its decoded record', { tags: 'slow' }, () => {
  const leaf = fc.oneof(
    fc.string({ unit: 'binary' }),
    fc.integer(),
    fc.double({ noNaN: true }),
    fc.boolean(),
    fc.constant(null),
  );
  const part = fc.oneof(leaf, fc.array(leaf), fc.dictionary(fc.string(), leaf), fc.constant(2n ** 63n));
  const context = fc.dictionary(fc.oneof(fc.constantFrom(...index), fc.string()), part);
  const stored = fc.record({
    value: fc.constantFrom('paid', { open: 'new' }),
    context: context.filter((one) => !Object.hasOwn(one, '__proto__')),
    version: fc.constantFrom(1, 2),
    isDone: fc.boolean(),
    times: fc.array(fc.nat(2e12), { maxLength: 3 }),
  });
  const key = fc.string({ unit: 'binary', minLength: 1, maxLength: 60 }).filter((text) => text.length <= 128);
  const readListed = createListReader(order);
  const same = (name: string, what: Stored): void => {
    const [token, data] = [tokenOf('order', name), recordOf(name, what)];
    const { context: fields, status: _, ...seen } = toStoredActor(order, token, decodeRecord(data)) ?? { context: {} };
    const isReadable = findBlockingFinding(matchRecord(order, token, decodeRecord(data)).findings) === undefined;
    const status = isReadable ? toStoredActor(order, token, decodeRecord(data))?.status : 'unreadable';
    const shown = index.map((field) => [
      field,
      Object.hasOwn(fields as object, field) ? (fields as never)[field] : undefined,
    ]);
    expect(readListed(token, data)).toEqual({ ...seen, status, fields: Object.fromEntries(shown) });
  };
  fc.assert(fc.property(key, stored, same), { numRuns: 300, seed: 5 });
});

test('a query for an unknown state is rejected with the list of known states', async () => {
  const found = new KeyIndex(order, withoutPauses);
  found.set('a', recordOf('a', { value: 'cancelled', context: {}, version: 2 }));
  await expect(found.find({ state: 'payed' })).rejects.toThrow(
    "state 'payed' does not exist: its states are open, open.new, paid",
  );
  expect((await found.find({ state: 'paid' })).total).toBe(0);
  // An earlier definition had this state, and the query finds the actors that are still in it.
  expect((await found.find({ state: 'cancelled' })).total).toBe(1);
  expect((await found.find({ state: 'cancelled', search: 'b' })).total).toBe(0);
});

test('a damaged record is listed, so that it gets noticed', async () => {
  const found = new KeyIndex(order, withoutPauses);
  found.set('a', Uint8Array.of(1, 2, 3));
  found.set('b', recordOf('b', { value: 'paid', context: {}, version: 2 }).subarray(0, 60));
  expect((await found.find({})).actors).toMatchObject([
    { key: 'a', value: null },
    { key: 'b', value: null },
  ]);
});

test('every actor that is deleted during a query leaves the index after it', async () => {
  const keyIndex = new KeyIndex(order, withoutPauses);
  for (const key of 'abcde') keyIndex.set(key, recordOf(key, { value: 'paid', context: {}, version: 2 }));
  const listKeys = async () => (await keyIndex.find({})).actors.map(({ key }) => key).join('');
  for (const [deletedKeys, before, after] of [
    ['ac', 'abcde', 'bde'],
    ['eb', 'bde', 'd'],
  ] as const) {
    await keyIndex.withStableRows(async () => {
      for (const key of deletedKeys) keyIndex.remove(key);
      expect(await listKeys()).toBe(before);
    });
    expect(await listKeys()).toBe(after);
  }
});
