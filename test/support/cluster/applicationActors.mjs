/** An `actors` module that uses its node from each isolation mode, and keyed actors that the validators share. */
import { actor, ask, defineActor, defineVerb, hears, keyed, task } from 'isochron';
import { askNode, nodeFacts } from 'isochron/node';
import { assign, createMachine, setup } from 'xstate';

const count = defineVerb('app.count');

const counter = defineActor({
  name: 'counter',
  durable: { version: 1 },
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
});

const counting = defineActor({
  name: 'counting',
  machine: createMachine({}),
  serves: ({ answer }, world) => [
    answer(count, async (_snapshot, { from, payload: { key } }) => {
      const { view } = await world.actor(counter, key).request({ type: 'add' }, { id: world.bus.node });
      return { from, count: view.context.count };
    }),
  ],
});

export const probe = defineActor({
  name: 'probe',
  module: import.meta.url,
  machine: setup({ actors: { run: task() } }).createMachine({
    context: {},
    initial: 'waiting',
    states: {
      waiting: { on: { keys: 'running' } },
      running: {
        invoke: {
          src: 'run',
          onDone: { target: 'finished', actions: assign(({ event }) => event.output) },
          onError: 'waiting',
        },
      },
      finished: {},
    },
  }),
  hears: () => [hears(nodeFacts.keys, (keys) => (keys === null ? undefined : { type: 'keys' }))],
  effects: ({ bus, facts, self }) => ({
    run: async () => {
      const { epoch, pseudonym } = facts.get(nodeFacts.keys);
      const keys = await askNode(bus, 'get_key_material', { pseudonym });
      const { reason } = await askNode(bus, 'verify_mat_token', await askNode(bus, 'issue_mat_token', keys));
      const denial = await askNode(bus, 'get_key_material', { epoch, deviceMac: '020100000002' }).catch(
        (error) => error,
      );
      if (denial.status >= 500) throw denial;
      await ask(bus, count, { key: self.id }, { to: 'validator-1' });
      return { reason, denial: denial.code, ...(await ask(bus, count, { key: self.id }, { to: 'validator-2' })) };
    },
  }),
});

export const children = ({ role }) =>
  role === 'validator'
    ? [keyed(counter), actor(counting)]
    : ['inline', 'thread', 'process'].map((isolation) => actor(probe, { name: isolation, isolation }));
