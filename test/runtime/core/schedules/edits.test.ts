/** Sequences of schedule edits, deployed at any time to a singleton, a busy keyed actor and an idle one. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed, singleton } from '../../../../index.ts';
import { createSeededRandom } from '../../../../runtime/world/random.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
/** These zones have no daylight saving time. With the hours below, an occurrence has the same date in all of them. */
const offsetHours = { UTC: 0, 'Etc/GMT-3': 3, 'Etc/GMT+4': -4 };

interface Release {
  readonly deployedAtMs: number;
  readonly bill?: { readonly at: string; readonly timeZone: string } | undefined;
  /** When the application stops. By default, it runs until the next deployment. */
  readonly stopsAtMs?: number;
}

/** Runs the releases one after the other, and returns the times for which each actor was billed. */
const runReleases = async (releases: readonly Release[], endMs: number) => {
  const { start, settle, clock } = createDeployment('a local store');
  const machine = createMachine({
    context: { billedAtMs: [] as number[] },
    on: {
      use: {},
      bill: { actions: assign({ billedAtMs: ({ context, event }) => [...context.billedAtMs, event.atMs] }) },
    },
  });
  let bills: unknown[] = [];
  for (const [index, { deployedAtMs, bill, stopsAtMs }] of releases.entries()) {
    const define = (name: string) =>
      defineActor({ name, machine, durable: { version: 1 }, ...(bill && { every: { bill } }) });
    const [plan, office] = [define('plan'), define('office')];
    await clock.advance(deployedAtMs - clock.now());
    const { system, stop } = await start([keyed(plan), singleton(office)]);
    for (const key of index === 0 ? ['busy', 'idle'] : ['busy'])
      await settle(system.actor(plan, key).send({ type: 'use' }));
    await clock.advance((stopsAtMs ?? releases[index + 1]?.deployedAtMs ?? endMs) - 1_000 - clock.now());
    const views = [system.peek(plan, 'busy'), system.peek(plan, 'idle'), system.actor(office).snapshot()];
    bills = (await settle(Promise.all(views))).map((view) => view?.context.billedAtMs);
    await stop();
  }
  return bills;
};

test.each(Array.from({ length: 30 }, (_, seed) => seed))(
  'seed %i bills at most once a day, and only while a schedule exists',
  async (seed) => {
    const random = createSeededRandom(seed);
    const below = (limit: number) => Math.floor(random.fraction() * limit);
    const firstMidnightMs = 12 * dayMs;
    const endMs = firstMidnightMs + 4 * dayMs;
    let deployedAtMs = firstMidnightMs + 0.5 * hourMs;
    const releases = Array.from({ length: 2 + below(5) }, (_, index) => {
      const hour = 5 + below(14);
      const [timeZone, offset] = Object.entries(offsetHours)[below(3)]!;
      if (index > 0) deployedAtMs += (1 + below(12)) * hourMs;
      const bill = below(5) === 0 ? undefined : { at: `0 ${hour} * * *`, timeZone };
      return { deployedAtMs, bill, timeOfDayMs: (hour - offset) * hourMs };
    });

    const expected = [0, 1, 2, 3].flatMap((day) => {
      const dueTimes = releases.flatMap(({ deployedAtMs, bill, timeOfDayMs }, index) => {
        const dueMs = firstMidnightMs + day * dayMs + timeOfDayMs;
        return bill && dueMs > deployedAtMs && dueMs < (releases[index + 1]?.deployedAtMs ?? endMs) ? [dueMs] : [];
      });
      return dueTimes.slice(0, 1);
    });
    expect(await runReleases(releases, endMs)).toEqual([expected, expected, expected]);
  },
);

describe('a monthly schedule', () => {
  const msOf = (time: string): number => Date.parse(`1970-${time}Z`);
  const onDay = (day: number, timeZone = 'UTC') => ({ at: `0 9 ${day} * *`, timeZone });

  test.each([
    ['is moved twice', { '03-01': onDay(1), '03-05': onDay(15), '03-06': onDay(20), '03-20': onDay(20) }, ['03-01']],
    [
      'is moved, and then gets another zone',
      { '03-01': onDay(1), '03-05': onDay(15), '03-06': onDay(15, 'Etc/GMT-1'), '03-15': onDay(15, 'Etc/GMT-1') },
      ['03-01'],
    ],
    ['is added, rolled back and added again', { '02-21': onDay(1), '02-22': undefined, '03-07': onDay(1) }, []],
    ['is overdue when it is removed', { '02-21': onDay(1), '03-02': undefined, '03-07': onDay(1) }, ['03-01']],
    ['returns on a later day', { '03-01': onDay(1), '03-05': undefined, '03-15': onDay(15) }, ['03-01']],
  ])('that %s', async (_, billsByDate, dates) => {
    const releases = Object.entries(billsByDate).map(([date, bill]) => ({
      deployedAtMs: msOf(`${date}T07:30`),
      stopsAtMs: msOf(`${date}T09:30`),
      bill,
    }));
    const expected = dates.map((date) => msOf(`${date}T09:00`));
    expect(await runReleases(releases, 0)).toEqual([expected, expected, expected]);
  });
});
