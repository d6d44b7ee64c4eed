/**
 * The actors that slow work must not hold up. Each has a task of 50 ms, which is a hundredth of the slow work, and a
 * timeout that is shorter than that work but outlasts a handover.
 */
import { assign, setup } from 'xstate';
import { type ActorWorld, defineActor, delay, now, task } from '../../../../../index.ts';

export const timeoutMs = 4_000;
const quickMs = 50;
const options = { durable: { version: 1 }, restore: { idempotent: [], delays: { '*': 'deadline' } } } as const;
const quick = setup({ actors: { quick: task() } });

const effectsWith = (onDone: (key: string) => void) => (world: ActorWorld, key: string) => ({
  quick: async (_input: undefined, signal: AbortSignal) => {
    await delay(world.clock, quickMs, signal);
    onDone(key);
  },
});

const paymentMachine = quick.createMachine({
  initial: 'new',
  states: {
    new: { on: { pay: 'charging' } },
    charging: { invoke: { src: 'quick', onDone: 'paid', onError: 'failed' }, after: { [timeoutMs]: 'timedOut' } },
    paid: {},
    failed: {},
    timedOut: {},
  },
});

export const definePayment = (onCharged: (key: string) => void) =>
  defineActor({ name: 'payment', machine: paymentMachine, ...options, effects: effectsWith(onCharged) });

const pollerMachine = quick.createMachine({
  context: { nextMs: 0 },
  initial: 'waiting',
  states: {
    waiting: { entry: assign({ nextMs: () => Math.ceil(now() / 1_000 + 1) * 1_000 }), on: { poll: 'polling' } },
    polling: { invoke: { src: 'quick', onDone: 'waiting', onError: 'waiting' }, after: { [timeoutMs]: 'waiting' } },
  },
});

/** A singleton whose schedule starts a task every other second. */
export const definePoller = (onPolled: () => void) =>
  defineActor({
    name: 'poller',
    machine: pollerMachine,
    ...options,
    every: { poll: ({ context }) => new Date(context.nextMs).toISOString() },
    effects: effectsWith(onPolled),
  });

const lose = (): never => {
  throw new Error('the connection is lost');
};

/** Its crash restarts a group of children, or makes their supervisor give up. */
export const connection = defineActor({
  name: 'connection',
  machine: setup({}).createMachine({ on: { lose: { actions: lose } } }),
});
