/** A keyed actor for the tests of the HTTP interface, the NATS interface and the remote client. */
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { defineActor } from '../../../index.ts';

const events = z.discriminatedUnion('type', [
  z.object({ type: z.literal('add'), by: z.int() }),
  z.object({ type: z.literal('note'), note: z.unknown() }),
  z.object({ type: z.enum(['reset', 'crash']) }),
]);

export const counter = defineActor({
  name: 'counter',
  machine: setup({
    types: { context: {} as { count: number; note?: unknown }, events: {} as z.infer<typeof events> },
  }).createMachine({
    context: { count: 0 },
    initial: 'counting',
    states: { counting: { tags: 'open' } },
    on: {
      add: {
        guard: ({ event }) => event.by > 0,
        actions: assign({ count: ({ context, event }) => context.count + event.by }),
      },
      note: { actions: assign({ note: ({ event }) => event.note }) },
      reset: { actions: assign({ count: 0 }) },
      crash: {
        actions: () => {
          throw new Error('the database password is wrong');
        },
      },
    },
  }),
  durable: { version: 1 },
  operable: ['add', 'note', 'crash'],
  accepts: events,
  replies: { add: ({ context }) => ({ count: context.count }) },
  errors: { add: () => ({ code: 'NOT_POSITIVE', status: 422 }) },
});
