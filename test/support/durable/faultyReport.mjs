/** A singleton for a thread or process, whose work fails in several ways. It appends what it does to `context.file`. */
import { appendFileSync } from 'node:fs';
import { assign, setup } from 'xstate';
import { action, defineActor, task } from '../../../dist/actor.js';

export const report = defineActor({
  name: 'report',
  module: import.meta.url,
  durable: { version: 1 },
  restore: { idempotent: ['charge'], attempts: 2, delays: { '*': 'restart' } },
  machine: setup({ actions: { die: action() }, actors: { charge: task() } }).createMachine({
    context: { count: 0, file: '' },
    initial: 'idle',
    on: {
      add: { actions: assign({ count: ({ context, event }) => context.count + event.by.count }) },
      arm: { target: '.armed', actions: assign({ file: ({ event }) => event.file }) },
      charge: { target: '.charging', actions: assign({ file: ({ event }) => event.file }) },
    },
    states: {
      idle: {},
      armed: { after: { 100: { actions: { type: 'die', params: ({ context }) => context.file } } } },
      charging: { invoke: { src: 'charge', input: ({ context }) => context.file, onDone: 'idle' } },
    },
  }),
  effects: (world) => ({
    die: (file) => {
      appendFileSync(file, 'death\n');
      process.exit(1);
    },
    charge: async (file) => {
      appendFileSync(file, `${await world.idempotencyKey()}\n`);
      throw new Error('the provider is down');
    },
  }),
});
