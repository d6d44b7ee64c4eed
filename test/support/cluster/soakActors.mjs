/**
 * The `actors` module of the soak test. Validators place orders that a durable job ships in one of several lanes, a
 * singleton has a schedule, and devices renew their tokens. Every side effect is logged, so that the runner can count it.
 */
import { actor, defineActor, defineJob, jobs, keyed, singleton, task } from 'isochron';
import { askNode, nodeFacts } from 'isochron/node';
import { setup } from 'xstate';

const keepMs = 60_000;
/** The lanes change every minute, so that any memory which an empty lane retains adds up. */
const laneOf = (id) => {
  const placedMs = Number(id.split('-').at(-1));
  return `${Math.floor(placedMs / 60_000)}-${placedMs % 4}`;
};
const lanes = { concurrency: 1, rateLimit: { max: 2, perMs: 1_000 } };
const withWork = setup({ actors: { work: task() } });
const durableOptions = { durable: { version: 1 }, restore: { idempotent: true, retriesErrors: false } };

const ship = defineJob({
  name: 'ship',
  run: async (order, _signal, { clock, log }) => {
    log.info('order_shipped', { order });
    // The job takes long enough for a deployment to meet it.
    await new Promise((resolve) => clock.after(700, resolve));
  },
});

export const order = defineActor({
  name: 'order',
  ...durableOptions,
  machine: withWork.createMachine({
    initial: 'new',
    states: {
      new: { on: { place: 'packing' } },
      packing: { after: { 3000: 'shipping' } },
      shipping: { invoke: { src: 'work', onDone: 'shipped' } },
      shipped: { type: 'final' },
    },
  }),
  effects: (world, id) => ({ work: (_input, signal) => world.pool(ship).lane(laneOf(id)).run(id, { id, signal }) }),
});

const reporter = defineActor({
  name: 'reporter',
  ...durableOptions,
  every: { report: { at: '* * * * *', timeZone: 'Asia/Kathmandu' } },
  machine: withWork.createMachine({
    initial: 'waiting',
    states: {
      waiting: { on: { report: 'reporting' } },
      reporting: { invoke: { src: 'work', input: ({ event }) => event.atMs, onDone: 'waiting' } },
    },
  }),
  effects: ({ log }) => ({ work: async (atMs) => log.info('report_written', { minute: atMs / 60_000 }) }),
});

/** The task has no `onError`, so that a failure appears as an error in the log. */
const periodic = (name, intervalMs, work) =>
  defineActor({
    name,
    machine: withWork.createMachine({
      initial: 'waiting',
      states: {
        waiting: { after: { [intervalMs]: 'working' } },
        working: { invoke: { src: 'work', onDone: 'waiting' } },
      },
    }),
    effects: (world) => ({ work: () => work(world) }),
  });

const shop = periodic('shop', 2_000, async (world) => {
  const id = `${world.identity.name}-${Math.floor(world.clock.now())}`;
  const isStored = await world.actor(order, id).send({ type: 'place' });
  world.log.info(isStored ? 'order_placed' : 'order_refused', { order: id });
});

const badge = periodic('badge', 60_000, async ({ bus, facts, log }) => {
  const keys = await askNode(bus, 'get_key_material', { pseudonym: facts.get(nodeFacts.keys)?.pseudonym });
  await askNode(bus, 'issue_mat_token', keys);
  log.info('badge_renewed');
});

export const children = ({ role }) =>
  role === 'validator'
    ? [keyed(order, { keepMs }), jobs(ship, { isolation: 'inline', keepMs, lanes }), singleton(reporter), actor(shop)]
    : [actor(badge)];
