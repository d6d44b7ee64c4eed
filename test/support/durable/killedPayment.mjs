/** An order whose unlisted task kills its application in its first statement, for threads and processes too. */
import { appendFileSync } from 'node:fs';
import { setup } from 'xstate';
import { defineActor, task } from '../../../dist/actor.js';

export const order = defineActor({
  name: 'order',
  module: import.meta.url,
  durable: { version: 1 },
  restore: { idempotent: [] },
  machine: setup({ actors: { charge: task() } }).createMachine({
    initial: 'unpaid',
    on: { pay: {} },
    states: {
      unpaid: { on: { pay: 'charging' } },
      charging: { invoke: { src: 'charge', input: ({ event }) => event, onDone: 'paid', onError: 'unsure' } },
      paid: {},
      unsure: {},
    },
  }),
  effects: () => ({
    charge: async ({ chargesFile, pidToKill }) => {
      appendFileSync(chargesFile, 'charged\n');
      if (pidToKill === undefined) return;
      process.kill(pidToKill, 'SIGKILL');
      await new Promise(() => {});
    },
  }),
});
