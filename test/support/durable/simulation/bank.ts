/**
 * The simulated application: keyed accounts, a singleton auditor and durable jobs. Each actor journals what it applies.
 */
import { assign, setup } from 'xstate';
import {
  type AnyDefinition,
  action,
  type Clock,
  defineActor,
  defineJob,
  defineSupervisor,
  delay,
  jobs,
  keyed,
  singleton,
} from '../../../../index.ts';

/** Every process subscribes to this account. */
export const watchedKey = 'ada';
export const accountKeys = [watchedKey, 'bob', 'cy', 'dee', 'eve'];
const closedMs = 500;
export const holdMs = 3_000;
const statementMs = 400;
export const keepMs = 365 * 86_400_000;

/** An id is `<kind>:<sender>:<number>`, and each sender's numbers increase. */
export type AccountEvent =
  | { readonly type: 'deposit' | 'credit'; readonly id: string; readonly amount: number }
  | { readonly type: 'transfer'; readonly id: string; readonly amount: number; readonly to: string }
  | { readonly type: 'hold' | 'confirm' | 'report' | 'notify' | 'close' | 'reject'; readonly id: string }
  | { readonly type: 'bounce'; readonly id: string; readonly to: string };

export const rejectionMessage = 'rejected on purpose';

export interface Account {
  readonly balance: number;
  /** The ids of all applied events, in order. */
  readonly journal: readonly string[];
  readonly entries: number;
  /** The receivers of all transfers, in order. */
  readonly payees: readonly string[];
  readonly timersStarted: number;
  readonly timersFired: number;
}

export const emptyAccount: Account = {
  balance: 0,
  journal: [],
  entries: 0,
  payees: [],
  timersStarted: 0,
  timersFired: 0,
};

export const creditId = (payer: string, number: number): string => `credit:${payer}:${number}`;

export const auditor = defineActor({
  name: 'auditor',
  durable: { version: 1 },
  machine: setup({
    types: {
      context: {} as { readonly journal: readonly string[] },
      events: {} as { readonly type: 'audit'; readonly id: string },
    },
    actions: { book: assign(({ context, event }) => ({ journal: [...context.journal, event.id] })) },
  }).createMachine({ context: { journal: [] }, on: { audit: { actions: 'book' } } }),
});

/** Callers use this definition only for the job's name. Each process runs its own copy of the job, on its own clock. */
export const statement = defineJob({ name: 'statement', run: async (id: string): Promise<string> => id });

interface Payment {
  readonly to: string;
  readonly amount: number;
  readonly number: number;
}

/** Replies are padded, so that after a few requests they are moved from the actor's record to separate pages. */
const position = ({ context }: { readonly context: Account }): string => String(context.entries).padEnd(130);

const reject = ({ id }: { readonly id: string }, onHandled: (id: string) => void): never => {
  onHandled(id);
  throw new Error(rejectionMessage);
};

/** @param onHandled called whenever the handler of an outbox event runs */
const defineAccount = (onHandled: (id: string) => void) =>
  defineActor({
    name: 'account',
    durable: { version: 1, index: ['entries'] },
    machine: setup({
      types: { context: {} as Account, events: {} as AccountEvent },
      actions: {
        book: assign(({ context: { balance, journal, payees }, event }) => ({
          journal: [...journal, event.id],
          entries: journal.length + 1,
          balance: balance + ('amount' in event ? (event.type === 'transfer' ? -1 : 1) * event.amount : 0),
          payees: event.type === 'transfer' ? [...payees, event.to] : payees,
        })),
        startTimer: assign(({ context }) => ({ timersStarted: context.timersStarted + 1 })),
        fireTimer: assign(({ context }) => ({ timersFired: context.timersFired + 1 })),
        pay: action<Payment>(),
        report: action<string>(),
        notify: action<string>(),
        bounce: action<{ readonly to: string; readonly id: string }>(),
        reject: assign(({ event }) => reject(event, onHandled)),
        noteHandled: ({ event }) => onHandled(event.id),
      },
    }).createMachine({
      context: emptyAccount,
      initial: 'open',
      on: {
        deposit: { actions: 'book' },
        credit: { actions: ['book', 'noteHandled'] },
        bounce: { actions: ['book', { type: 'bounce', params: ({ event: { to, id } }) => ({ to, id }) }] },
        reject: { actions: 'reject' },
        hold: { actions: 'book' },
        close: '.closed',
        notify: { actions: { type: 'notify', params: ({ event }) => event.id } },
        report: { actions: ['book', { type: 'report', params: ({ event }) => event.id }] },
        transfer: {
          actions: [
            'book',
            {
              type: 'pay',
              params: ({ context, event: { to, amount } }) => ({ to, amount, number: context.payees.length }),
            },
          ],
        },
      },
      states: {
        open: { on: { hold: { target: 'held', actions: ['book', 'startTimer'] } } },
        closed: { type: 'final' },
        held: { on: { confirm: { actions: 'book' } }, after: { [holdMs]: { target: 'open', actions: 'fireTimer' } } },
      },
    }),
    replies: { deposit: position, transfer: position, hold: position, report: position, bounce: position },
    effects: (world, key = '') => ({
      pay: ({ to, amount, number }: Payment): void => {
        const id = creditId(key, number);
        void world.actor({ name: 'account' } as AnyDefinition, to).send({ type: 'credit', id, amount });
        void world.actor(auditor).send({ type: 'audit', id });
      },
      bounce: ({ to, id }: { readonly to: string; readonly id: string }): void =>
        void world.actor({ name: 'account' } as AnyDefinition, to).send({ type: 'reject', id }),
      notify: (id: string): void => void world.actor(auditor).send({ type: 'audit', id }),
      // The simulation reads the result from the stored job, and this wait fails whenever the process stops.
      report: (id: string): void => void world.pool(statement).run(id, { id }).catch(String),
    }),
  });

export const account = defineAccount(() => {});

/** @param onRun called when a job's code has run to its end. It returns the job's result. */
export const bankTree = (
  clock: Clock,
  idleMs: number,
  onRun: (id: string) => string,
  onHandled: (id: string) => void,
) => {
  const run = (id: string): Promise<string> => delay(clock, statementMs).then(() => onRun(id));
  return defineSupervisor({
    name: 'bank',
    strategy: 'one_for_one',
    children: [
      singleton(auditor),
      jobs(defineJob({ name: statement.name, run }), { isolation: 'inline', keepMs }),
      keyed(defineAccount(onHandled), { idleMs, keepMs: closedMs }),
    ],
  });
};
