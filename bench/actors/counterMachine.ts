/**
 * The statechart that every implementation runs. It has one state, one assignment per message and an event that crashes
 * it. This module imports only XState, so that the baseline thread does not load Isochron.
 */
import { assign, setup } from 'xstate';

export type CounterEvent = { readonly type: 'count' } | { readonly type: 'crash' };

export const countEvent: CounterEvent = { type: 'count' };
export const crashEvent: CounterEvent = { type: 'crash' };

/** A hook that is called when a newly started or restarted counter in this process handles its first message. */
export const firstMessageHook: { onHandled: () => void } = { onHandled: () => {} };

export const counterMachine = setup({
  types: { context: {} as { readonly count: number }, events: {} as CounterEvent },
  actions: {
    add: assign(({ context }) => {
      if (context.count === 0) firstMessageHook.onHandled();
      return { count: context.count + 1 };
    }),
    fail: () => {
      throw new Error('deliberate crash');
    },
  },
}).createMachine({
  id: 'counter',
  context: { count: 0 },
  initial: 'counting',
  states: { counting: { on: { count: { actions: 'add' }, crash: { actions: 'fail' } } } },
});
