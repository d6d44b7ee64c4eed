/**
 * The scripted child of the OTP suite, which misbehaves on command. One machine is defined under several names, because
 * a definition must know its name before it starts. The plan for its next starts is kept in the store, which every
 * isolation can read.
 */

import { spawn } from 'node:child_process';
import { parentPort } from 'node:worker_threads';
import { assign, setup } from 'xstate';
import { type ActorWorld, defineActor } from '../../runtime/core/definition/define.ts';
import { action, activity } from '../../runtime/core/definition/placeholder.ts';
import { StartDeclinedError } from '../../runtime/core/errors.ts';
import type { UncheckedLog } from '../../runtime/world/world.ts';

/** The behaviour of a child's next `times` starts, or of all of them if `times` is omitted. */
export interface Plan {
  readonly start: 'fail' | 'decline' | 'finish';
  readonly times?: number;
}

/** Returns the store key of a child's plan. */
export const planKey = (name: string): string => `otp.${name}`;

export type Behaviour =
  | 'crash'
  | 'crashLater'
  | 'reject'
  | 'stray'
  | 'ask'
  | 'hang'
  | 'fill'
  | 'exit0'
  | 'exit3'
  | 'killSelf'
  | 'unlink'
  | 'spawn'
  | 'deaf'
  | 'odd'
  | 'exitLate'
  | 'long';

export type ChildEvent =
  | { readonly type: 'finish' }
  | { readonly type: 'count' }
  | { readonly type: 'do'; readonly what: Behaviour };

export interface ChildInput {
  readonly extra?: string;
}

const fail = (): never => {
  throw new Error('boom');
};

/** Blocks the event loop forever. */
const hang = (): never => {
  for (;;);
};

const fill = (): never => {
  const held: number[][] = [];
  for (;;) held.push(new Array<number>(100_000).fill(held.length + 0.5));
};

const never = (): Promise<void> => new Promise(() => {});

/** Closes the channel to the supervisor. */
const unlink = (): void => {
  if (parentPort !== null) parentPort.close();
  else process.disconnect?.();
};

/** Sends a request to another node, and increments the count when the reply arrives. */
const ask = ({ bus }: ActorWorld, send: (event: ChildEvent) => void): void => {
  const answered = bus.ask('operator', 'epoch.get');
  void answered.then(
    () => send({ type: 'count' }),
    () => {},
  );
};

type Act = (world: ActorWorld, ending: AbortSignal, send: (event: ChildEvent) => void) => unknown;

const behaviours: Readonly<Record<Behaviour, Act>> = {
  crash: fail,
  crashLater: ({ clock }) => clock.after(1, fail),
  reject: () => Promise.reject(new Error('boom')),
  // This rejection is deliberately unhandled.
  stray: () => void Promise.reject(new Error('boom')),
  ask: (world, _, send) => ask(world, send),
  hang,
  fill,
  exit0: () => process.exit(0),
  exit3: () => process.exit(3),
  killSelf: () => process.kill(process.pid, 'SIGKILL'),
  unlink,
  spawn: ({ log }) =>
    (log as unknown as UncheckedLog).info('spawned', { pid: spawn('sleep', ['3600'], { stdio: 'ignore' }).pid }),
  // This effect never settles, so a graceful stop times out.
  deaf: never,
  // This effect rejects when the actor is asked to stop.
  odd: (_, ending) =>
    new Promise((_resolve, reject) => ending.addEventListener('abort', () => reject(new Error('odd')))),
  exitLate: (_, ending) => ending.addEventListener('abort', () => process.exit(3)),
  long: () => {
    throw new Error(`first line\nsecond line\u001b[31m ${'x'.repeat(100_000)}`);
  },
};

/** Applies the plan for this start, if there is one. */
const begin = ({ store }: ActorWorld, name: string): Plan['start'] | undefined => {
  const plan = store.get(planKey(name)) as unknown as Plan | undefined;
  if (plan === undefined) return undefined;
  const { start, times } = plan;
  if (times === 1) store.delete(planKey(name));
  else if (times !== undefined) store.put(planKey(name), { start, times: times - 1 });
  if (start === 'fail') fail();
  if (start === 'decline') throw new StartDeclinedError('nothing to do');
  return start;
};

export const childMachine = setup({
  types: {
    input: {} as ChildInput,
    context: {} as { readonly count: number; readonly extra: string },
    events: {} as ChildEvent,
  },
  actions: {
    do: action<{ readonly what: Behaviour }>(),
    add: assign({ count: ({ context }) => context.count + 1 }),
  },
  actors: { live: activity() },
}).createMachine({
  context: ({ input }) => ({ count: 0, extra: input.extra ?? '' }),
  initial: 'up',
  states: {
    up: {
      invoke: { src: 'live' },
      on: {
        finish: 'over',
        count: { actions: 'add' },
        do: { actions: { type: 'do', params: ({ event }) => ({ what: event.what }) } },
      },
    },
    over: { type: 'final' },
  },
});

const defineChild = (name: string, overrides: object = {}) =>
  defineActor({
    name,
    module: import.meta.url,
    machine: childMachine,
    input: () => ({}),
    effects: (world) => {
      const planned = begin(world, name);
      const ending = new AbortController();
      let tell: (event: ChildEvent) => void = () => {};
      return {
        do: ({ what }) => behaviours[what](world, ending.signal, tell) as undefined,
        live: (_input, signal, send) => {
          tell = send;
          signal.addEventListener('abort', () => ending.abort(), { once: true });
          if (planned === 'finish') send({ type: 'finish' });
        },
      };
    },
    ...overrides,
  });

export const a = defineChild('a');
export const b = defineChild('b');
export const c = defineChild('c');
export const d = defineChild('d');
export const e = defineChild('e');
/** The template for dynamic children. */
export const many = defineChild('many');
const restore = { idempotent: ['live'] };
/** The first version of a durable child. */
export const first = defineChild('lasting', { durable: { version: 1 }, restore });
/** A second version of the durable child, whose migration fails. */
export const second = defineChild('changed', {
  durable: { version: 2, migrate: () => fail() },
  restore,
});

export const children = { a, b, c, d, e, many, lasting: first, changed: second } as const;
export type ChildName = keyof typeof children;
