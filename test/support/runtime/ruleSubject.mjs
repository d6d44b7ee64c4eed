/** A durable actor and a job for a thread or a process, with one event for each rule about defaults. */
import { appendFileSync } from 'node:fs';
import { assign, fromPromise, setup } from 'xstate';
import { action, defineJob, task } from '../../../dist/actor.js';

const defaultTeam = { admins: ['root'] };
const missing = { plain: { name: 'missing' }, durable: { name: 'missing', durable: { version: 1 } } };

const sendToMissing = async (world, kind) => world.actor(missing[kind]).send({ type: 'go' });

export const order = {
  name: 'order',
  module: import.meta.url,
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({
    actions: { request: action() },
    actors: {
      sendToMissing: task(),
      charge: fromPromise(async ({ input: path }) => {
        appendFileSync(path, 'charged\n');
        // In a thread, this ends only the thread.
        process.exit(1);
      }),
    },
    delays: { text: () => '900000' },
  }).createMachine({
    context: { team: null, constant: null, error: '', path: '' },
    initial: 'idle',
    states: {
      idle: {
        on: {
          charge: { target: 'charging', actions: assign({ path: ({ event }) => event.path }) },
          misaddress: 'sending',
          wait: 'waiting',
          request: { target: 'requested', actions: 'request' },
          finish: 'finished',
          promote: {
            actions: [
              assign({ team: () => defaultTeam }),
              assign(({ context }) => ({ size: context.team.admins.push('ann'), constant: defaultTeam })),
            ],
          },
        },
      },
      charging: { invoke: { src: 'charge', input: ({ context }) => context.path, onError: 'failed' } },
      sending: {
        invoke: { src: 'sendToMissing', input: ({ event }) => event.kind, onDone: 'sent', onError: 'failed' },
      },
      waiting: { after: { text: 'sent' } },
      requested: {},
      sent: {},
      failed: { entry: assign({ error: ({ event }) => event.error.message }) },
      finished: { type: 'final' },
    },
  }),
  effects: (world) => ({
    request: () => {
      world
        .actor('wallet/W')
        .request({ type: 'go' })
        .catch(() => {});
    },
    sendToMissing: (kind) => sendToMissing(world, kind),
  }),
};

export const misaddress = defineJob({
  name: 'misaddress',
  module: import.meta.url,
  run: (kind, _signal, world) => sendToMissing(world, kind),
});
