/**
 * One process of a shop whose orders wait for durable jobs. It appends each run of a side effect to a journal.
 * Arguments: its role (`web` or `worker`), the server's URL and the journal's path.
 */
import { appendFileSync } from 'node:fs';
import { setup } from 'xstate';
import { createSystem, defineActor, defineJob, delay, fromJob, jobs, keyed, task } from '../../../dist/index.js';

const [role, servers, journal] = process.argv.slice(2);
const record = (line) => appendFileSync(journal, `${line}\n`);

const ship = defineJob({
  name: 'ship',
  run: async (id, signal, world) => {
    record(`ship ${id}`);
    await delay(world.clock, 400, signal);
    await world.actor(order, id).send({ type: 'packed' });
  },
});

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({ actors: { pay: task(), ship: fromJob(ship) } }).createMachine({
    context: ({ input }) => ({ id: input }),
    initial: 'new',
    states: {
      new: { on: { place: 'paying' } },
      paying: { invoke: { src: 'pay', onDone: 'shipping', onError: 'failed' } },
      shipping: {
        invoke: { src: 'ship', id: 'ship', input: ({ context }) => context.id, onDone: 'failed', onError: 'failed' },
        initial: 'packing',
        states: { packing: { on: { packed: 'packed' } }, packed: { on: { 'xstate.done.actor.ship': '#shipped' } } },
      },
      shipped: { id: 'shipped', type: 'final' },
      failed: { type: 'final' },
    },
  }),
  input: (_world, id) => id,
  effects: (world, id) => ({
    pay: (_input, signal) => {
      record(`pay ${id}`);
      return delay(world.clock, 200, signal);
    },
  }),
});

const options = { shutdown: 30_000, ...(role === 'web' && { runsHere: false }) };
const children = [
  keyed(order, options),
  jobs(ship, { ...options, isolation: 'inline', workers: 16, keepMs: 3_600_000 }),
];
const system = await createSystem({ children, name: `${role}-${process.pid}`, namespace: 'shop', nats: { servers } });
const placed = [];
const place = () => placed.push(system.actor(order, `order-${placed.length}`).send({ type: 'place' }));
const load = role === 'web' ? setInterval(place, 50) : undefined;

process.on('message', async () => {
  clearInterval(load);
  await Promise.all(placed);
  const count = async (query) => (await system.keys(order, query)).total;
  process.send({
    placed: placed.length,
    active: await count({ status: 'active' }),
    shipped: await count({ state: 'shipped' }),
  });
});
process.once('SIGTERM', () => system.stop().then(() => process.disconnect()));
process.send('ready');
