/**
 * An actor that finds the largest prime below a number. It has its own module so that a thread or process can import
 * it.
 */
import { defineActor, task } from 'isochron/actor';
import { assign, setup } from 'xstate';

const machine = setup({
  actors: { search: task() },
  actions: { saveResult: assign({ found: (_, { below, prime }) => ({ below, prime }) }) },
}).createMachine({
  context: { found: null },
  initial: 'idle',
  states: {
    idle: { tags: 'idle', on: { search: 'searching' } },
    searching: {
      invoke: {
        src: 'search',
        input: ({ event }) => event.below,
        onDone: { target: 'idle', actions: { type: 'saveResult', params: ({ event }) => event.output } },
        onError: 'idle',
      },
    },
  },
});

const isPrime = (number) => {
  for (let divisor = 2; divisor * divisor <= number; divisor++) if (number % divisor === 0) return false;
  return number > 1;
};

export const worker = defineActor({
  name: 'worker',
  module: import.meta.url,
  machine,
  effects: () => ({
    search: async (below) => {
      let prime = below - 1;
      while (!isPrime(prime)) prime--;
      return { below, prime };
    },
  }),
});
