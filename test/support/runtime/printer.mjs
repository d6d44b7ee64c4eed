/** A durable actor for a thread, whose deferred events can throw or end that thread. */
import { assign, createMachine } from 'xstate';

const print = assign(({ context, event: { page } }) => {
  if (page === 'throws') throw new Error('paper jam');
  if (page === 'exits') process.exit(3);
  return { pages: [...context.pages, page] };
});

export const printer = {
  name: 'printer',
  module: import.meta.url,
  durable: { version: 1 },
  defers: ['print'],
  machine: createMachine({
    context: { pages: [] },
    initial: 'paused',
    states: { paused: { on: { resume: 'ready' } }, ready: { on: { print: { actions: print } } } },
  }),
};
