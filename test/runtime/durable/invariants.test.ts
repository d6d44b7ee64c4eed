/** Directed tests of the invariants in docs/guarantees.md. The simulation checks them under random faults. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { assign, setup } from 'xstate';
import { type ActorSystem, type AnyDefinition, action, defineActor, keyed, singleton } from '../../../index.ts';
import { wasHandled } from '../../support/durable/sends.ts';
import '../../../runtime/durable/admin/pendingSenders.ts';
import { BrokerError } from '../../../storage/broker.ts';
import { SharedDeadLetterLog } from '../../../storage/distributed/deadLetterLog.ts';
import { LocalDeadLetterLog } from '../../../storage/embedded/deadLetterLog.ts';
import { numberedTokens } from '../../support/durable/brokerScenario.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment, storageKinds, takeoverMs } from '../../support/durable/deployment.ts';

const slow = { tags: 'slow' };
const add = { type: 'add', by: 1 } as const;
const deadlineMs = 20_000;

const offer = defineActor({
  name: 'offer',
  durable: { version: 1 },
  restore: { delays: { '*': 'deadline' } },
  machine: setup({}).createMachine({
    initial: 'new',
    states: {
      new: { on: { open: 'open' } },
      open: { after: { [deadlineMs]: 'expired' }, on: { accept: 'accepted' } },
      expired: {},
      accepted: {},
    },
  }),
});

const brokenOffer = defineActor({
  name: 'offer',
  durable: { version: 1 },
  restore: { delays: { '*': 'deadline' } },
  machine: setup({
    actions: {
      expire: () => {
        throw new Error('failed on purpose');
      },
    },
  }).createMachine({
    initial: 'new',
    states: {
      new: { on: { open: 'open' } },
      open: { after: { [deadlineMs]: { actions: 'expire' } }, on: { accept: 'accepted', withdraw: 'withdrawn' } },
      accepted: {},
      withdrawn: { type: 'final' },
    },
  }),
});

/** The ids of the events whose handler has run in `worker`. */
const handled: string[] = [];

const worker = defineActor({
  name: 'worker',
  durable: { version: 1 },
  machine: setup({
    types: { context: {} as { ids: string[] }, events: {} as { type: 'work' | 'fail' | 'finish'; id: string } },
    actions: { note: ({ event }) => void handled.push(event.id) },
  }).createMachine({
    context: { ids: [] },
    initial: 'working',
    states: { working: { on: { finish: 'done' } }, done: { type: 'final' } },
    on: {
      work: { actions: ['note', assign({ ids: ({ context, event }) => [...context.ids, event.id] })] },
      fail: {
        actions: [
          'note',
          () => {
            throw new Error('failed on purpose');
          },
        ],
      },
    },
  }),
});

interface Forward {
  readonly type: 'forward';
  readonly key: string | undefined;
  readonly event: { readonly type: string; readonly id: string };
}

const relay = defineActor({
  name: 'relay',
  durable: { version: 1 },
  machine: setup({ types: { events: {} as Forward }, actions: { forward: action<Forward>() } }).createMachine({
    on: { forward: { actions: { type: 'forward', params: ({ event }) => event } } },
  }),
  effects: (world) => ({
    forward: ({ key, event }: Forward) => {
      const receiver = worker as unknown as AnyDefinition;
      void (key === undefined ? world.actor(receiver) : world.actor(receiver, key)).send(event);
    },
  }),
});

const cases = storageKinds.flatMap((kind) => [
  { kind, host: 'a keyed actor', key: 'a' },
  { kind, host: 'a singleton', key: undefined },
]);

