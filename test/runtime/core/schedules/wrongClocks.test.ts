/** Schedules of a singleton, a busy keyed actor and an idle one, on a machine whose clock is wrong for a while. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { defineActor, keyed, singleton } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const hourMs = 3_600_000;
const msOf = (time: string): number => Date.parse(`${time}Z`);
const daily = '0 7 * * *';

/** The application runs for two hours from each of these clock readings. It restarts, or its clock is stepped. */
const runAt = async (change: string, times: readonly string[], at: string | ((index: number) => string)) => {
  const { start, settle, clock } = createDeployment('a local store');
  const machine = createMachine({
    context: { billedAtMs: [] as number[] },
    on: {
      use: {},
      bill: { actions: assign({ billedAtMs: ({ context, event }) => [...context.billedAtMs, event.atMs] }) },
    },
  });
  let running: Awaited<ReturnType<typeof start>> | undefined;
  let bills: unknown[] = [];
  for (const [index, time] of times.entries()) {
    const every = { bill: { at: typeof at === 'string' ? at : at(index), timeZone: 'UTC' } };
    const define = (name: string) => defineActor({ name, machine, durable: { version: 1 }, every });
    const [plan, office] = [define('plan'), define('office')];
    if (running !== undefined && change === 'step') running.clock.step(msOf(time) - running.clock.now());
    else {
      await running?.stop();
      running = await start([keyed(plan), singleton(office)], { clockErrorMs: msOf(time) - clock.now() });
    }
    const { system } = running;
    for (const key of index === 0 ? ['busy', 'idle'] : ['busy'])
      await settle(system.actor(plan, key).send({ type: 'use' }));
    await clock.advance(2 * hourMs);
    const views = [system.peek(plan, 'busy'), system.peek(plan, 'idle'), system.actor(office).snapshot()];
    bills = (await settle(Promise.all(views))).map((view) =>
      view?.context.billedAtMs.map((atMs: number) => new Date(atMs).toISOString().slice(0, 16)),
    );
  }
  await running?.stop();
  return bills;
};

const [first, second] = ['2027-03-01T07:00', '2027-03-02T07:00'];
const [beforeFirst, afterFirst, beforeSecond] = ['2027-03-01T06:00', '2027-03-01T09:00', '2027-03-02T06:00'];
const boot = '1970-01-01T00:00';

describe.each(['restart', 'step'])('a clock that changes with a %s', (change) => {
  test.each([
    ['repeats no date after 1970', first, [beforeFirst, boot, afterFirst], [first]],
    ['sends no date that preceded the actor after 1970', first, [afterFirst, boot, beforeSecond], []],
    ['adds no occurrence after 1970', daily, [beforeFirst, boot, afterFirst, beforeSecond], [first, second]],
    ['adds no occurrence after 1970 twice', daily, [beforeFirst, boot, boot, afterFirst], [first]],
    ['sends the occurrence that it missed in 1970', daily, [beforeFirst, boot, '2027-03-02T09:00'], [first, second]],
    [
      'repeats no occurrence if it goes back two hours',
      daily,
      [beforeFirst, beforeFirst, beforeSecond],
      [first, second],
    ],
  ])('%s', async (_, at, times, expected) => {
    expect(await runAt(change, times, at)).toEqual([expected, expected, expected]);
  });

  test('lets active actors continue after it was ten years ahead', async () => {
    const times = [beforeFirst, '2037-03-01T09:00', '2027-03-03T09:00', '2027-03-04T06:00', boot, '2027-03-04T09:00'];
    const expected = [first, second, '2027-03-04T07:00'];
    const [busy, , office] = await runAt(change, times, daily);
    expect([busy, office]).toEqual([expected, expected]);
  });
});

test('a schedule that is edited in 1970 adds no occurrence', async () => {
  const bills = await runAt('restart', [beforeFirst, boot, afterFirst], (index) => (index === 0 ? daily : '0 5 * * *'));
  expect(bills).toEqual([[first], [first], [first]]);
});
