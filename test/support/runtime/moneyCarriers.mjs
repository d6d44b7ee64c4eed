/** A job and a singleton that pass an instance of a class to everything that stores values, for any isolation. */
import { setup } from 'xstate';
import { action, defineActor, defineJob } from '../../../dist/runtime/actor.js';
import { counter } from './callingJobs.mjs';

const module = import.meta.url;

class Money {
  #cents = 1_250;

  get cents() {
    return this.#cents;
  }
}

const event = () => ({ type: 'add', totals: [new Money()] });

const uses = {
  result: event,
  progress: (_world, reportProgress) => reportProgress(event()),
  send: (world) => world.actor(counter, 'a').send(event()),
  request: async (world) => (await world.actor(counter, 'a').request(event())).error.message,
  store: (world) => world.store.put('totals', event()),
};

export const quote = defineJob({
  name: 'quote',
  module,
  run: (use, _signal, world, reportProgress) => uses[use](world, reportProgress),
});

export const till = defineActor({
  name: 'till',
  module,
  durable: { version: 1 },
  machine: setup({ actions: { forward: action() } }).createMachine({ on: { forward: { actions: 'forward' } } }),
  effects: (world) => ({ forward: () => void uses.send(world) }),
});
