/** A timer fires at its deadline: neither at once because its delay is not a number, nor late because of restarts. */
import { describe, expect, test } from 'vitest';
import { type AnyEventObject, createMachine, enqueueActions, raise } from 'xstate';
import { kinds, restartable } from '../../../support/durable/restarts.ts';

const due = { type: 'due' };

const orderWith = (unpaid: object) =>
  createMachine(
    {
      initial: 'new',
      on: { due: '.expired', touch: {} },
      states: { new: { on: { place: 'unpaid' } }, unpaid, expired: {} },
    },
    { delays: { text: '900000' as never, unset: () => undefined as never } },
  );

describe.each(kinds)('a %s actor', (kind) => {
  test.each([false, true])('replaces a pending timer by a new one with its id (restart: %s)', async (restarts) => {
    const fired: string[] = [];
    const plan = enqueueActions(({ event, enqueue }) => {
      const { id, delay } = event as AnyEventObject;
      enqueue.raise({ ...event, type: 'remind' }, { id, delay });
    });
    const remind = { actions: ({ event }: { event: AnyEventObject }) => void fired.push(event.name) };
    const it = await restartable(kind, createMachine({ on: { plan: { actions: plan as never }, remind } }));
    await it.send({ type: 'plan', name: 'replaced', id: 'a', delay: 1_000 });
    await it.send({ type: 'plan', name: 'other', id: 'b', delay: 2_000 });
    await it.send({ type: 'plan', name: 'latest', id: 'a', delay: 5_000 });
    await it.run.clock.advance(3_000);
    if (restarts) await it.restart();
    await it.run.clock.advance(10_000);
    expect(fired).toEqual(['other', 'latest']);
  });

  test.each([
    ['a string', { after: { text: 'expired' } }],
    ['computed as undefined', { after: { unset: 'expired' } }],
    ['an unknown name', { after: { missing: 'expired' } }],
    ['the string of a `raise`', { entry: raise(due, { delay: () => '500' as never }) }],
    ['null', { entry: raise(due, { delay: null as never }) }],
    ['enqueued', { entry: enqueueActions(({ enqueue }) => enqueue.raise(due, { delay: '500' as never })) }],
  ])('fails the event if an invalid delay is %s', async (_, unpaid) => {
    const it = await restartable(kind, orderWith(unpaid));
    await it.send('touch');
    await Promise.allSettled([it.send('place')]);
    expect((await it.view()).value).toBe('new');
    expect(it.run.logged('actor_crashed')[0]?.fields.error).toContain('must be a finite number of milliseconds');
  });

  test('keeps the deadline of a timer through restarts', async () => {
    const it = await restartable(kind, orderWith({ after: { 10000: 'expired' } }));
    await it.send('place');
    await it.restart({ downMs: 6_000 });
    expect((await it.view()).value).toBe('unpaid');
    await it.restart({ downMs: 4_000 });
    expect((await it.view()).value).toBe('expired');
  });
});
