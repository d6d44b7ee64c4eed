/** Every documented type of value comes back equal from every path. */

import { deepStrictEqual } from 'node:assert';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type AnyEventObject, assign, createMachine, emit, setup } from 'xstate';
import { type AnyDefinition, action, defineActor, keyed, singleton } from '../../../../index.ts';
import { decodeState, encodeState, encodeValue } from '../../../../runtime/core/state/values.ts';
import { fingerprintOf } from '../../../../runtime/durable/activation/outcomes.ts';
import { readBackup, writeActorBackup } from '../../../../runtime/durable/admin/backup.ts';
import { storedView } from '../../../../runtime/durable/keyed/queries/storedActor.ts';
import { decodeRecord } from '../../../../runtime/durable/record.ts';
import { valueFromBytes, valueToBytes } from '../../../../runtime/durable/valueBytes.ts';
import { prepareReceivedMessage, sendMessage } from '../../../../runtime/isolation/serialization.ts';
import { readSharedItems } from '../../../../storage/distributed/storedItems.ts';
import { readLocalItems } from '../../../../storage/embedded/storedItems.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const boundaries = [
  undefined,
  null,
  true,
  -0,
  Number.NaN,
  -Infinity,
  2 ** 32,
  -(2 ** 31) - 1,
  -(2 ** 32),
  2 ** 53,
  0n,
  10n,
  2n ** 64n - 1n,
  2n ** 64n,
  -(2n ** 64n),
  -(10n ** 40n),
  '\ud83d',
  `${'long '.repeat(20)}\udc00😀`,
  '\ufeffmark',
  `\ufeff${'é'.repeat(80)}`,
  Buffer.of(),
  Buffer.of(1, 2),
  Uint8Array.of(3),
  Object.assign(new RangeError('half \ud83d'), { code: 7n }),
];
const names = fc.constantFrom(
  'a',
  'type',
  'value',
  'as',
  'constructor',
  'toJSON',
  '$isochron',
  '$undefined',
  '\ud800',
  '\udc00',
);
const { value: anyValue } = fc.letrec((inner) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.constantFrom<unknown>(...boundaries),
    fc.double(),
    fc.bigInt(),
    fc.date({ noInvalidDate: true }),
    fc.array(inner('value'), { maxLength: 3 }),
    fc.array(inner('value'), { maxLength: 3 }).map((items) => new Set(items)),
    fc.array(fc.tuple(inner('value'), inner('value')), { maxLength: 2 }).map((entries) => new Map(entries)),
    fc.array(fc.tuple(names, inner('value')), { maxLength: 3 }).map(Object.fromEntries),
  ),
}));

const nested = (levels: number, leaf: unknown): unknown =>
  Array.from({ length: levels }).reduce((inner) => [inner], leaf);

test('the encodings for stores, messages and threads preserve every value', () => {
  const store = createMemoryStore();
  const check = (value: unknown): void => {
    store.put('state', encodeState({ value }));
    deepStrictEqual(decodeState(store.get('state')), { value });
    deepStrictEqual(valueFromBytes(valueToBytes(value, 'value', Infinity)), value);
    const message = { type: 'event', incarnation: 1, event: { type: 'put', value } } as const;
    sendMessage(message, (sent) => deepStrictEqual(prepareReceivedMessage(structuredClone(sent)).event, message.event));
  };
  fc.assert(fc.property(anyValue, check), { numRuns: 300, examples: [[boundaries]] });
});

const put = assign({ data: ({ event }: { event: AnyEventObject }) => event.data }) as never;
const receiver = defineActor({
  name: 'receiver',
  durable: { version: 1 },
  machine: createMachine({ on: { put: { actions: put } } }),
});
const holder = defineActor({
  name: 'holder',
  durable: { version: 1, index: ['data'] },
  machine: setup({ actions: { forward: action<AnyEventObject>() } }).createMachine({
    context: ({ input }) => ({ input }),
    output: ({ context }) => ({ data: context.data }),
    initial: 'open',
    states: { open: {}, closed: { type: 'final' } },
    on: {
      put: { actions: [put, emit(({ event }) => event), { type: 'forward', params: ({ event }) => event }] },
      grow: { actions: assign({ data: ({ event }) => nested(event.levels, 'x'.repeat(event.bytes)) }) },
      fail: {
        actions: () => {
          throw new Error('failed on purpose');
        },
      },
      close: '.closed',
    },
  }),
  effects: (world) => ({ forward: (event) => void world.actor(receiver).send(event) }),
  replies: { put: ({ context }) => context.data },
}) as AnyDefinition;

