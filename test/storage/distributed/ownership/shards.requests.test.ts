/** How the owner of a shard serves the requests that other processes forward to it. */
import { expect, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { decodeCbor, encodeCbor } from '../../../../bus/codec.ts';
import {
  type AnyDefinition,
  action,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  keyed,
  task,
} from '../../../../index.ts';
import { StateTooLargeError } from '../../../../runtime/core/errors.ts';
import type { Partition, RecordChange } from '../../../../storage/actorStorage.ts';
import { LayoutRegistry } from '../../../../storage/commitLog/registry.ts';
import { Shards, type ShardsOptions } from '../../../../storage/distributed/ownership/shards.ts';
import { RestoreMarkers } from '../../../../storage/distributed/restoreMarkers.ts';
import { delay } from '../../../../timing/waiting.ts';
import { MemoryBroker } from '../../../support/broker/broker.ts';
import { MemoryBrokerServer } from '../../../support/broker/brokerServer.ts';

const machine = setup({ actions: { add: assign({ sum: ({ context }) => context.sum + 1 }) } }).createMachine({
  context: { sum: 0 },
  on: { add: { actions: 'add' } },
  after: { 1000: { actions: 'add' } },
});
const counter = defineActor({ name: 'counter', machine, durable: { version: 1 } });

type Write = (change: RecordChange) => Promise<void>;

/** Starts a process that owns one partition, whose commits the test controls. */
const hold = async (write: Write, definition: AnyDefinition = counter, more: Partial<Partition> = {}) => {
  const run = createVirtualWorld();
  const { clock, random } = run.world;
  const broker = new MemoryBroker(new MemoryBrokerServer(run.clock, random), run.clock);
  const placement = { processId: 'me', owned: () => undefined, deployment: { isApplied: true } };
  const joining = vi.spyOn(Shards, 'join').mockResolvedValue(placement as never);
  vi.spyOn(LayoutRegistry.prototype, 'resolve').mockResolvedValueOnce(undefined);
  vi.spyOn(RestoreMarkers.prototype, 'read').mockResolvedValueOnce({ markers: [], revision: 0 });
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [keyed(definition)] });
  await createSystem({ tree, world: { ...run.world, broker }, attributeErrors: false });
  const [{ listener }] = joining.mock.calls[0] as [ShardsOptions];
  joining.mockRestore();
  const partition: Partition = {
    clock,
    processId: 'me',
    isShared: true,
    isHeld: true,
    followsCrash: false,
    mayPreviousOwnerBeRunning: false,
    hasDied: () => false,
    get: async () => undefined,
    commit: (changes) => changes.map(write),
    dueTimes: async () => new Map(),
    erased: async () => {},
    requireVersion: () => {},
    ...more,
  };
  listener.acquired(partition);
  return {
    run,
    ask: (...request: [Uint8Array, (answer?: Uint8Array) => void]) =>
      listener.requested({ processId: 'me', owned: () => partition }, ...request),
    pause: () => listener.paused(partition),
    resume: () => listener.resumed(partition),
    lose: () => listener.lost(partition),
  };
};

/** The actor runs a task for a second and then waits for a second. Neither may happen twice. */
const payments = () => {
  const done: string[] = [];
  const payer = defineActor({
    name: 'payer',
    machine: setup({ actors: { pay: task() }, actions: { thank: action() } }).createMachine({
      initial: 'open',
      states: {
        open: { on: { pay: 'paying' } },
        paying: { invoke: { src: 'pay', onDone: 'paid', onError: 'unpaid' }, on: { look: {} } },
        paid: { after: { 1000: 'thanked' } },
        thanked: { entry: 'thank' },
        unpaid: {},
      },
    }),
    effects: ({ clock }) => ({
      pay: async () => {
        await delay(clock, 1_000);
        done.push('paid');
      },
      thank: () => void done.push('thanked'),
    }),
    durable: { version: 1 },
    restore: { idempotent: [] },
  });
  return { done, payer };
};
const pay = { do: 'handle', token: 'a', key: 'a', sender: 'web', number: 1, events: [{ type: 'pay' }] };
const look = encodeCbor({ do: 'look', token: 'a', key: 'a' });

test('while a partition is paused, running tasks continue and nothing new starts', async () => {
  const { done, payer } = payments();
  const { run, ask, pause, resume, lose } = await hold(async () => undefined, payer);
  const values: unknown[] = [];
  const noteValue = (data?: Uint8Array) => values.push(data && (decodeCbor(data) as { result: object }).result);
  ask(encodeCbor(pay), () => undefined);
  await run.clock.advance(10);
  pause();
  ask(look, noteValue);
  await run.clock.advance(5_000);
  expect([done, values]).toEqual([['paid'], []]);
  resume();
  await run.clock.advance(100);
  expect(values).toEqual([expect.objectContaining({ value: 'paid' })]);
  pause();
  await run.clock.advance(5_000);
  expect(done).toEqual(['paid']);
  resume();
  await run.clock.advance(10);
  expect(done).toEqual(['paid', 'thanked']);
  pause();
  ask(look, noteValue);
  lose();
  await run.clock.advance(10);
  expect(values.at(-1)).toBeUndefined();
});

test('a task that may still be running in an unresponsive process is not reported as interrupted', async () => {
  const { payer } = payments();
  let data: Uint8Array | undefined;
  const first = await hold(async (record) => {
    data = record.data;
  }, payer);
  first.ask(encodeCbor(pay), () => undefined);
  await first.run.clock.advance(10);
  const found = { mayPreviousOwnerBeRunning: true };
  const get = async () => data && { data, aheadMs: 0 };
  const next = await hold(async () => undefined, payer, { get, ...found });
  const answers: unknown[] = [];
  const tell = (answer?: Uint8Array) => answers.push(answer && decodeCbor(answer));
  next.ask(look, tell);
  await next.run.clock.advance(10);
  expect(answers).toEqual([undefined]);
  const last = await hold(async () => undefined, payer, { get });
  last.ask(look, tell);
  await last.run.clock.advance(10);
  expect(answers.at(-1)).toMatchObject({ result: { value: 'unpaid' } });
});

