/** Passivated actors follow a deployment, and edited schedules repeat no occurrence. */
// @module-tag slow
import { describe, expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { type AnyDefinition, anyDefinition, defineActor } from '../../../../runtime/core/definition/define.ts';
import type { PersistedState } from '../../../../runtime/core/machine/persistedState.ts';
import { keyed } from '../../../../runtime/durable/keyed/keyed.ts';
import { createDeployment, storageKinds } from '../../../support/durable/deployment.ts';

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
});
