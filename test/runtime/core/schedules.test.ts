/** Scheduled events, in virtual time. */

import { expect, test } from 'vitest';
import { assign, type EventFromLogic, setup } from 'xstate';
import {
  actor,
  type ChildDefinition,
  createSystem,
  createVirtualWorld,
  defineActor,
  defineSupervisor,
  keyed,
  now,
  singleton,
} from '../../../index.ts';
import { nextOccurrenceAfter } from '../../../runtime/core/schedules/occurrences.ts';
import { wasHandled } from '../../support/durable/sends.ts';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
/** A Thursday. */
const startMs = Date.UTC(2026, 0, 1);

const machine = setup({
  types: {
    context: {} as { readonly reports: readonly string[] },
    events: {} as { type: 'report'; atMs: number } | { type: 'open' },
  },
  actions: {
    note: assign({
      reports: ({ context, event }) =>
        event.type === 'report'
          ? [...context.reports, new Date(event.atMs).toISOString().slice(0, 16)]
          : context.reports,
    }),
  },
}).createMachine({ context: { reports: [] }, on: { report: { actions: 'note' }, open: {} } });

const clerk = defineActor({
  name: 'clerk',
  machine,
  durable: { version: 1 },
  every: { report: { at: '0 7 * * 1', timeZone: 'Europe/Berlin' } },
});

const open = async (run: ReturnType<typeof createVirtualWorld>, child: ChildDefinition) => {
  const tree = defineSupervisor({ name: 'office', strategy: 'one_for_one', children: [child] });
  return createSystem({ tree, world: run.world, attributeErrors: false });
};

test.each([
  ['an actor', actor(clerk), undefined],
  ['a singleton', singleton(clerk), undefined],
  ['a passivated keyed actor', keyed(clerk, { idleMs: 1_000 }), 'north'],
] as const)(
  '%s receives its event every Monday at seven, and one event for all missed times',
  async (_, child, key) => {
    const run = createVirtualWorld({ startMs });
    const reportsOf = async (system: Awaited<ReturnType<typeof open>>) => {
      const view = system.actor(clerk, key).snapshot();
      await run.clock.advance(20);
      return (await view).context.reports;
    };
    const first = await open(run, child);
    void first.actor(clerk, key).send({ type: 'open' });
    expect(await reportsOf(first)).toEqual([]);
    await run.clock.advance(12 * dayMs);
    expect(await reportsOf(first)).toEqual(['2026-01-05T06:00', '2026-01-12T06:00']);
    const stopped = first.stop();
    await run.clock.advance(21 * dayMs);
    await stopped;
    const second = await open(run, child);
    await run.clock.advance(100);
    expect((await reportsOf(second)).slice(2)).toEqual(['2026-01-19T06:00']);
  },
);

/** An appointment whose patient is reminded on the evening before, in the patient's time zone. */
const visit = defineActor({
  name: 'visit',
  machine: setup({
    types: {
      context: {} as { readonly day: string; readonly timeZone: string; readonly reminders: readonly string[] },
      events: {} as
        | { type: 'book'; day: string; timeZone?: string }
        | { type: 'cancel' }
        | { type: 'remind'; atMs: number; lateMs: number },
    },
    actions: {
      book: assign(({ context: { timeZone }, event }) => (event.type === 'book' ? { timeZone, ...event } : {})),
      note: assign({
        reminders: ({ context, event }) =>
          event.type === 'remind'
            ? [
                ...context.reminders,
                `${new Date(event.atMs).toISOString().slice(0, 16)}, ${Math.floor(event.lateMs / hourMs)} h late`,
              ]
            : context.reminders,
      }),
    },
  }).createMachine({
    context: { day: '', timeZone: 'Europe/Berlin', reminders: [] },
    initial: 'open',
    on: { remind: { actions: 'note' } },
    states: {
      open: { on: { book: { actions: 'book' }, cancel: 'off' } },
      off: { on: { book: { target: 'open', actions: 'book' } } },
    },
  }),
  durable: { version: 1 },
  every: {
    remind: ({ value, context: { day, timeZone } }) => {
      if (value === 'off' || day === '') return undefined;
      return { at: `${new Date(Date.parse(day) - dayMs).toISOString().slice(0, 10)}T18:00`, timeZone };
    },
  },
});

