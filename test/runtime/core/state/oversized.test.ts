/** A value that is far too large is refused before it has been copied in full, and the next event is handled. */
import { describe, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed, singleton } from '../../../../index.ts';
import { copyChanges } from '../../../../runtime/core/machine/copyChanges.ts';
import { copyInput } from '../../../../runtime/core/messaging/copyEvent.ts';
import { withoutLiveRefs } from '../../../../runtime/core/state/actorRefs.ts';
import { encodeValue, isStorable } from '../../../../runtime/core/state/values.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

/** Takes 2 kB of memory, but has a trillion items. Anything that visits them all would never finish. */
const sharedObjects = () => {
  let value: object = {};
  for (let level = 0; level < 20; level++) value = { a: value, b: value, c: value, d: value };
  return value;
};

describe.each([
  ['shared objects', sharedObjects],
  ['a sparse array', () => new Array(1e9)],
  ['a long string', () => 'x'.repeat(5e8)],
  ['bytes', () => new Uint8Array(2e7)],
])('%s', (_, create) => {
  test('is refused as an event, a state and a reply, and the actor continues', async () => {
    const machine = createMachine({
      context: { value: 0 as unknown },
      on: {
        grow: { actions: assign({ value: create }) },
        set: { actions: assign({ value: 1 }) },
        read: { actions: () => {} },
      },
    });
    const page = defineActor({ name: 'page', machine, durable: { version: 1 }, replies: { read: create } });
    const { start, settle } = createDeployment('a local store');
    const ref = (await start([keyed(page)])).system.actor(page, 'home');
    expect(await settle(ref.request({ type: 'set', value: create() }))).toMatchObject({
      reason: 'unsendable',
      error: { code: 'RECORD_TOO_LARGE' },
    });
    expect(await settle(ref.request({ type: 'grow' }))).toMatchObject({
      error: { message: expect.stringContaining('too large') },
    });
    expect(await settle(ref.request({ type: 'read' }))).toMatchObject({ error: { code: 'RECORD_TOO_LARGE' } });
    expect(await settle(ref.request({ type: 'set' }))).toMatchObject({ outcome: 'handled' });
  });

  test('is refused by a store', () => {
    expect(() => createMemoryStore().put('key', { value: create() } as never)).toThrow(/is too large|is undefined/);
  });
});

test('the value with the most items that fits into a store is not refused early', () => {
  expect(encodeValue(new Array(2 ** 20).fill(0), 'value')).toHaveLength(2 ** 20);
});

test('a value with too many items for any store is neither copied nor searched', () => {
  let readCount = 0;
  const watchedRow = Object.defineProperty({}, 'id', { enumerable: true, get: () => ++readCount });
  const rows = new Array(1_200_000).fill(0);
  rows.push(watchedRow);
  for (const copy of [copyChanges, withoutLiveRefs, copyInput]) expect(copy(rows) === rows).toBe(true);
  expect(readCount).toBe(0);
});

test('a queue still copies bytes that are too large to store', () => {
  const input = { frame: { data: new Uint8Array(2e7) } };
  expect(isStorable(input)).toBe(false);
  expect((copyInput(input) as typeof input).frame.data.buffer === input.frame.data.buffer).toBe(false);
});

describe.each(storageKinds)('on %s', (kind) => {
  const machine = createMachine({
    context: ({ input }) => ({ text: 'x'.repeat(Number(input ?? 0)) }),
    on: { grow: { actions: assign({ text: () => 'x'.repeat(1_100_000) }) } },
  });
  const page = defineActor({ name: 'page', machine, durable: { version: 1 } });
  const failure = { code: 'SEND_FAILED', details: { reason: 'crashed', code: 'STATE_TOO_LARGE' } };

  test.each([['a'], [undefined]])(
    'a sender in any process learns that the state is too large (key: %s)',
    async (key) => {
      const { start, settle } = createDeployment(kind);
      const owner = await start([key === undefined ? singleton(page) : keyed(page)]);
      const child = key === undefined ? singleton(page) : keyed(page, { runsHere: false });
      const { system } = kind === 'a broker' ? await start([child], { name: 'two' }) : owner;
      await expect(settle(system.actor(page, key).send({ type: 'grow' }))).rejects.toMatchObject(failure);
      if (key !== undefined) await expect(settle(system.create(page, 'b', 1_100_000))).rejects.toMatchObject(failure);
    },
  );
});
