/** An address keeps its meaning and its guarantees while its actor is down. */

import { expect, test } from 'vitest';
import { actor, defineSupervisor, keyed, singleton, supervisor } from '../../../index.ts';
import { counter } from '../../support/durable/counter.ts';
import { createDeployment, takeoverMs } from '../../support/durable/deployment.ts';
import { wasHandled } from '../../support/durable/sends.ts';

test('an event that a restarting singleton acknowledges is in its inbox', async () => {
  const { start, settle, clock } = createDeployment();
  const children = [singleton(counter, { backoff: { minMs: 1_000, jitter: 0 } })];
  const first = await start(children);
  const ref = first.system.actor(counter);
  void ref.send({ type: 'crash' });
  await settle(new Promise((resolve) => ref.onNotice(({ type }) => type === 'ended' && resolve(type))));
  expect(await settle(ref.send({ type: 'add', by: 2 }))).toBe(true);
  first.kill();
  const { system } = await start(children);
  await clock.advance(takeoverMs);
  expect((await settle(system.actor(counter).snapshot())).context.count).toBe(2);
});

test('a key is not taken for the name of another actor while its supervisor is down', async () => {
  const { start, settle } = createDeployment('a local store');
  const inner = defineSupervisor({ name: 'inner', strategy: 'one_for_one', children: [keyed(counter)] });
  const { system } = await start([supervisor(inner), actor(counter, { name: 'admin' })]);
  await settle(system.terminateChild('inner'));
  expect(await wasHandled(system.actor(counter, 'admin').send({ type: 'add', by: 1 }))).toBe(false);
});
