/** Stored timers on a machine that boots with a wrong clock. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, keyed, singleton } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const hourMs = 3_600_000;
const yearMs = 365 * 24 * hourMs;
const correctMs = 57 * yearMs;

const machine = createMachine({
  initial: 'open',
  states: { open: { after: { [10.5 * hourMs]: 'expired' }, on: { use: {} } }, expired: {} },
});
const define = (name: string) =>
  defineActor({ name, machine, durable: { version: 1 }, restore: { delays: { '*': 'deadline' } } });
const [order, auction] = [define('order'), define('auction')];

/** Each run lasts an hour. The timers start in the first run, and are due in the eleventh. */
test.each([
  ['keeps its deadline after a boot in 1970', [correctMs, 0, correctMs], 10],
  ['keeps its deadline after two boots in 1970', [correctMs, 0, -3 * hourMs, correctMs], 10],
  ['waits its full delay once if the clock stays in 1970', [correctMs, 0], 11],
  ['waits its full delay once if it started ten years ahead', [correctMs + 10 * yearMs, correctMs], 11],
  ['keeps a deadline that a clock five hours ahead has set', [correctMs + 5 * hourMs, correctMs], 15],
  ['waits the time that it had left if it started in 1970', [0, correctMs], 11],
])('a timer %s', async (_, clockErrorsMs, expiredRun) => {
  const { start, settle, clock } = createDeployment('a local store');
  for (let run = 0; run <= expiredRun; run++) {
    const clockErrorMs = clockErrorsMs[Math.min(run, clockErrorsMs.length - 1)] ?? 0;
    const { system, stop } = await start([keyed(order), singleton(auction)], { clockErrorMs });
    for (const key of run === 0 ? ['busy', 'idle'] : ['busy'])
      await settle(system.actor(order, key).send({ type: 'use' }));
    await clock.advance(hourMs);
    const views = [system.peek(order, 'busy'), system.peek(order, 'idle'), system.actor(auction).snapshot()];
    const states = (await settle(Promise.all(views))).map((view) => view?.value);
    expect(states, `run ${run}`).toEqual(Array(3).fill(run < expiredRun ? 'open' : 'expired'));
    await stop();
  }
});

test('the timer of an idle actor keeps its duration if the clock is set while the process runs', async () => {
  const { start, settle, clock } = createDeployment('a local store');
  const { system, clock: processClock } = await start([keyed(order)]);
  await settle(system.actor(order, 'idle').send({ type: 'use' }));
  await clock.advance(hourMs);
  processClock.step(correctMs);
  await clock.advance(9 * hourMs);
  expect((await settle(system.peek(order, 'idle')))?.value).toBe('open');
  await clock.advance(hourMs);
  expect((await settle(system.peek(order, 'idle')))?.value).toBe('expired');
});

test('an actor that finished in 1970 is retained for keepMs after the first start with a correct clock', async () => {
  const { start, settle, clock } = createDeployment('a local store');
  const ticket = defineActor({
    name: 'ticket',
    durable: { version: 1 },
    machine: createMachine({ initial: 'open', states: { open: { on: { use: 'used' } }, used: { type: 'final' } } }),
  });
  for (const [run, state] of ['used', 'used', 'used', undefined].entries()) {
    const clockErrorMs = run === 0 ? 0 : correctMs;
    const { system, stop } = await start([keyed(ticket, { keepMs: 2.5 * hourMs })], { clockErrorMs });
    if (run === 0) await settle(system.actor(ticket, 'a').send({ type: 'use' }));
    await clock.advance(hourMs);
    expect((await settle(system.peek(ticket, 'a')))?.value, `run ${run}`).toBe(state);
    await stop();
  }
});
