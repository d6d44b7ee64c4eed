/** Overdue timers that are spread over several turns of the event loop keep their order, and nothing overtakes them. */
// @module-tag slow
import { expect, test } from 'vitest';
import { createMachine, enqueueActions } from 'xstate';
import { createSystem, createVirtualWorld, defineActor, keyed, singleton } from '../../../../index.ts';
import type { NodeClock } from '../../../../runtime/clock/virtualClock.ts';
import { Meter } from '../../../support/durable/growth/meter.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';

const overdueCount = 200;
const dayMs = 86_400_000;

test.each([
  ['a keyed actor', 'a', undefined],
  ['a keyed actor whose timer crashes', 'a', 130],
  ['a singleton', undefined, undefined],
  ['a singleton whose timer crashes', undefined, 130],
])('%s fires its overdue timers in order, before a later timer and an event', async (_, key, failingNumber) => {
  const { clock, settled } = memoryNetwork();
  const { world } = createVirtualWorld({ clock });
  const meter = new Meter(world.clock as NodeClock);
  const handled: unknown[] = [];
  let hasFailed = false;
  const plan = enqueueActions(({ enqueue }) => {
    for (let number = overdueCount; number >= 0; number--)
      enqueue.raise({ type: 'ring', number } as never, {
        delay: number < overdueCount ? dayMs + number : 2 * dayMs + 5,
      });
  });
  const ring = ({ event }: { event: { type: string; number?: number } }) => {
    meter.work();
    if (event.number !== undefined && event.number === failingNumber && !hasFailed) {
      hasFailed = true;
      throw new Error('a bug');
    }
    handled.push(event.number ?? event.type);
  };
  const agenda = defineActor({
    name: 'agenda',
    durable: { version: 1 },
    restore: { delays: { '*': 'deadline' } },
    machine: createMachine({ on: { plan: { actions: plan }, ring: { actions: ring }, ask: { actions: ring } } }),
  });
  const children = [key === undefined ? singleton(agenda) : keyed(agenda)];
  const start = () =>
    settled(createSystem({ children, world: { ...world, clock: meter.clock }, attributeErrors: false }));

  for (const _round of [1, 2]) {
    hasFailed = false;
    const first = await start();
    await settled(Promise.resolve(first.actor(agenda, key).send({ type: 'plan' })));
    await settled(first.stop());
    await clock.advance(2 * dayMs);
    const second = await start();
    expect(await settled(Promise.resolve(second.actor(agenda, key).send({ type: 'ask' })))).toBe(true);
    await clock.advance(10_000);
    await settled(second.stop());
    // A timer that has failed may back off, so its place is not fixed.
    const inOrder = handled.splice(0).filter((item) => item !== failingNumber);
    const expected = Array.from({ length: overdueCount }, (_item, number) => number).filter(
      (number) => number !== failingNumber,
    );
    expect(inOrder.slice(0, -2)).toEqual(expected);
    expect(new Set(inOrder.slice(-2))).toEqual(new Set([overdueCount, 'ask']));
  }
  if (failingNumber === undefined) expect(meter.costs.workPerTurn).toBeLessThan(overdueCount / 2);
});
