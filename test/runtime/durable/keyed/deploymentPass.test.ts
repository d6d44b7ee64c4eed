/** Passivated actors follow a deployment, and edited schedules repeat no occurrence. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { type AnyDefinition, defineActor, keyed, type PersistedState } from '../../../../index.ts';
import { anyDefinition } from '../../../../runtime/core/definition/define.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;

const billedAt = (at = '0 0 * * *', onActivated: () => unknown = () => {}) =>
  defineActor({
    name: 'plan',
    machine: createMachine({
      context: { billCount: 0 },
      on: { use: {}, bill: { actions: assign({ billCount: ({ context }) => context.billCount + 1 }) } },
    }),
    durable: { version: 1 },
    every: { bill: { at, timeZone: 'UTC' } },
    effects: () => {
      onActivated();
      return {};
    },
  });

describe.each(storageKinds)('on %s', (kind) => {
  const timerId = 'xstate.after.1000.plan.open';
  const timer = { id: timerId, event: { type: timerId }, delayMs: 1_000, dueMs: 0, leftMs: 1_000 };
  const migrate = (old: PersistedState) => ({ ...old, delayed: [timer] });

  test.each([
    ['a new schedule', false, { every: { close: '*/5 * * * * *' } }],
    ['a migrated timer', true, { durable: { version: 2, migrate } }],
  ])('%s reaches idle actors in one pass', async (_, hasTimer, changes) => {
    const define = (open: object, options: object): AnyDefinition => {
      const states = { open: { on: { use: {}, close: 'closed' }, ...open }, closed: {} };
      const machine = createMachine({ id: 'plan', initial: 'open', states });
      return anyDefinition(defineActor({ name: 'plan', machine, durable: { version: 1 }, ...options } as never));
    };
    const [before, after] = [define({}, {}), define(hasTimer ? { after: { 1000: 'closed' } } : {}, changes)];
    const { start, settle, clock } = createDeployment(kind);
    const first = await start([keyed(before)]);
    for (const key of ['a', 'b']) await settle(first.system.actor(before, key).send({ type: 'use' }));
    await first.stop();
    const second = await start([keyed(after)]);
    await clock.advance(10_000);
    expect((await settle(second.system.peek(after, 'b')))?.value).toBe('closed');
    expect(second.logged('deployment_applied')).toHaveLength(1);
    await second.stop();
    const third = await start([keyed(after)]);
    await clock.advance(5_000);
    expect(third.logged('deployment_applied')).toEqual([]);
  });

  test.each([
    ['before the pass', 0],
    ['during the pass', 40],
  ])('a process that is killed %s loses no occurrence', async (_, activationsMax) => {
    const { start, settle, clock } = createDeployment(kind);
    const keys = Array.from({ length: 80 }, (_, index) => `key${index}`);
    const midnightMs = clock.now() - (clock.now() % dayMs) + dayMs;
    const first = await start([keyed(billedAt('0 20 * * *'))]);
    await settle(Promise.all(keys.map((key) => first.system.actor(billedAt(), key).send({ type: 'use' }))));
    await first.stop();

    await clock.advance(midnightMs - 10 * hourMs - clock.now());
    let activationCount = 0;
    const second = await start([
      keyed(billedAt('0 15 * * *', () => ++activationCount === activationsMax && second.kill())),
    ]);
    await clock.advance(900);
    if (activationsMax === 0) second.kill();
    await clock.advance(2 * hourMs);
    expect([second.isDead(), second.logged('deployment_applied')]).toEqual([true, []]);

    const third = await start([keyed(billedAt('0 15 * * *'))]);
    await clock.advance(30_000);
    const views = await settle(Promise.all(keys.map((key) => third.system.peek(billedAt(), key))));
    expect(views.map((view) => view?.context.billCount)).toEqual(keys.map(() => 1));
  });
});
