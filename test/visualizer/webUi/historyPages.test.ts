/** Tests how much of a remote device's history is loaded, over a link in virtual time. */
import { expect, test } from 'vitest';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { delay } from '../../../timing/waiting.ts';
import { fetchHistoryPages } from '../../../visualizer/webUi/historyPages.ts';
import { SlowDevices } from '../../../visualizer/webUi/slowDevices.ts';

const history = Array.from({ length: 75 }, (_, i) => ({ number: i + 1, context: 'x'.repeat(2_600) }));

test.each([
  [32, 1, 1],
  [128, 2, 6],
  [512, 10, 30],
  [10_000, 75, 75],
])('at %i kbit/s, the newest %i to %i steps are loaded without a gap, within two seconds', async (kbit, min, max) => {
  const clock = createVirtualClock();
  const slowDevices = new SlowDevices(clock);
  slowDevices.names = new Set(['device-1']);
  const ask = async <Reply>(verb: string, request: object, reply: Reply): Promise<Reply> => {
    const send = () => delay(clock, 100 + JSON.stringify(reply).length / (kbit / 8)).then(() => reply);
    return (await slowDevices.ask('device-1', verb, request, {}, send)) as Reply;
  };
  await Promise.all([ask('epoch.get', {}, {}), ask('actor.definition', {}, 'x'.repeat(3_000)), clock.advance(1_000)]);
  const startMs = clock.now();
  const loading = fetchHistoryPages(slowDevices.linkOf('device-1')!, ({ before = Number.POSITIVE_INFINITY, limit }) =>
    ask('actor.history', { before, limit }, { steps: history.filter(({ number }) => number < before).slice(-limit) }),
  ).then(({ steps }) => ({ steps, elapsedMs: clock.now() - startMs }));
  const [{ steps, elapsedMs }] = await Promise.all([loading, clock.advance(200_000)]);
  expect(elapsedMs).toBeLessThan(2_000);
  expect(steps).toEqual(history.slice(-steps.length));
  expect(steps.length).toBeGreaterThanOrEqual(min);
  expect(steps.length).toBeLessThanOrEqual(max);
});
