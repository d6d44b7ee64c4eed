/** A crash loop is a problem from the fifth crash until the actor has recovered, however slow the loop is. */
import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { actor, checkTree, defineActor, keyed, singleton } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';

const poll = (): never => {
  throw new Error('bad reply');
};
const poller = defineActor({
  name: 'poller',
  machine: createMachine({ on: { poll: { actions: poll } } }),
  durable: { version: 1 },
});

test.each([
  ['an actor', actor(poller), undefined, 3_000],
  ['a slow actor', actor(poller), undefined, 300_000],
  ['a singleton', singleton(poller), undefined, 3_000],
  ['a keyed actor', keyed(poller), 'a', 3_000],
])('the readiness check lists the crash loop of %s', async (_, child, key, intervalMs) => {
  const { start, settle, clock } = createDeployment('a local store');
  const { system } = await start([child]);
  for (let crashes = 0; crashes < 5; crashes++) {
    expect(checkTree(system.tree())).toEqual({ name: 'tree', ready: true });
    await settle(system.actor(poller, key).send({ type: 'poll' }));
    await clock.advance(intervalMs);
  }
  const problem = expect.stringMatching(/^one\/poller keeps crashing.* 5 times so far: .*bad reply$/);
  expect(checkTree(system.tree())).toEqual({ name: 'tree', ready: true, problems: [problem] });
  await clock.advance(intervalMs + 60_000);
  expect(checkTree(system.tree())).toEqual({ name: 'tree', ready: true });
});