test.each([
  ['an actor', actor(visit), undefined],
  ['a passivated keyed actor', keyed(visit, { idleMs: 1_000 }), 'ann'],
] as const)('the state of %s sets, moves and cancels its schedule', async (_, child, key) => {
  const run = createVirtualWorld({ startMs });
  let system = await open(run, child);
  const tell = async (event: EventFromLogic<typeof visit.machine>, days: number) => {
    const sent = system.actor(visit, key).send(event);
    await run.clock.advance(days * dayMs);
    expect(await sent).toBe(true);
  };
  const look = async () => {
    const view = system.actor(visit, key).snapshot();
    await run.clock.advance(20);
    return await view;
  };
  await tell({ type: 'book', day: '2026-01-04' }, 1);
  await tell({ type: 'book', day: '2026-01-05' }, 1);
  await tell({ type: 'book', day: '2026-01-05', timeZone: 'America/New_York' }, 2);
  expect((await look()).context.reminders).toEqual(['2026-01-04T23:00, 0 h late']);

  await tell({ type: 'book', day: '2026-01-07' }, 0.5);
  await tell({ type: 'cancel' }, 2);
  expect((await look()).context.reminders).toHaveLength(1);

  await tell({ type: 'book', day: '2026-01-09' }, 0.1);
  const stopped = system.stop();
  await run.clock.advance(2 * dayMs);
  await stopped;
  system = await open(run, child);
  await run.clock.advance(1_000);
  expect((await look()).context.reminders.slice(1)).toEqual(['2026-01-08T23:00, 15 h late']);
  await tell({ type: 'book', day: '2026-01-08' }, 0.1);
  expect((await look()).context.reminders.slice(2)).toEqual(['2026-01-07T23:00, 39 h late']);
});

test('a local time that daylight saving skips fires within the next hour, and an ambiguous one at its first occurrence', () => {
  const timesIn = (timeZone: string, ...times: readonly string[]) =>
    times.map((at) =>
      new Date(nextOccurrenceAfter({ at, timeZone }, Date.UTC(2026, 2, 28, 12))!).toISOString().slice(0, 16),
    );
  expect(timesIn('Europe/Berlin', '30 2 * * *', '2026-03-29T02:30').sort()).toEqual([
    '2026-03-29T01:00',
    '2026-03-29T01:30',
  ]);
  expect(timesIn('Europe/Berlin', '30 2 25 10 *', '2026-10-25T02:30')).toEqual(Array(2).fill('2026-10-25T00:30'));
  expect(timesIn('Africa/Cairo', '0 0 24 4 *', '2026-04-24T00:00')).toEqual(Array(2).fill('2026-04-23T22:00'));
});

test('the event for missed times reports the first of them, and the time since the last', async () => {
  // The pattern has no time zone, so the test starts at local midnight.
  const run = createVirtualWorld({ startMs: new Date(2026, 0, 1).getTime() });
  const received: unknown[] = [];
  const validate = (value: unknown) => {
    received.push(value);
    return { value };
  };
  const daily = defineActor({
    ...clerk,
    accepts: { '~standard': { version: 1, vendor: 'test', validate } },
    every: { report: '0 7 * * *' },
  });
  const first = await open(run, actor(daily));
  const stopped = first.stop();
  await run.clock.advance(3 * dayMs + 8 * hourMs);
  await stopped;
  await open(run, actor(daily));
  await run.clock.advance(100);
  const atMs = new Date(2026, 0, 1, 7).getTime();
  expect(received).toEqual([{ type: 'report', atMs, lateMs: expect.closeTo(hourMs, -3) }]);
});

