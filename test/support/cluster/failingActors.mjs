/** The `actors` module of a node whose only actor crashes on request. */
import { actor, defineActor } from 'isochron';
import { createMachine } from 'xstate';

const jam = () => {
  throw new Error('paper jam');
};
const printer = defineActor({
  name: 'printer',
  machine: createMachine({ on: { jam: { actions: jam } } }),
  operable: ['jam'],
});

export const children = () => [actor(printer)];