describe.each(storageKinds)('on %s', (kind) => {
  const setUp = async () => {
    const deployment = createDeployment(kind);
    const owner = await deployment.start([singleton(receiver), keyed(holder, { historyMs: 3_600_000, idleMs: 1 })]);
    const caller =
      kind === 'a broker' ? await deployment.start([keyed(holder, { runsHere: false })], { name: 'two' }) : owner;
    return { ...deployment, owner, system: caller.system };
  };

  test('each path returns what was sent', { tags: 'slow' }, async () => {
    const { owner, system, settle, clock, connect } = await setUp();
    const sent = new Map<string, unknown>();
    const check = async (data: unknown): Promise<void> => {
      const key = `key-${sent.size}-`;
      sent.set(key, data);
      const ref = system.actor(holder, key);
      const found: Record<string, unknown> = { emitted: 'nothing' };
      const unsubscribe = ref.on('*', (event: AnyEventObject) => {
        found.emitted = event.data;
      });
      const request = () => settle(ref.request({ type: 'put', data, $isochron: 'Date' }, { id: 'once', input: data }));
      const { reply, view } = await request();
      Object.assign(found, { reply, view: view?.context.data, input: view?.context.input });
      await clock.advance(100);
      unsubscribe();
      found.storedReply = (await request()).reply;
      found.context = (await settle(ref.snapshot())).context.data;
      found.outbox = (await settle(owner.system.actor(receiver).snapshot())).context.data;
      found.index = (await settle(system.keys(holder, { search: key }))).actors[0]?.fields.data;
      const step = (await settle(system.history(holder, key))).at(-1)!;
      found.historyEvent = step.event?.data;
      found.historyContext = (step.snapshot.context as { data: unknown }).data;
      await settle(wasHandled(ref.send({ type: 'fail', data })));
      found.deadLetter = (await settle(system.deadLettersOf(holder).list({ key }))).letters[0]?.event.data;
      await settle(ref.send({ type: 'close' }));
      found.output = (await settle(system.peek(holder, key)))?.output.data;
      for (const [path, value] of Object.entries(found)) deepStrictEqual({ [path]: value }, { [path]: data });
    };
    const examples: [unknown][] = [[boundaries], [{ none: undefined }], [nested(26, '\ud83d')]];
    await fc.assert(fc.asyncProperty(anyValue, check), { numRuns: 12, examples, endOnFailure: true });

    const items = kind === 'a broker' ? readSharedItems(connect(), 'local', clock) : readLocalItems(owner.store);
    const collected = async function* () {
      for (let next = await settle(items.next()); !next.done; next = await settle(items.next())) yield next.value;
    };
    const file = join(temporaryDirectory(), 'backup');
    await writeActorBackup(file, collected(), 0);
    const backedUp = new Map<string, unknown>();
    for await (const item of readBackup(file))
      if (item.kind === 'record')
        backedUp.set(
          item.name,
          (storedView(holder, item.name, decodeRecord(item.data))!.context as { data: unknown }).data,
        );
    deepStrictEqual(backedUp, sent);
  });

  test('a state that is too deep or too large is reported as such, and the actor continues', async () => {
    const { system, settle } = await setUp();
    const grow = (levels: number, bytes: number) =>
      settle(system.actor(holder, 'a').request({ type: 'grow', levels, bytes }));
    for (const levels of [28, 20_000])
      expect((await grow(levels, 1)).error?.message).toContain('nested more than 28 levels deep');
    expect((await grow(0, 1_100_000)).error?.message).toMatch(/bytes exceed/);
    expect((await grow(0, 999_990)).error?.message).toMatch(/bytes exceed/);
    expect((await grow(27, 1)).outcome).toBe('handled');
  });
});

test('a request that release 0.5 has stored is still recognised as the same request', () => {
  const event = { type: 'put', bytes: Buffer.of(1), half: '\ud83d', zero: -0 };
  expect(fingerprintOf(encodeValue(event, 'event'))).toBe(fingerprintOf(event));
});

test('an error that refers to itself many times is stored without those fields', () => {
  const error = new Error('circular');
  Object.assign(error, Array.from({ length: 3 }).fill(error));
  expect(encodeValue(error, 'error')).toHaveProperty('fields', {});
});
