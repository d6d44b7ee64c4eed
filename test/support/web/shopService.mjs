/**
 * One process of a shop with keyed orders and a pool with lanes. The parent calls `methods` over IPC. Refunds and jobs
 * fail in a process with the role `broken`, and a `client` runs no actors.
 */
import { appendFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { createMachine } from 'xstate';

const { SERVICE_ROOT: root, SERVICE_NAME: name, SERVICE_ROLE: role } = process.env;
const { SERVICE_SERVERS: servers, SERVICE_JOURNAL: journal } = process.env;
const { createSystem, defineActor, defineJob, jobs, keyed } = await import(pathToFileURL(`${root}/dist/index.js`));

const record = (line) => {
  if (role === 'broken') throw new Error('the gateway is down');
  appendFileSync(journal, `${line}\n`);
};
const machine = createMachine({
  initial: 'placed',
  states: {
    placed: { on: { pay: 'paid' } },
    paid: { on: { ship: 'shipped', refund: { target: 'refunded', actions: () => record('refund') } } },
    shipped: {},
    refunded: {},
  },
});
const order = defineActor({ name: 'order', machine, durable: { version: 1 }, operable: ['ship'] });
const hook = defineJob({ name: 'hook', run: async (id) => record(id) });

const runsHere = role !== 'client';
const children = [
  keyed(order, { runsHere }),
  jobs(hook, { runsHere, workers: 1, isolation: 'inline', keepMs: 3_600_000, lanes: { concurrency: 1 } }),
];
const system = await createSystem({ name, children, staysUp: true, nats: { servers }, namespace: '' });
const lane = system.pool(hook).lane('acme');

const methods = {
  send: async (key, type) => void (await system.actor(order, key).request({ type })),
  stateOf: async (key) => (await system.actor(order, key).snapshot()).value,
  countDeadLetters: async () => (await system.deadLettersOf(order).list()).total,
  submit: async (id) => void (await lane.submit(id, { id })),
  laneStatus: () => lane.status(),
};
process.on('message', async ({ call, method, args }) => {
  const result = await methods[method](...args).catch((error) => ({ error: String(error) }));
  process.send({ call, result });
});
process.send('ready');
