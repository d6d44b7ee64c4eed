/** The application that model.ts describes: one machine as keyed actors and as a singleton, and a pool of durable jobs. */
import { assign, createMachine, setup } from 'xstate';
import * as isochron from '../../../../index.ts';
import type { Clock } from '../../../../timing/clock.ts';
import { initialContext, jobMs, keepMs, ringMs, textOf } from './model.ts';
import type { AccountEvent, JobCall, JobId, Scenario } from './scenario.ts';

const { action, defineActor, defineJob } = isochron;

const machine = setup({
  types: { context: initialContext, events: {} as AccountEvent | { type: 'bill' } },
  actions: { callPool: action<readonly JobCall[]>() },
}).createMachine({
  context: initialContext,
  initial: 'open',
  on: {
    add: { actions: assign({ total: ({ context, event }) => context.total + event.amount }) },
    plan: { actions: assign({ second: ({ event }) => event.second }) },
    bill: { actions: assign({ bills: ({ context }) => context.bills + 1 }) },
    close: '.closed',
    order: {
      actions: [
        assign({ total: ({ context }) => context.total + 100 }),
        { type: 'callPool', params: ({ event }) => event.calls },
        ({ event }) => {
          if (event.fails) throw new Error('a bug in the handler');
        },
      ],
    },
  },
  states: {
    open: { on: { arm: 'armed' } },
    armed: { after: { [ringMs]: { target: 'open', actions: assign({ rings: ({ context }) => context.rings + 1 }) } } },
    closed: { type: 'final' },
  },
});

export interface ApplicationHooks {
  readonly onRun: (id: JobId, input: number) => void;
  readonly onFact: (text: string) => void;
}

export const createApplication = (clock: Clock, { idleMs }: Scenario, { onRun, onFact }: ApplicationHooks) => {
  const mail = defineJob({
    name: 'mail',
    run: async ({ id, input }: { id: JobId; input: number }, signal) => {
      onRun(id, input);
      await isochron.delay(clock, jobMs, signal);
      if (input < 0) throw new Error('a bug in the job');
    },
  });
  const callPool = (pool: isochron.Pool<{ id: JobId; input: number }, void>, call: JobCall) =>
    call.type === 'cancel'
      ? pool.cancel(call.id)
      : pool.submit({ id: call.id, input: call.input }, { id: call.id, delayMs: call.delayMs });
  const dailyAt = (second: number) => {
    const date = new Date(clock.now() - clock.elapsed() + 1_000 * second);
    return { at: `${date.getUTCSeconds()} ${date.getUTCMinutes()} ${date.getUTCHours()} * * *`, timeZone: 'UTC' };
  };
  const account = defineActor({
    name: 'account',
    machine,
    durable: { version: 1 },
    every: { bill: ({ context: { second } }) => second !== null && dailyAt(second) },
    effects: (world) => ({
      callPool: (calls) => {
        for (const call of calls) void callPool(world.pool(mail), call);
      },
    }),
  });
  const balance = isochron.fact<string>('balance');
  const till = defineActor({ ...account, name: 'till', states: (state) => [state(balance, textOf)] });
  const display = defineActor({
    name: 'display',
    machine: createMachine({ on: { show: { actions: ({ event }) => onFact(event.text) } } }),
    hears: () => [isochron.hears(balance, (text) => ({ type: 'show', text }))],
  });
  const children = [
    isochron.jobs(mail, { isolation: 'inline', workers: 2, keepMs }),
    isochron.keyed(account, { idleMs, keepMs, historyMs: 86_400_000, hungAfterMs: Number.POSITIVE_INFINITY }),
    isochron.singleton(till),
    isochron.actor(display),
  ];
  return { account, till, mail, callPool, children };
};
