/** Tests as users write them: they await a keyed actor in a virtual World, without advancing the clock. */
import { expect, test } from 'vitest';
import { fromPromise, setup } from 'xstate';
import { actor, createSystem, createVirtualWorld, defineActor, defineSupervisor, keyed } from '../../../index.ts';
import { MemoryBroker } from '../../support/broker/broker.ts';
import { createDeployment } from '../../support/durable/deployment.ts';

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({
    actors: { pay: fromPromise(async () => 'ok'), hang: fromPromise(() => new Promise(() => {})) },
  }).createMachine({
    initial: 'open',
    states: {
      open: { on: { pay: 'paying', hang: 'hanging' } },
      paying: { invoke: { src: 'pay', onDone: 'paid' } },
      hanging: { invoke: { src: 'hang' } },
      paid: { after: { 1000: 'archived' } },
      archived: { type: 'final' },
    },
  }),
});
const children = [keyed(order), actor(order, { name: 'plain' })];
const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });

const open = async () => {
  const { world, clock } = createVirtualWorld();
  const system = await createSystem({ tree, world, attributeErrors: false });
  return { system, clock, ref: system.actor(order, 'a') };
};

test('events, tasks, queries and stop complete without advancing the clock', async () => {
  const { system, clock, ref } = await open();
  expect((await ref.request({ type: 'pay' }, { until: 'paid' })).outcome).toBe('handled');
  expect(await system.actor(order, 'b').send({ type: 'hang' })).toBe(true);
  expect((await system.keys(order)).actors.map(({ key }) => key)).toEqual(['a', 'b']);
  expect(await system.forget(order, 'a')).toBe(true);
  expect(await system.stop()).toEqual({ type: 'shutdown' });
  expect(clock.elapsed()).toBe(0);
});

test('a wait that cannot be satisfied fails with the current state', { tags: 'slow' }, async () => {
  const { system, clock, ref } = await open();
  await ref.send({ type: 'pay' });
  await Promise.all([
    expect(ref.waitFor(() => false)).rejects.toThrow("its state is 'paid'. The virtual clock is not moving"),
    expect(system.actor('plain').waitFor(() => false)).rejects.toThrow("its state is 'open'"),
  ]);
  const late = expect(ref.waitFor(() => false, { withinMs: 500 })).rejects.toThrow("500 ms; its state is 'paid'");
  await clock.advance(1_000);
  await late;
  await expect(ref.waitFor(() => false)).rejects.toMatchObject({
    code: 'ACTOR_ENDED',
    message: expect.stringContaining('archived'),
  });
  await system.stop();
});

test('the namespace applies to a supplied World', async () => {
  const { clock, server, settle } = createDeployment();
  const start = (namespace: string, seed: number) => {
    const { world } = createVirtualWorld({ clock, seed });
    const broker = new MemoryBroker(server, clock.clockOf());
    return settle(createSystem({ tree, world: { ...world, broker }, namespace, attributeErrors: false }));
  };
  const [shop, books] = [await start('shop', 1), await start('books', 2)];
  await settle(shop.actor(order, 'a').send({ type: 'pay' }));
  expect(await settle(books.peek(order, 'a'))).toBeUndefined();
});

test('send refuses an option, but not the arguments of forEach', async () => {
  const { system, ref } = await open();
  const send: (event: { type: string }, ...rest: unknown[]) => unknown = ref.send.bind(ref);
  const events = [{ type: 'pay' }];
  events.forEach(send);
  new Set(events).forEach(send);
  expect(() => send({ type: 'pay' }, { id: 'same' })).toThrow('`request(event, { id })`');
  await system.stop();
});