test('schedules stored by version 0.1.0 continue, and stored states get the schedules that a new version adds', async () => {
  const run = createVirtualWorld({ startMs: startMs + 11 * dayMs });
  const state = { history: {}, delayed: [], invoked: [] };
  run.store.put('actor.node-1/clerk', { version: 1, state: { ...state, value: {}, context: { reports: [] } } });
  run.store.put('actor.node-1/clerk.every', { report: startMs });
  const context = { day: '2026-01-14', timeZone: 'Europe/Berlin', reminders: [] };
  run.store.put('actor.node-1/visit', { version: 1, state: { ...state, value: 'open', context } });
  const tree = defineSupervisor({ name: 'office', strategy: 'one_for_one', children: [actor(clerk), actor(visit)] });
  const system = await createSystem({ tree, world: run.world, attributeErrors: false });
  await run.clock.advance(2 * dayMs);
  expect((await system.actor(clerk).snapshot()).context.reports).toEqual(['2026-01-05T06:00', '2026-01-12T06:00']);
  expect((await system.actor(visit).snapshot()).context.reminders).toEqual(['2026-01-13T17:00, 0 h late']);
});

test('a state that yields an invalid time crashes the actor on the event that led to it', async () => {
  const run = createVirtualWorld({ startMs });
  const system = await open(run, keyed(visit, { idleMs: 1_000 }));
  const book = async (timeZone: string) => {
    const sent = wasHandled(system.actor(visit, 'ann').send({ type: 'book', day: '2026-01-05', timeZone }));
    await run.clock.advance(100);
    return await sent;
  };
  expect([await book('Europe/Berlin'), await book('Mars')]).toEqual([true, false]);
  await run.clock.advance(5 * dayMs);
  const view = system.actor(visit, 'ann').snapshot();
  await run.clock.advance(100);
  expect((await view).context).toMatchObject({ timeZone: 'Europe/Berlin', reminders: ['2026-01-04T17:00, 0 h late'] });
});

test('a delay can be computed from a date, and a year of virtual time passes quickly', async () => {
  const patrol = defineActor({
    name: 'clerk',
    machine: setup({
      types: { context: {} as { readonly year: number } },
      delays: { newYear: ({ context }) => Date.UTC(context.year + 1, 0, 1) - now() },
    }).createMachine({
      context: () => ({ year: new Date(now()).getUTCFullYear() }),
      initial: 'waiting',
      states: {
        waiting: {
          after: {
            newYear: { target: 'waiting', reenter: true, actions: assign({ year: ({ context }) => context.year + 1 }) },
          },
        },
      },
    }),
    durable: { version: 1 },
  });
  const run = createVirtualWorld({ startMs });
  const system = await open(run, actor(patrol));
  await run.clock.advance(364 * dayMs);
  expect((await system.actor(patrol).snapshot()).context.year).toBe(2026);
  await run.clock.advance(2 * dayMs);
  expect((await system.actor(patrol).snapshot()).context.year).toBe(2027);
});

test('an invalid schedule is rejected when the actor is defined', () => {
  const define = (every: object, durable: object = { durable: { version: 1 } }) =>
    defineActor({ name: 'clerk', machine, every, ...durable });
  expect(() => define({ report: '0 7 * *' })).toThrow('clerk: every report: CronPattern: invalid configuration format');
  expect(() => define({ report: { at: '0 7 * * 1', timeZone: 'Mars' } })).toThrow('clerk: every report:');
  expect(() => define({ rest: '0 7 * * 1' })).toThrow("'rest' is not an event of its machine");
  expect(() => define({ report: '0 7 * * 1' }, {})).toThrow('every needs `durable`');
});

test('a date without a time means midnight in its time zone', () => {
  const every = { report: { at: '2026-01-05', timeZone: 'Europe/Berlin' } };
  expect(() => defineActor({ name: 'clerk', machine, durable: { version: 1 }, every })).not.toThrow();
  expect(nextOccurrenceAfter(every.report, startMs)).toBe(Date.UTC(2026, 0, 4, 23));
});
