/** A crash loop is a problem from the fifth crash until the actor has recovered, however slow the loop is. */

import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { actor, checkTree, defineActor, keyed, program, singleton } from '../../../../index.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { wasHandled } from '../../../support/durable/sends.ts';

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
    await settle(wasHandled(system.actor(poller, key).send({ type: 'poll' })));
    await clock.advance(intervalMs);
  }
  const problem = expect.stringMatching(/^one\/poller keeps crashing.* 5 times so far: .*bad reply$/);
  expect(checkTree(system.tree())).toEqual({ name: 'tree', ready: true, problems: [problem] });
  await clock.advance(intervalMs + 60_000);
  expect(checkTree(system.tree())).toEqual({ name: 'tree', ready: true });
});

test('failed starts are no longer a problem once the child is running', async () => {
  const { start, clock } = createDeployment('a local store');
  let isStorageUp = true;
  let exit = () => {};
  const client = program(
    {
      name: 'client',
      start: (hooks) => {
        if (!isStorageUp) throw new Error('no quorum');
        exit = () => hooks.exited({ type: 'normal' });
        queueMicrotask(() => hooks.started());
        return {
          id: 'one/client',
          view: () => ({ state: 'running', mailbox: 0, pid: null, isolation: 'inline' as const }),
          stop: exit,
          kill: exit,
        };
      },
    },
    { backoff: { minMs: 3_000, maxMs: 3_000 } },
  );
  const { system } = await start([client]);
  isStorageUp = false;
  exit();
  await clock.advance(30_000);
  expect(checkTree(system.tree()).problems?.join()).toContain('keeps crashing');
  isStorageUp = true;
  await clock.advance(4_000);
  expect(checkTree(system.tree())).toEqual({ name: 'tree', ready: true });
});
