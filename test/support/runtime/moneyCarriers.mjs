/** A job and a singleton that pass an unstorable value to everything that stores values, for any isolation. */
import { assign, createMachine, setup } from 'xstate';
import { action, defineActor, defineJob } from '../../../dist/runtime/actor.js';
import { counter } from './callingJobs.mjs';

const module = import.meta.url;

class Money {
  #cents = 1_250;

  get cents() {
    return this.#cents;
  }
}

const events = {
  instance: () => ({ type: 'add', totals: [new Money()] }),
  getter: () => ({
    type: 'add',
    get totals() {
      return [new Money()];
    },
  }),
  // These two are small in memory, but a copy of the first takes 1.5 GB, and a walk over the second takes seconds.
  repeated: () => ({ type: 'add', totals: Array(3_000).fill('x'.repeat(500_000)) }),
  sparse: () => ({ type: 'add', totals: new Array(300_000_000) }),
  large: () => ({ type: 'add', totals: ['x'.repeat(20_000_000)] }),
};

const uses = {
  result: (event) => event,
  progress: (event, _world, reportProgress) => reportProgress(event),
  send: (event, world) => world.actor(counter, 'a').send(event),
  sendToPlain: (event, world) => world.actor(sink).send(event),
  request: async (event, world) => (await world.actor(counter, 'a').request(event)).error.message,
  store: (event, world) => world.store.put('totals', event),
  storeAll: (event, world) => world.store.putAll({ totals: event }),
};

export const quote = defineJob({
  name: 'quote',
  module,
  run: ({ use, kind }, _signal, world, reportProgress) => uses[use](events[kind](), world, reportProgress),
});

export const till = defineActor({
  name: 'till',
  module,
  durable: { version: 1 },
  machine: setup({ actions: { forward: action() } }).createMachine({
    on: { forward: { actions: { type: 'forward', params: ({ event }) => event.kind } } },
  }),
  effects: (world) => ({ forward: (kind) => void uses.send(events[kind](), world) }),
});

export const sink = defineActor({
  name: 'sink',
  machine: createMachine({
    context: { received: [] },
    on: { add: { actions: assign({ received: ({ context, event }) => [...context.received, event.totals[0]] }) } },
  }),
});
