/** The counter statechart as an Isochron actor, in a module that worker threads and child processes can load. */
import { defineActor } from '../../runtime/actor.ts';
import { counterMachine } from './counterMachine.ts';

export const counter = defineActor({
  name: 'counter',
  module: import.meta.url,
  machine: counterMachine,
});
