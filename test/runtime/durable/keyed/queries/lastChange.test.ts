/** `keys` dates an actor by its last change, and `pool.forget` reports what it has deleted. */
import { describe, expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, defineJob, jobs, keyed } from '../../../../../index.ts';
import { createDeployment, storageKinds } from '../../../../support/durable/deployment.ts';
import { wasHandled } from '../../../../support/durable/sends.ts';

const fail = (): never => {
  throw new Error('a bug');
};
const plan = defineActor({
  name: 'plan',
  durable: { version: 1 },
  machine: createMachine({
    initial: 'new',
    states: { new: { on: { open: 'trial' } }, trial: { after: { 20000: 'due' } }, due: {} },
    on: { crash: { actions: fail } },
  }),
});

describe.each(storageKinds)('on %s', (kind) => {
  test('a timer makes an actor the newest, whereas a read, a repeated creation and a refused or failed event do not', async () => {
    const { start, settle, clock } = createDeployment(kind);
    const { system } = await start([keyed(plan, { idleMs: 1_000 })]);
    const newestFirst = async () => (await settle(system.keys(plan, { order: 'newest' }))).actors.map(({ key }) => key);
    for (const key of ['ann', 'bob']) {
      await settle(system.actor(plan, key).send({ type: 'open' }));
      await clock.advance(5_000);
    }
    const ann = system.actor(plan, 'ann');
    await settle(ann.snapshot());
    await settle(system.create(plan, 'ann'));
    for (const type of ['open', 'crash']) await settle(wasHandled(ann.send({ type })));
    await clock.advance(2_000);
    expect(await newestFirst()).toEqual(['bob', 'ann']);
    await clock.advance(10_000);
    expect(await newestFirst()).toEqual(['ann', 'bob']);
  });

  test('a retry makes a job the newest, and `forget` reports a dead letter that has outlived its job', async () => {
    const { start, settle, clock } = createDeployment(kind);
    const hook = defineJob({ name: 'hook', retries: 1, run: (fails: boolean) => fails && fail() });
    const backoff = { minMs: 4_000, maxMs: 4_000 };
    const { system } = await start([jobs(hook, { isolation: 'inline', keepMs: 10_000, backoff })]);
    const pool = system.pool(hook);
    await settle(pool.submit(true, { id: 'bad' }));
    await clock.advance(500);
    await settle(pool.run(false, { id: 'good' }));
    await clock.advance(6_000);
    expect((await settle(system.keys(hook, { order: 'newest' }))).actors.map(({ key }) => key)).toEqual([
      'bad',
      'good',
    ]);
    await clock.advance(20_000);
    expect(await settle(pool.statusOf('bad'))).toEqual({ state: 'unknown' });
    const results = [];
    for (const id of ['bad', 'bad', 'good']) results.push(await settle(pool.forget(id)));
    expect(results).toEqual([true, false, false]);
  });
});
