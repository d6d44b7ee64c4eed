/** The `actors` module of a remote device: a meter whose history and live stream are both too large for a slow link. */
import { actor, defineActor } from 'isochron';
import { assign, createMachine } from 'xstate';

const measure = assign({
  count: ({ context }) => context.count + 1,
  readings: ({ context }) =>
    Array.from({ length: 40 }, (_, index) => `reading ${context.count + index}`.padEnd(60, '.')),
});

const meter = defineActor({
  name: 'meter',
  machine: createMachine({
    context: { count: 0, readings: [] },
    initial: 'resting',
    states: {
      resting: { after: { 150: { target: 'measuring', actions: measure } } },
      measuring: { after: { 150: 'resting' } },
    },
  }),
});

export const children = () => [actor(meter)];
