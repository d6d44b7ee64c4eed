/**
 * One process of the three-server bank test: `node --expose-gc bankProgram.mjs <name> <nats url or SQLite file>`.
 * Actors keep counts and sums of event ids instead of journals, so that their size, and with it the memory of the
 * process, stays constant.
 */
import { getHeapCodeStatistics } from 'node:v8';
import { assign, raise, setup } from 'xstate';
import {
  action,
  createSystem,
  defineActor,
  defineJob,
  defineSupervisor,
  jobs,
  keyed,
  singleton,
} from '../../../dist/index.js';

const [name, location] = process.argv.slice(2);
const addToTotals = assign(({ context, event: { type, id } }) => {
  const [count, sum] = context[type] ?? [0, 0];
  return { [type]: [count + 1, sum + id] };
});

const auditor = defineActor({
  name: 'auditor',
  durable: { version: 1 },
  machine: setup({}).createMachine({ context: {}, on: { audit: { actions: addToTotals } } }),
});

const account = defineActor({
  name: 'account',
  durable: { version: 1 },
  machine: setup({ actions: { pay: action() } }).createMachine({
    context: {},
    on: {
      deposit: { actions: addToTotals },
      credit: { actions: addToTotals },
      ring: { actions: addToTotals },
      transfer: { actions: [addToTotals, { type: 'pay', params: ({ event }) => event }] },
      remind: {
        actions: [
          addToTotals,
          raise(({ event }) => ({ type: 'ring', id: event.id }), { delay: ({ event }) => event.inMs }),
        ],
      },
    },
  }),
  effects: (world) => ({
    pay: ({ id, to }) => {
      void world.actor(account, to).send({ type: 'credit', id });
      void world.actor(auditor).send({ type: 'audit', id });
    },
  }),
});

const voucher = defineActor({
  name: 'voucher',
  durable: { version: 1, index: ['isIssued'] },
  machine: setup({}).createMachine({
    context: { isIssued: false, text: '' },
    initial: 'open',
    states: {
      open: {
        on: {
          issue: { actions: assign({ isIssued: true }) },
          pad: { actions: assign({ text: ({ event }) => 'x'.repeat(event.bytes) }) },
          redeem: 'redeemed',
        },
      },
      redeemed: { type: 'final' },
    },
  }),
});

const statement = defineJob({ name: 'statement', run: async (id) => `${id} by ${name} at ${performance.now()}` });

const children = [
  singleton(auditor),
  jobs(statement, { isolation: 'inline', keepMs: 300_000 }),
  keyed(account, { idleMs: 1_000 }),
  keyed(voucher, { idleMs: 1_000, keepMs: 1_000 }),
];
const report = (event, fields) => process.send({ logged: event, fields });
const log = {
  debug() {},
  info: process.env.BANK_TRACE ? report : () => {},
  warn: report,
  error: report,
  child: () => log,
};
const tree = defineSupervisor({ name: 'bank', strategy: 'one_for_one', children });
const storage = location.startsWith('nats://') ? { nats: { servers: location } } : { store: location };
const system = await createSystem({ tree, name, log, namespace: '', ...storage, staysUp: true });

const calls = {
  request: (key, event) => system.actor(account, key).request(event, { id: String(event.id) }),
  job: (id) => system.pool(statement).run(id, { id: String(id), withinMs: 20_000 }),
  peek: async (key) => (await system.peek(account, key))?.context ?? {},
  snapshot: async (key) => (await system.actor(account, key).snapshot()).context,
  keys: async () => (await system.keys(account)).actors.map(({ key }) => key),
  audit: async () => (await system.actor(auditor).snapshot()).context,
  voucher: async (key, event) => (await system.actor(voucher, key).request(event, { id: event.type })).outcome,
  forget: (key) => system.forget(voucher, key),
  vouchers: async () => (await system.keys(voucher)).actors,
  totals: async () => {
    const totals = { ...(await calls.audit()) };
    for (const key of await calls.keys())
      for (const [type, [count, sum]] of Object.entries(await calls.peek(key)))
        totals[type] = [count + (totals[type]?.[0] ?? 0), sum + (totals[type]?.[1] ?? 0)];
    return totals;
  },
  heapBytes: async () => {
    globalThis.gc();
    // Compiled code keeps growing for many minutes, as rare paths become hot.
    const { code_and_metadata_size: code, bytecode_and_metadata_size: bytecode } = getHeapCodeStatistics();
    return process.memoryUsage().heapUsed - code - bytecode;
  },
};
process.on('message', ({ number, call, args }) => {
  calls[call](...args).then(
    (result) => process.send({ number, result }),
    (error) => process.send({ number, error: String(error) }),
  );
});
process.on('disconnect', () => process.exit());
process.send({ number: 0 });
