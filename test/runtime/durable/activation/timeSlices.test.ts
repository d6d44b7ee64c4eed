/** A backlog of keyed actors shares the event loop with the rest of the process. */
// @module-tag slow
import { expect, onTestFinished, test } from 'vitest';
import { type AnyEventObject, createMachine } from 'xstate';
import { createSystem, defineActor, defineSupervisor, keyed } from '../../../../index.ts';

test('a backlog is spread over event-loop turns, and each actor handles its events in order', async () => {
  let turn = 0;
  const countTurn = () => {
    turn++;
    immediate = setImmediate(countTurn);
  };
  let immediate = setImmediate(countTurn);
  onTestFinished(() => clearImmediate(immediate));
  const handled: { turn: number; key: number; step: number }[] = [];
  const work = ({ event: { key, step } }: { event: AnyEventObject }) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
    handled.push({ turn, key, step });
  };
  const machine = createMachine({ on: { work: { actions: work } } });
  const slow = defineActor({ name: 'slow', machine, durable: { version: 1 } });
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [keyed(slow)] });
  const system = await createSystem({ tree, store: ':memory:' });
  onTestFinished(async () => void (await system.stop()));

  const keys = Array.from({ length: 20 }, (_, key) => key);
  const sent = [1, 2].flatMap((step) =>
    keys.map((key) => system.actor(slow, `k${key}`).send({ type: 'work', key, step })),
  );

  expect(new Set(await Promise.all(sent))).toEqual(new Set([true]));
  for (const key of keys) expect(handled.filter((one) => one.key === key).map(({ step }) => step)).toEqual([1, 2]);
  // Five events fill a slice, and a turn can see the end of one slice and the whole of the next.
  const perTurn = handled.map((one) => handled.filter((other) => other.turn === one.turn).length);
  expect(Math.max(...perTurn)).toBeLessThanOrEqual(12);
});
