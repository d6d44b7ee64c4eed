/**
 * The part of `journalService.mjs` that has tasks and durable jobs. A shipment runs a task, passes the result to a job,
 * and reports the job's result. It may use only what the previous release offers.
 */
import { createRequire } from 'node:module';
import { pathToFileURL } from 'node:url';
import { dispatch, runRecorded } from './recordedWork.mjs';

const root = process.env.SERVICE_ROOT;
const { setup } = createRequire(`${root}/package.json`)('xstate');
const { action, defineActor, jobs, keyed, task } = await import(pathToFileURL(`${root}/dist/index.js`));

/** Longer than a test waits for anything, so that a graceful stop never runs out of time. */
const shutdown = 300_000;
const keepMs = 3_600_000;

const machine = setup({ actors: { pay: task(), dispatch: task() }, actions: { report: action() } }).createMachine({
  initial: 'new',
  states: {
    new: { on: { ship: 'paying' } },
    paying: { invoke: { src: 'pay', onDone: 'dispatching' } },
    dispatching: {
      invoke: {
        src: 'dispatch',
        input: ({ event }) => ({ id: event.output }),
        onDone: { target: 'shipped', actions: { type: 'report', params: ({ event }) => event.output } },
      },
    },
    shipped: {},
  },
});

/** @param report sends an id to the journals */
export const defineShipments = (report) => {
  const shipment = defineActor({
    name: 'shipment',
    durable: { version: 1 },
    restore: { idempotent: ['pay', 'dispatch'] },
    machine,
    effects: (world, id) => ({
      pay: async (_, signal) => runRecorded({ kind: 'task', id, key: await world.idempotencyKey() }, signal),
      dispatch: (input, signal) => world.pool(dispatch).run(input, { id, signal }),
      report: (shippedId) => report(world, shippedId),
    }),
  });
  const pool = jobs(dispatch, { keepMs, shutdown, workers: 1 });
  return { shipment, children: [keyed(shipment, { shutdown }), pool] };
};
