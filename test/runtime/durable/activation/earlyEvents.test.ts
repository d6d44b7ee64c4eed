/** An outbox event that reaches its receiver too early is not evicted from a full dead-letter queue for a day. */
import { describe, expect, onTestFinished, test } from 'vitest';
import { assign, createMachine, setup } from 'xstate';
import { action, defineActor, keyed, singleton } from '../../../../index.ts';
import { deadLetterLimits } from '../../../../storage/actorStorage.ts';
import { createDeployment, type StorageKind, storageKinds } from '../../../support/durable/deployment.ts';

const account = defineActor({
  name: 'account',
  durable: { version: 1 },
  machine: createMachine({
    context: { ids: [] as number[] },
    type: 'parallel',
    states: {
      audit: {},
      status: {
        initial: 'new',
        states: {
          new: { on: { open: 'open', freeze: 'frozen' } },
          open: { on: { credit: { actions: assign({ ids: ({ context, event }) => [...context.ids, event.id] }) } } },
          frozen: {},
        },
      },
    },
  }),
});

const deploy = async (storage: StorageKind, receiver: 'absent' | 'keyed' | 'singleton') => {
  const { countPerActor } = deadLetterLimits;
  Object.assign(deadLetterLimits, { countPerActor: 2 });
  onTestFinished(() => void Object.assign(deadLetterLimits, { countPerActor }));
  const { start, settle, clock, server } = createDeployment(storage);
  server.shardCount = 1;
  const key = receiver === 'singleton' ? undefined : 'a';
  const till = defineActor({
    name: 'till',
    durable: { version: 1 },
    machine: setup({ actions: { pass: action<{ type: string }>() } }).createMachine({
      on: { pass: { actions: { type: 'pass', params: ({ event }) => event.event } } },
    }),
    effects: (world) => ({ pass: (event) => void world.actor(account, key).send(event) }),
  });
  const process = await start([key === undefined ? singleton(account) : keyed(account), keyed(till)]);
  const { system } = process;
  if (receiver === 'keyed') await settle(system.create(account, 'a'));
  const queue = system.deadLettersOf(account);
  const credit = async (ids: readonly number[], bytes = 0): Promise<void> => {
    for (const id of ids) {
      const event = { type: 'credit', id, padding: 'p'.repeat(bytes) };
      await settle(system.actor(till, 't').send({ type: 'pass', event }));
      await clock.advance(200);
    }
  };
  const letterIds = async () => (await settle(queue.list())).letters.map(({ event }) => event.id);
  return { ...process, settle, time: clock, ref: system.actor(account, key), queue, credit, letterIds };
};

describe.each(storageKinds)('on %s', (storage) => {
  test.each(['absent', 'keyed', 'singleton'] as const)('early events wait with an alert (%s)', async (receiver) => {
    const { credit, time, logged, settle, ref, queue } = await deploy(storage, receiver);
    const ids = [1, 2, 3, 4, 5, 6];
    // Two events fill the queue, two more fill the receiver's record, and the others stay in the outbox or the inbox.
    await credit(ids, 60_000);
    await time.advance(13_000);
    expect([logged('events_waiting').length > 0, logged('dead_letters_evicted')]).toEqual([true, []]);
    // On NATS, this event waits behind the others in the singleton's inbox.
    void ref.send({ type: 'open' });
    for (const _ of ids) await settle(queue.resendAll()).then(() => time.advance(3_000));
    expect((await settle(ref.snapshot())).context.ids.toSorted()).toEqual(ids);
  });

  test('an event that a later state ignores is evicted, but does not displace an early one', async () => {
    const { credit, settle, ref, letterIds } = await deploy(storage, 'keyed');
    await credit([1]);
    await settle(ref.send({ type: 'freeze' }));
    await credit([2, 3]);
    expect(await letterIds()).toEqual([1, 3]);
  });

  test('an early event is evicted after a day', async () => {
    const { credit, clock, time, letterIds } = await deploy(storage, 'absent');
    await credit([1, 2, 3]);
    clock.step(86_000_000);
    await time.advance(11_000);
    expect(await letterIds()).toEqual([1, 2]);
    await credit([4]);
    clock.step(400_000);
    await time.advance(11_000);
    expect(await letterIds()).toContain(4);
  });
});