describe.each(cases)('$host on $kind', ({ kind, key }) => {
  const hosted = (definition: unknown) =>
    key === undefined
      ? singleton(definition as AnyDefinition, { restart: 'transient' })
      : keyed(definition as AnyDefinition);
  const refOf = (system: ActorSystem, definition: unknown) =>
    key === undefined ? system.actor(definition as AnyDefinition) : system.actor(definition as AnyDefinition, key);
  const forward = (system: ActorSystem, type: string, id: string) =>
    system.actor(relay, 'r').send({ type: 'forward', key, event: { type, id } });
  const lettersOf = async (system: ActorSystem) =>
    (await system.deadLettersOf(worker).list()).letters.map(({ event, reason }) => `${event.id} ${reason}`);

  test('a deadline that passed during downtime wins over the first event', slow, async () => {
    const { start, settle, clock } = createDeployment(kind);
    const first = await start([hosted(offer)]);
    await settle(refOf(first.system, offer).send({ type: 'open' }));
    await clock.advance(takeoverMs);
    await first.stop();
    await clock.advance(deadlineMs);
    const { system } = await start([hosted(offer)]);
    await settle(refOf(system, offer).send({ type: 'accept' }));
    await clock.advance(takeoverMs);
    expect((await settle(refOf(system, offer).snapshot())).value).toBe('expired');
  });

  test('an outbox event waits for a version that defines its receiver, and the wait is reported', slow, async () => {
    const { start, settle, clock } = createDeployment(kind);
    const first = await start([keyed(relay), hosted(worker)]);
    await settle(first.system.terminateChild('worker'));
    await settle(forward(first.system, 'work', 'waiting'));
    await first.stop();
    const second = await start([keyed(relay)]);
    await clock.advance(120_000);
    expect(second.logged('events_waiting')).toHaveLength(1);
    expect(JSON.stringify(second.system.tree())).toContain("does not define the receiver 'worker'");
    await second.stop();
    const { system } = await start([keyed(relay), hosted(worker)]);
    await clock.advance(2 * takeoverMs);
    expect((await settle(refOf(system, worker).snapshot())).context.ids).toEqual(['waiting']);
  });

  test('a singleton reports its waiting outbox event too', slow, async () => {
    const { start, settle, clock } = createDeployment(kind);
    const { system, logged } = await start([singleton(relay)]);
    await settle(system.actor(relay).send({ type: 'forward', key, event: { type: 'work', id: 'waiting' } }));
    await clock.advance(120_000);
    expect(logged('events_waiting')).toHaveLength(1);
    expect(JSON.stringify(system.tree())).toContain("does not define the receiver 'worker'");
  });

  test('a new event waits for a receiver that this version lacks, and reaches no other actor', slow, async () => {
    const { start, settle, clock } = createDeployment(kind);
    // This singleton is named like the key.
    const first = await start([keyed(relay), singleton({ ...worker, name: 'a' })]);
    await settle(forward(first.system, 'work', 'early'));
    await clock.advance(120_000);
    expect((await settle(first.system.actor('a').snapshot())).context).toEqual({ ids: [] });
    expect(first.logged('events_waiting')).toHaveLength(1);
    await first.stop();
    const { system } = await start([keyed(relay), hosted(worker)]);
    await clock.advance(2 * takeoverMs);
    expect((await settle(refOf(system, worker).snapshot())).context.ids).toEqual(['early']);
  });

  test.each(['accept', 'withdraw'])('a failing timer that `%s` cancels leaves a dead letter', slow, async (type) => {
    const { start, settle, clock } = createDeployment(kind);
    const { system } = await start([hosted(brokenOffer)]);
    await settle(refOf(system, brokenOffer).send({ type: 'open' }));
    await clock.advance(deadlineMs + 2_000);
    await settle(refOf(system, brokenOffer).send({ type }));
    await clock.advance(120_000);
    const { letters } = await settle(system.deadLettersOf(brokenOffer).list());
    expect(letters).toMatchObject([{ reason: 'crashed', error: expect.stringContaining('cancelled it') }]);
  });

  test('a dead letter that cannot be stored survives a crash, and its handler runs once', slow, async () => {
    const { start, settle, clock } = createDeployment(kind);
    const spies = [LocalDeadLetterLog, SharedDeadLetterLog].map(({ prototype }) =>
      vi.spyOn(prototype, 'add').mockRejectedValue(new BrokerError('full', 'no space')),
    );
    onTestFinished(() => void vi.restoreAllMocks());
    handled.length = 0;
    const first = await start([keyed(relay), hosted(worker)]);
    await settle(forward(first.system, 'fail', 'failing'));
    await clock.advance(60_000);
    first.kill();
    for (const spy of spies) spy.mockRestore();
    const { system } = await start([keyed(relay), hosted(worker)]);
    await clock.advance(3 * takeoverMs);
    expect([await settle(lettersOf(system)), handled]).toEqual([['failing crashed'], ['failing']]);
  });

  test('an outbox event for a finished actor becomes a stored dead letter', slow, async () => {
    const { start, settle, clock } = createDeployment(kind);
    const { system } = await start([keyed(relay), hosted(worker)]);
    await settle(forward(system, 'finish', 'last'));
    await clock.advance(takeoverMs);
    await settle(forward(system, 'work', 'late'));
    await clock.advance(takeoverMs);
    expect(await settle(lettersOf(system))).toEqual(['late stopped']);
  });

  test('the state survives a new system name', slow, async () => {
    const { start, settle, clock } = createDeployment(kind);
    for (const [index, name] of ['one', 'two', 'three', 'one'].entries()) {
      const { system, stop } = await start([hosted(counter)], { name });
      await settle(refOf(system, counter).send(add));
      await clock.advance(1_000);
      expect((await settle(refOf(system, counter).snapshot())).context.count).toBe(index + 1);
      await stop();
    }
  });
});

