/** The clinic's actors: one per day of the calendar, one per booking, and an email queue. */
import { action, defineActor, defineJob, task } from 'isochron';
import { assign, setup } from 'xstate';
import { z } from 'zod';
import { charge, sendMail } from './providers.ts';

const visit = z.object({ patient: z.email(), day: z.iso.date(), time: z.iso.time({ precision: -1 }) });
type Visit = z.infer<typeof visit>;

export const mail = defineJob({
  name: 'mail',
  run: ({ id, to, text }: { id: string; to: string; text: string }) => sendMail(id, to, text),
});

export const agenda = defineActor({
  name: 'agenda',
  durable: { version: 1 },
  machine: setup({
    types: { context: {} as { taken: string[] }, events: {} as { type: 'reserve' | 'free'; time: string } },
  }).createMachine({
    context: { taken: [] },
    on: {
      reserve: {
        guard: ({ context, event }) => !context.taken.includes(event.time),
        actions: assign({ taken: ({ context, event }) => [...context.taken, event.time] }),
      },
      free: { actions: assign({ taken: ({ context, event }) => context.taken.filter((time) => time !== event.time) }) },
    },
  }),
});

const events = z.discriminatedUnion('type', [
  z.object({ type: z.literal('book'), visit }),
  z.object({ type: z.enum(['pay', 'cancel', 'remind']) }),
]);

const machine = setup({
  types: { context: {} as Visit, events: {} as z.infer<typeof events> },
  actors: { reserve: task<boolean, Visit>(), pay: task<void, Visit>() },
  actions: { free: action<Visit>(), mail: action<Visit & { subject: string }>() },
}).createMachine({
  context: { patient: '', day: '', time: '' },
  initial: 'open',
  states: {
    open: { on: { book: { target: 'reserving', actions: assign(({ event }) => event.visit) } } },
    reserving: {
      invoke: {
        src: 'reserve',
        input: ({ context }) => context,
        onDone: [{ guard: ({ event }) => event.output, target: 'unpaid' }, 'taken'],
      },
    },
    unpaid: { tags: 'cancellable', on: { pay: 'paying', cancel: 'cancelled' }, after: { 900000: 'cancelled' } },
    paying: { invoke: { src: 'pay', input: ({ context }) => context, onDone: 'booked', onError: 'unpaid' } },
    booked: {
      tags: 'cancellable',
      entry: { type: 'mail', params: ({ context }) => ({ ...context, subject: 'You are booked' }) },
      on: {
        cancel: 'cancelled',
        remind: { actions: { type: 'mail', params: ({ context }) => ({ ...context, subject: 'See you today' }) } },
      },
    },
    taken: { type: 'final' },
    cancelled: { type: 'final', entry: { type: 'free', params: ({ context }) => context } },
  },
});

export const booking = defineActor({
  name: 'booking',
  machine,
  durable: { version: 1 },
  restore: { idempotent: ['reserve', 'pay'] },
  operable: ['book', 'pay', 'cancel'],
  accepts: events,
  errors: { pay: () => ({ code: 'NOTHING_TO_PAY', message: 'This booking is not awaiting payment.' }) },
  every: { remind: ({ value, context }) => value === 'booked' && { at: `${context.day}T07:00`, timeZone: 'UTC' } },
  effects: (world, key) => ({
    reserve: async ({ day, time }, signal) => {
      const id = await world.idempotencyKey();
      for (;;) {
        const { outcome } = await world.actor(agenda, day).request({ type: 'reserve', time }, { id });
        if (outcome !== 'unknown') return outcome === 'handled';
        signal.throwIfAborted();
      }
    },
    pay: async ({ patient }) => charge(await world.idempotencyKey(), patient),
    free: ({ day, time }) => void world.actor(agenda, day).send({ type: 'free', time }),
    mail: ({ patient, day, time, subject }) => {
      const email = { id: `${key} ${subject}`, to: patient, text: `${subject}: ${day} at ${time}` };
      const sent = world.pool(mail).run(email, { id: email.id });
      sent.catch((error: Error) => world.log.warn('mail_failed', { key, error: error.message }));
    },
  }),
});

export const actors = { agenda, booking };
