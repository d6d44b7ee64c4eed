/** Tests that the built library behaves the same with inline, thread and process isolation. */
import { expect, test } from 'vitest';
import { setup } from 'xstate';
import type { ActorDefinition } from '../../../index.ts';

// Import from dist/, as an application would, because threads and processes run that build.
const { actor, createSystem, defineSupervisor } = (await import(
  new URL('../../../dist/index.js', import.meta.url).href
)) as typeof import('../../../index.ts');

/** Provides the types for the actor in fragile.mjs. */
const shape = setup({
  types: {
    input: {} as { readonly from: number },
    context: {} as { readonly count: number },
    events: {} as { type: 'count' } | { type: 'crash' },
  },
}).createMachine({ context: { count: 0 }, initial: 'up', states: { up: {} } });
const { fragile } = (await import(new URL('../../support/runtime/fragile.mjs', import.meta.url).href)) as {
  readonly fragile: ActorDefinition<typeof shape>;
};

const backoff = { minMs: 0, maxMs: 0, jitter: 0, resetAfterMs: 60_000 };
/** A busy machine may take long to start a process. */
const longTimeout = { withinMs: 40_000 };
const start = (options: NonNullable<Parameters<typeof actor<typeof shape>>[1]>) =>
  createSystem({
    tree: defineSupervisor({
      name: 'app',
      strategy: 'one_for_one',
      children: [actor(fragile, { backoff, ...options })],
    }),
    attributeErrors: false,
  });

test.each(['inline', 'thread', 'process'] as const)(
  '%s: an actor gets its input, handles queued events once after a restart, and dead-letters the crashing event',
  async (isolation) => {
    const system = await start({ isolation, input: { from: 10 } });
    const ref = system.actor(fragile);
    const emitted: unknown[] = [];
    ref.on('*', (event) => void emitted.push(event));
    expect((await ref.snapshot()).context).toEqual({ count: 10 });
    expect(system.tree().children[0]?.isolation).toBe(isolation);
    ref.send({ type: 'count' });
    await ref.waitFor(({ context }) => context.count === 11, longTimeout);
    ref.send({ type: 'crash' });
    const again = ref.waitFor(({ context }) => context.count === 12, longTimeout);
    await expect.poll(() => system.whichChildren()[0]?.incarnation).toBe(2);
    ref.send({ type: 'count' });
    ref.send({ type: 'count' });
    expect((await again).context).toEqual({ count: 12 });
    await expect.poll(() => emitted).toEqual([11, 11, 12].map((count) => ({ type: 'counted', count })));
    expect(system.deadLetters().letters).toMatchObject([
      { event: { type: 'crash' }, incarnation: 1, reason: 'crashed' },
    ]);
    expect(await system.stop()).toEqual({ type: 'shutdown' });
  },
);

test.each(['thread', 'process'] as const)(
  '%s: events sent between a crash and the restart reach the next incarnation',
  async (isolation) => {
    const system = await start({ isolation, mailbox: { capacity: 1_000_000 } });
    const ref = system.actor(fragile);
    ref.send({ type: 'crash' });
    let sent = 0;
    for (; system.whichChildren()[0]?.incarnation === 1; sent++) {
      expect(ref.send({ type: 'count' })).toBe(true);
      await new Promise((resolve) => setImmediate(resolve));
    }
    await ref.waitFor(({ context }) => context.count === sent, longTimeout);
    expect(system.deadLetters().letters).toMatchObject([{ event: { type: 'crash' }, reason: 'crashed' }]);
    await system.stop();
  },
);

test('an actor that keeps crashing is promoted to a stronger isolation and resumes from its last good state', async () => {
  const system = await start({ promoteAfter: 1, failures: [{ codes: ['CRASH'], remedy: 'resume' }] });
  const ref = system.actor(fragile);
  const isolations: string[] = [];
  for (const count of [1, 2, 3]) {
    ref.send({ type: 'count' });
    await ref.waitFor(({ context }) => context.count === count, longTimeout);
    isolations.push(system.tree().children[0]?.isolation ?? '');
    ref.send({ type: 'crash' });
    await expect.poll(() => system.whichChildren()[0]).toMatchObject({ incarnation: count + 1, status: 'running' });
  }
  expect(isolations).toEqual(['inline', 'thread', 'process']);
  expect((await ref.snapshot()).context).toEqual({ count: 3 });
  expect(await system.stop()).toEqual({ type: 'shutdown' });
});
