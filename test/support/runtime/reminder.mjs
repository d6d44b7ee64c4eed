/** A singleton for a thread or a process, whose timer sends an event and may then fail. */
import { assign, setup } from 'xstate';
import { action } from '../../../dist/actor.js';

export const reminder = {
  name: 'reminder',
  module: import.meta.url,
  durable: { version: 1 },
  restore: { delays: { '*': 'deadline' } },
  machine: setup({ actions: { remind: action() } }).createMachine({
    context: { text: '' },
    initial: 'idle',
    on: {
      set: { target: '.waiting', actions: assign({ text: ({ event }) => event.text }) },
      flood: { actions: [assign({ text: 'flooded' }), { type: 'remind', params: () => 'x'.repeat(1_100_000) }] },
    },
    states: {
      idle: {},
      waiting: { after: { 1: { target: 'idle', actions: { type: 'remind', params: ({ context }) => context.text } } } },
    },
  }),
  effects: (world) => ({
    remind: (text) => {
      void world.actor({ name: 'inbox' }, 'a').send({ type: 'add', text });
      if (text === 'throws') throw new Error('failed after sending');
    },
  }),
};
