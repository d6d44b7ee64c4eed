/** An order whose payment takes time, and which can fail in every way that does not concern that payment. */

import { vi } from 'vitest';
import { type AnyActorRef, assign, emit, fromPromise, setup } from 'xstate';
import { action, defineActor, delay, IsochronError, task } from '../../../../index.ts';
import { EmittedEventLog } from '../../../../runtime/durable/activation/emittedEvents.ts';
import type { Clock } from '../../../../timing/clock.ts';
import type { Untyped } from '../randomMachines.ts';

export interface Payment {
  readonly id: number;
  readonly ms: number;
  readonly parent?: AnyActorRef;
}

export interface Attempt {
  readonly id: number;
  readonly process: string;
  readonly startMs: number;
  key?: string;
  endMs?: number;
  isAborted?: boolean;
}

/** The events that start a payment: as an unlisted task, a promise, an idempotent task, and inside a child machine. */
export const sources = ['charge', 'promise', 'listed', 'nested'] as const;

/** The events that crash the machine, at once or later. */
export const failures = [
  'throw',
  'refuse',
  'leaveAndThrow',
  'leaveUnstorable',
  'reenterUnstorable',
  'timer',
  'sibling',
  'throwingSibling',
  'rejectingAction',
  'oversizedState',
  'oversizedCommit',
  'leaveInOversizedCommit',
] as const;

export interface OrderOptions {
  readonly name?: string;
  readonly process?: string;
  /** Returns the clock of the process, for the code that has no World. */
  readonly getClock: () => Clock;
  readonly attempts: Attempt[];
  readonly concurrency?: number;
  /** Called for each new World. It returns what a payment does with that World, halfway through. */
  readonly onWorld?: (world: Untyped, key: string) => (() => unknown) | undefined;
  readonly onAct?: (world: Untyped) => void;
}

export const fail = (): never => {
  throw new Error('unrelated');
};

const note = (field: string, getValue: (args: Untyped) => unknown) =>
  assign({ [field]: (args: Untyped) => [...args.context[field], getValue(args)] });
const noteCancelled = note('cancelled', ({ context }) => context.current);
const unstorable = assign({ junk: () => new (class Client {})() });
/** The state fits into the record, and `defineOrder` hides the emitted event until the commit. A local singleton stores none. */
const oversizeCommit = [
  assign({ junk: () => 'x'.repeat(994_000) }),
  emit(() => ({ type: 'note', text: 'x'.repeat(63_000) })),
];

const paying = (src: string) => ({
  entry: [assign({ current: ({ event }: Untyped) => event.id }), note('started', ({ event }) => event.id)],
  invoke: {
    src,
    input: ({ event, self }: Untyped) => ({ id: event.id, ms: event.ms, ...(src === 'promise' && { parent: self }) }),
    onDone: { target: 'idle', actions: note('paid', ({ context, event }) => [context.current, event.output]) },
    onError: { target: 'idle', actions: note('declined', ({ context }) => context.current) },
  },
  on: {
    cancel: { target: 'idle', actions: noteCancelled },
    leaveAndThrow: { target: 'idle', actions: fail },
    leaveUnstorable: { target: 'idle', actions: unstorable },
    reenterUnstorable: { target: src, reenter: true, actions: unstorable },
    leaveInOversizedCommit: { target: 'idle', actions: [noteCancelled, ...oversizeCommit] },
  },
});

const nested = setup({ actors: { charge: task() } }).createMachine({
  context: ({ input }: Untyped) => input,
  output: ({ context }: Untyped) => context.id,
  initial: 'charging',
  states: {
    charging: { invoke: { src: 'charge', input: ({ context }: Untyped) => context, onDone: 'charged' } },
    charged: { type: 'final' },
  },
} as Untyped);

const createMachine = (promise: ReturnType<typeof fromPromise>) =>
  setup({
    actors: { charge: task(), listed: task(), sibling: task(), throwingSibling: task(), promise, nested },
    actions: { act: action() },
  }).createMachine({
    context: { current: 0, started: [], paid: [], declined: [], cancelled: [], progress: [], junk: null },
    type: 'parallel',
    on: {
      act: { actions: 'act' },
      progress: { actions: note('progress', ({ event }) => event.id) },
      throw: { actions: ({ context }: Untyped) => context.declined.push(-1) && fail() },
      refuse: {
        actions: () => {
          throw new IsochronError('REFUSED', 422, 'the order refuses this event');
        },
      },
      rejectingAction: { actions: () => Promise.resolve().then(fail) },
      oversizedState: { actions: assign({ junk: () => 'x'.repeat(1_100_000) }) },
      oversizedCommit: { actions: oversizeCommit },
    },
    states: {
      payment: {
        initial: 'idle',
        states: {
          idle: { on: Object.fromEntries(sources.map((src) => [src, src])) },
          ...Object.fromEntries(sources.map((src) => [src, paying(src)])),
        },
      },
      other: {
        initial: 'idle',
        on: { timer: '.timer', sibling: '.sibling', throwingSibling: '.throwingSibling' },
        states: {
          idle: {},
          timer: { after: { 300: { actions: fail } } },
          sibling: { invoke: { src: 'sibling' } },
          throwingSibling: { invoke: { src: 'throwingSibling' } },
        },
      },
    },
  } as Untyped);

export const defineOrder = (options: OrderOptions): Untyped => {
  const { name = 'order', process = 'one', getClock, attempts, concurrency, onWorld, onAct } = options;
  const pay = async (payment: Payment, signal: AbortSignal, clock: Clock, halfway: () => unknown, getKey?: Untyped) => {
    const attempt: Attempt = { id: payment.id, process, startMs: clock.now() };
    attempts.push(attempt);
    try {
      if (getKey !== undefined) attempt.key = await getKey();
      await delay(clock, payment.ms / 2, signal);
      await halfway();
      await delay(clock, payment.ms / 2, signal);
      return payment.id;
    } finally {
      Object.assign(attempt, { isAborted: signal.aborted, endMs: clock.now() });
    }
  };
  // Only the growth of the deduplication tables really escapes the checks of a dispatch, and that is hard to provoke.
  vi.spyOn(EmittedEventLog.prototype, 'newBytes', 'get').mockReturnValue(0);
  const promise = fromPromise(({ input, signal }: Untyped) =>
    pay(input, signal, getClock(), () => input.parent.send({ type: 'progress', id: input.id })),
  );
  return defineActor({
    name,
    durable: { version: 1 },
    restore: { idempotent: ['listed'], ...(concurrency && { concurrency }) },
    machine: createMachine(promise as Untyped),
    effects: (world: Untyped, key: string) => {
      const halfway = onWorld?.(world, key) ?? (() => {});
      const charge = (input: Payment, signal: AbortSignal) =>
        pay(input, signal, world.clock, halfway, world.idempotencyKey);
      const sibling = () => delay(world.clock, 200).then(fail);
      return { charge, listed: charge, sibling, throwingSibling: fail, act: () => onAct?.(world) };
    },
  } as Untyped);
};
