/**
 * An order that is charged once and sent to the warehouse once, no matter when its process crashes.
 *
 *   node examples/payment.mjs shop.db    # stores the actors in shop.db
 */
import { createSystem, defineActor, defineSupervisor, keyed } from 'isochron';
import { action, task } from 'isochron/actor';
import { assign, setup } from 'xstate';

/** Stands in for a payment provider, which ignores a repeated idempotency key. */
const payments = new Map();
const charge = async (idempotencyKey, amount) => void payments.set(idempotencyKey, amount);

const warehouse = defineActor({
  name: 'warehouse',
  machine: setup({
    actions: { add: assign({ parcels: ({ context, event }) => [...context.parcels, event.id] }) },
  }).createMachine({ context: { parcels: [] }, on: { pack: { actions: 'add' } } }),
  durable: { version: 1 },
});

const order = defineActor({
  name: 'order',
  machine: setup({ actors: { pay: task() }, actions: { pack: action() } }).createMachine({
    initial: 'open',
    states: {
      open: { on: { order: 'paying' } },
      paying: { invoke: { src: 'pay', onDone: 'paid' } },
      paid: { entry: 'pack' },
    },
  }),
  durable: { version: 1 },
  restore: { idempotent: ['pay'] },
  effects: (world, id) => ({
    pay: async () => {
      const key = await world.idempotencyKey();
      await charge(key, 30);
    },
    pack: () => void world.actor(warehouse, 'north').send({ type: 'pack', id }),
  }),
});

const children = [keyed(order), keyed(warehouse)];
const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children });
const system = await createSystem({ tree, store: process.argv[2] ?? 'shop.db' });

await system.actor(order, '17').send({ type: 'order' });
const { context } = await system.actor(warehouse, 'north').waitFor((view) => view.context.parcels.length > 0);
process.stdout.write(`parcels: ${context.parcels}; payments: ${[...payments.values()]}\n`);
await system.stop();
