import { expect, test } from 'vitest';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { delay } from '../../../timing/waiting.ts';
import { SlowDevices } from '../../../visualizer/webUi/slowDevices.ts';

/** Every request takes a second, and resolves with the number of requests so far. */
const setUp = () => {
  const clock = createVirtualClock();
  const slowDevices = new SlowDevices(clock);
  slowDevices.names = new Set(['device-1']);
  let count = 0;
  const ask = async (node: string, verb: string): Promise<unknown> => {
    const reply = slowDevices.ask(node, verb, {}, {}, () => delay(clock, 1_000).then(() => ++count));
    await clock.advance(1_000);
    return reply;
  };
  return { ask, slowDevices };
};

test.each([
  ['device-1', 3],
  ['device-2', 100],
])('100 polls of %s send %i requests', async (node, expected) => {
  const { ask } = setUp();
  for (let poll = 1; poll < 100; poll++) await ask(node, 'actor.snapshot');
  expect(await ask(node, 'actor.snapshot')).toBe(expected);
});

test('a reused reply has an age, and a command makes the next read fresh', async () => {
  const { ask, slowDevices } = setUp();
  for (let poll = 0; poll < 10; poll++) await ask('device-1', 'actor.snapshot');
  expect(slowDevices.shownAgeMs('device-1')).toBe(10_000);
  const replies = [];
  for (const verb of ['actor.send', 'actor.send', 'actor.snapshot']) replies.push(await ask('device-1', verb));
  expect(replies).toEqual([2, 3, 4]);
});
