/**
 * One process of a service that runs on the version of Isochron in a given folder. Each item travels from a request
 * through a timer and an outbox to a keyed actor and a singleton, which journal it. The parent calls `methods` over IPC.
 */
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';

// The settings are environment variables, because a job's worker thread needs them too.
const { SERVICE_ROOT: root, SERVICE_NAME: name, SERVICE_SERVERS: servers, SERVICE_RUNS: runsDirectory } = process.env;
const { assign, raise, setup } = createRequire(`${root}/package.json`)('xstate');
const { action, createSystem, defineActor, defineSupervisor, keyed, singleton } = await import(
  pathToFileURL(`${root}/dist/index.js`)
);

const defineJournal = (actorName) =>
  defineActor({
    name: actorName,
    durable: { version: 1 },
    machine: setup({}).createMachine({
      context: { ids: [] },
      on: { note: { actions: assign({ ids: ({ context, event }) => [...context.ids, event.id] }) } },
    }),
  });
const journal = defineJournal('journal');
const audit = defineJournal('audit');
const report = (world, id) => {
  void world.actor(journal, 'all').send({ type: 'note', id });
  void world.actor('audit').send({ type: 'note', id });
};

const order = defineActor({
  name: 'order',
  durable: { version: 1 },
  machine: setup({ actions: { pass: action() } }).createMachine({
    on: {
      add: { actions: raise(({ event }) => ({ type: 'ring', id: event.id }), { delay: 1_500 }) },
      ring: { actions: { type: 'pass', params: ({ event }) => event.id } },
      crash: {
        actions: assign(() => {
          throw new Error('a bug');
        }),
      },
    },
  }),
  effects: (world) => ({ pass: (id) => report(world, id) }),
});

const shipments = runsDirectory === undefined ? undefined : (await import('./shipments.mjs')).defineShipments(report);
const children = [keyed(order, { idleMs: 500 }), keyed(journal), singleton(audit), ...(shipments?.children ?? [])];
const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children });
const system = await createSystem({ tree, name, namespace: '', nats: { servers } });

const methods = {
  request: async (key, event) => (await system.actor(order, key).request(event, { id: event.id })).outcome,
  ship: async (id) => (await system.actor(shipments.shipment, id).request({ type: 'ship' }, { id })).outcome,
  journals: async () => [
    (await system.peek(journal, 'all')).context.ids.toSorted(),
    (await system.actor(audit).snapshot()).context.ids.toSorted(),
  ],
};
process.on('message', async ({ call, method, args }) =>
  process.send({ call, result: await methods[method](...args).catch(String) }),
);
process.once('SIGTERM', () => system.stop().then(() => process.exit()));
process.send('ready');