describe.each(storageKinds)('on %s', (kind) => {
  test('a new request with the same id starts afresh after a deletion', slow, async () => {
    const { start, settle } = createDeployment(kind);
    const { system } = await start([keyed(counter)]);
    const request = async (id: string) => (await settle(system.actor(counter, 'a').request(add, { id }))).reply;
    expect([await request('1'), await request('2')]).toEqual([{ count: 1 }, { count: 2 }]);
    await settle(system.forget(counter, 'a'));
    expect([await settle(system.peek(counter, 'a')), (await settle(system.keys(counter))).actors]).toEqual([
      undefined,
      [],
    ]);
    expect(await request('2')).toEqual({ count: 1 });
  });
});

test('a full store does not make the handler of an outbox event run again', slow, async () => {
  const { start, settle, clock, server } = createDeployment();
  const { system } = await start([keyed(relay), keyed(worker)]);
  const id = 'x'.repeat(20_000);
  await settle(system.actor(worker, 'a').send({ type: 'work', id: 'first' }));
  await settle(system.terminateChild('worker'));
  await settle(system.actor(relay, 'r').send({ type: 'forward', key: 'a', event: { type: 'work', id } }));
  await clock.advance(2 * takeoverMs);
  handled.length = 0;
  server.faults.accountBytesMax = server.usedBytes + id.length / 2;
  await settle(system.restartChild('worker'));
  await clock.advance(60_000);
  server.faults.accountBytesMax = Number.POSITIVE_INFINITY;
  await clock.advance(2 * takeoverMs);
  expect([(await settle(system.peek(worker, 'a')))?.context.ids.length, handled.length]).toEqual([2, 1]);
});

test('any process can forget actors in a full account, which makes space for others', slow, async () => {
  const { start, settle, clock, server } = createDeployment();
  server.shardCount = 2;
  server.faults.accountBytesMax = 3_000_000;
  const { system } = await start([keyed(counter)]);
  const caller = await start([keyed(counter, { runsHere: false })], { name: 'caller' });
  const fill = (key: string) => wasHandled(system.actor(counter, key).send({ type: 'note', note: 'x'.repeat(50_000) }));
  const storedKeys: string[] = [];
  for (const key of numberedTokens(100)) {
    if (!(await settle(fill(key)))) break;
    storedKeys.push(key);
  }
  expect(storedKeys.length).toBeLessThan(100);
  for (const key of storedKeys.slice(0, 20)) expect(await settle(caller.system.forget(counter, key))).toBe(true);
  await clock.advance(30_000);
  expect(await settle(fill('new'))).toBe(true);
});
