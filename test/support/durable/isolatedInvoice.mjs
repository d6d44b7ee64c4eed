/** An invoice whose payment fails on its first two attempts, for threads and processes. */
import { setup } from 'xstate';
import { z } from 'zod';
import { defineActor, task } from '../../../dist/actor.js';

export const invoice = defineActor({
  name: 'invoice',
  module: import.meta.url,
  durable: { version: 1 },
  restore: { idempotent: [] },
  accepts: z.object({ type: z.enum(['start', 'cancel']) }),
  machine: setup({ actors: { charge: task() } }).createMachine({
    initial: 'new',
    on: { cancel: '.new' },
    states: { new: { on: { start: 'charging' } }, charging: { invoke: { src: 'charge', onDone: 'paid' } }, paid: {} },
  }),
  effects: ({ store }) => ({
    charge: async () => {
      const attempts = (store.get('attempts') ?? 0) + 1;
      store.put('attempts', attempts);
      if (attempts <= 2) throw new Error('unavailable');
    },
  }),
});
