/** A singleton whose timer changes its state and its fact, for any isolation. */
import { createMachine } from 'xstate';
import { defineActor, fact } from '../../../dist/runtime/actor.js';

export const ripeness = fact('fruit.ripeness');

export const fruit = defineActor({
  name: 'fruit',
  module: import.meta.url,
  durable: { version: 1 },
  machine: createMachine({
    initial: 'seed',
    states: { seed: { on: { plant: 'green' } }, green: { after: { 1: 'ripe' } }, ripe: {} },
  }),
  states: (state) => [state(ripeness, ({ value }) => value)],
});
