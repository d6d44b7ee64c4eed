/** A restored timer fires before a waiting event, which must not be blamed if the timer crashes the actor. */
import { expect, onTestFinished, test } from 'vitest';
import { createMachine } from 'xstate';
import { actor, createSystem, defineActor, defineSupervisor, singleton } from '../../../../index.ts';
import { silentLog } from '../../../../runtime/observability/log/log.ts';

const fail = () => {
  throw new Error('the timer failed');
};

const offer = defineActor({
  name: 'offer',
  durable: { version: 1 },
  restore: { delays: { '*': 'deadline' } },
  machine: createMachine({
    initial: 'new',
    states: {
      new: { on: { open: 'open' } },
      open: { after: { 1: { actions: fail } }, on: { cancel: 'cancelled' } },
      cancelled: {},
    },
  }),
});

const backoff = { minMs: 10 };

test.each([
  ['a durable actor', actor(offer, { backoff })],
  ['a singleton', singleton(offer, { backoff })],
])('%s keeps a waiting event when an overdue timer crashes it', async (_kind, child) => {
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [child] });
  const system = await createSystem({ tree, store: ':memory:', log: silentLog });
  onTestFinished(async () => void (await system.stop()));
  const ref = system.actor(offer);
  const deadLetters: unknown[] = [];
  ref.onNotice((notice) => {
    if (notice.type === 'deadLetter' && notice.event.type === 'cancel') deadLetters.push(notice.event);
  });

  const crashed = new Promise((resolve) => ref.onNotice(({ type }) => type === 'ended' && resolve(type)));
  ref.send({ type: 'open' });
  await crashed;
  ref.send({ type: 'cancel' });

  await expect.poll(() => deadLetters.length > 0 || system.tree().children[0]?.state === 'cancelled').toBe(true);
  expect(deadLetters).toEqual([]);
});
