/** Values in contexts and events survive the store and the bus. */
import { deepStrictEqual } from 'node:assert';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { decodeCbor, encodeCbor } from '../../../../bus/codec.ts';
import {
  copyState,
  decodeState,
  decodeValue,
  encodeState,
  encodeValue,
} from '../../../../runtime/core/state/values.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { kinds, restartable } from '../../../support/durable/restarts.ts';

const throughStore = (value: unknown): unknown => {
  const store = createMemoryStore();
  store.put('state', encodeState({ value }));
  return (decodeState(store.get('state')) as { value?: unknown }).value;
};
const throughBus = (value: unknown): unknown => decodeValue(decodeCbor(encodeCbor(encodeValue(value, 'event'))));

const { value: anyValue } = fc.letrec((inner) => ({
  value: fc.oneof(
    { maxDepth: 4 },
    fc.constantFrom(undefined, null, true, Number.NaN, 1.5, 'Date'),
    fc.date({ noInvalidDate: true }),
    fc.array(inner('value'), { maxLength: 3 }),
    fc.array(inner('value'), { maxLength: 3 }).map((items) => new Set(items)),
    fc.array(fc.tuple(inner('value'), inner('value')), { maxLength: 3 }).map((entries) => new Map(entries)),
    fc
      .array(fc.tuple(fc.constantFrom('a', 'value', '$isochron', '$undefined'), inner('value')), { maxLength: 3 })
      .map(Object.fromEntries),
  ),
}));

test('dates, maps, sets, undefined and fields named like our tags round-trip in any combination', () => {
  fc.assert(
    fc.property(anyValue, (value) => {
      deepStrictEqual(throughStore(value), value);
      deepStrictEqual(throughBus(value), value);
    }),
    { numRuns: 500 },
  );
});

test('plain data is stored unchanged, so that earlier releases read it', () => {
  const context = { list: [1, 'a', null], bytes: new Uint8Array([1]), nested: { missing: undefined } };
  expect(encodeState({ context })).toStrictEqual({
    context: { ...context, nested: {} },
    $undefined: [['context', 'nested', 'missing']],
  });
});

test('an error keeps its built-in class, name, message, stack, cause and storable fields', () => {
  class Declined extends RangeError {
    override name = 'Declined';
    code = 51;
    request: object = { socket: new WeakMap() };
    self = this;
  }
  const original = new Declined('no funds', { cause: new DOMException('too slow', 'TimeoutError') });
  for (const error of [throughStore(original), throughBus(original)] as Declined[]) {
    expect(error).toBeInstanceOf(RangeError);
    expect(error).toMatchObject({ name: 'Declined', message: 'no funds', code: 51, stack: original.stack });
    expect(error.cause).toBeInstanceOf(DOMException);
    expect([(error.cause as Error).name, error.request]).toEqual(['TimeoutError', {}]);
  }
});

test.each(kinds)('a %s actor gets such values in events and has them after a restart', async (kind) => {
  const data = {
    at: new Date(1),
    byId: new Map([[1, new Set(['a'])]]),
    error: new TypeError('no'),
    list: [undefined],
    none: undefined,
    notARef: { sessionId: 'a', ref: 'b', send: true },
  };
  const it = await restartable(
    kind,
    createMachine({ on: { put: { actions: assign({ data: ({ event }) => event.data }) } } }),
  );
  await it.send({ type: 'put', data });
  await it.restart();
  expect((await it.view()).context).toStrictEqual({ data });
});

test('the size bound of a copy is never below its size in CBOR', () => {
  fc.assert(
    fc.property(anyValue, fc.string({ unit: 'binary' }), (value, text) => {
      const copy = copyState({ value, [`_${text}`]: text });
      expect(encodeCbor(copy.value).length).toBeLessThanOrEqual(copy.bytesMax);
    }),
  );
});