test('an empty or malformed request does not crash the process', async () => {
  const { run, ask } = await hold(async () => undefined);
  const respond = vi.fn();
  ask(new Uint8Array(), respond);
  ask(encodeCbor({ do: 'dance' }), respond);
  await run.clock.advance(10);
  expect(respond.mock.calls).toEqual([[]]);
});

const tooLargeAt = (index: number) => ({ [index]: 'crashed', [`${index}.code`]: 'STATE_TOO_LARGE' });

test('the sender of a divisible batch learns that the resulting record is too large', async () => {
  const { run, ask } = await hold(async () => {
    throw new StateTooLargeError('a', { bytes: 2_000_000, limit: 1_000_000 });
  });
  const answers: unknown[] = [];
  const events = [{ type: 'add' }, { type: 'add' }];
  const batch = { do: 'handle', token: 'a', key: 'a', sender: 'other', events };
  const answer = (data?: Uint8Array) => answers.push(data && decodeCbor(data));
  ask(encodeCbor({ ...batch, number: 1, isDivisible: true }), answer);
  await run.clock.advance(10);
  ask(encodeCbor({ ...batch, number: 2 }), answer);
  await run.clock.advance(10);
  expect(answers).toEqual([
    { bytes: 2_000_000 },
    { result: [false, false], why: { ...tooLargeAt(0), ...tooLargeAt(1) } },
  ]);
});

test('a queued event does not fail with an earlier one that made the record too large', async () => {
  const writes: ((error: Error) => void)[] = [];
  const { run, ask } = await hold(async () => {
    if (writes.length === 0) await new Promise((_, reject) => writes.push(reject));
  });
  const answers: unknown[] = [];
  for (const sender of ['one', 'two']) {
    const request = { do: 'handle', token: 'a', key: 'a', sender, number: 1, events: [{ type: 'add' }] };
    ask(encodeCbor(request), (data) => answers.push([sender, data && decodeCbor(data)]));
    await run.clock.advance(10);
  }
  writes[0]?.(new StateTooLargeError('a', { bytes: 2_000_000, limit: 1_000_000 }));
  await run.clock.advance(10);
  expect(answers.sort()).toEqual([
    ['one', { result: [false], why: tooLargeAt(0) }],
    ['two', { result: [true] }],
  ]);
});

test('events whose shared commit was too large are retried one at a time', async () => {
  const writes: ((error?: Error) => void)[] = [];
  const { run, ask } = await hold(
    () => new Promise((resolve, reject) => writes.push((error) => (error ? reject(error) : resolve()))),
  );
  const answers: unknown[] = [];
  for (const sender of ['one', 'two', 'three']) {
    const request = { do: 'handle', token: 'a', key: 'a', sender, number: 1, events: [{ type: 'add' }] };
    ask(encodeCbor(request), (data) => answers.push([sender, data && decodeCbor(data)]));
    await run.clock.advance(10);
  }
  for (const error of [
    undefined,
    new StateTooLargeError('a', { bytes: 2_000_000, limit: 1_000_000 }),
    undefined,
    new StateTooLargeError('a', { bytes: 2_000_000, limit: 1_000_000 }),
    // The remaining writes store the failure of the third event.
    ...Array.from({ length: 4 }, () => undefined),
  ]) {
    writes.at(-1)?.(error);
    await run.clock.advance(100);
  }
  expect(answers).toEqual([
    ['one', { result: [true] }],
    ['two', { result: [true] }],
    ['three', { result: [false], why: tooLargeAt(0) }],
  ]);
});

test('an event that another process handles again has the same idempotency keys', async () => {
  const keys: string[] = [];
  const payer = defineActor({
    name: 'payer',
    machine: setup({ actions: { pay: action() } }).createMachine({ on: { pay: { actions: ['pay', 'pay'] } } }),
    effects: (world) => ({ pay: () => world.idempotencyKey().then((key) => void keys.push(key)) }),
    durable: { version: 1 },
  });
  const batch = { do: 'handle', token: 'a', key: 'a', sender: 'web', events: [{ type: 'pay' }, { type: 'pay' }] };
  for (const number of [1, 2]) {
    const { run, ask } = await hold(async () => undefined, payer);
    ask(encodeCbor({ ...batch, number, first: 7 }), () => undefined);
    await run.clock.advance(10);
  }
  expect(new Set(keys).size).toBe(4);
  expect(keys.slice(0, 4)).toEqual(keys.slice(4));
});

test('a retried batch gets its first outcome, even while the state changes', async () => {
  const writes: (() => void)[] = [];
  const { run, ask } = await hold(({ waiter }) => {
    waiter?.onSent(`write ${writes.length}`);
    return new Promise((resolve) => writes.push(resolve));
  });
  const answers: unknown[] = [];
  const batch = { do: 'handle', token: 'a', key: 'a', sender: 'other', number: 1, events: [{ type: 'add' }] };
  const send = () =>
    ask(encodeCbor({ ...batch, hearer: 'other' }), (answer) => answers.push(answer && decodeCbor(answer)));
  send();
  await run.clock.advance(10);
  send();
  await run.clock.advance(2_000);
  writes[0]?.();
  await run.clock.advance(10);
  expect(answers).toEqual([
    { result: [true], storedAs: 'write 0' },
    { result: [true], storedAs: 'write 1' },
  ]);
});
