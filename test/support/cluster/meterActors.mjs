/** An `actors` module whose validators keep adding to keyed actors, and log the outcome of each addition. */
import { actor, defineActor, keyed, task } from 'isochron';
import { assign, createMachine, setup } from 'xstate';

const keys = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h'];

const meter = defineActor({
  name: 'meter',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
  replies: { add: ({ context }) => context.count },
});

const feeder = defineActor({
  name: 'feeder',
  machine: setup({ actors: { add: task() } }).createMachine({
    initial: 'resting',
    states: {
      resting: { after: { 1000: 'adding' } },
      adding: { invoke: { src: 'add', onDone: 'resting', onError: 'resting' } },
    },
  }),
  effects: (world) => ({
    add: async () => {
      const add = async (key) => {
        const { outcome, reply } = await world.actor(meter, key).request({ type: 'add' }, { withinMs: 6_000 });
        return outcome === 'handled' ? reply : 0;
      };
      world.log.info('meters_counted', { counts: (await Promise.all(keys.map(add))).join(' ') });
    },
  }),
});

export const children = ({ role }) => (role === 'validator' ? [keyed(meter), actor(feeder)] : []);
