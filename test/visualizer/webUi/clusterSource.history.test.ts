/** Tests how much of a remote device's history is loaded, over a link in virtual time. */
import { expect, test } from 'vitest';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { delay } from '../../../timing/waiting.ts';
import type { BrowserBus } from '../../../visualizer/webUi/bus.ts';
import { ClusterSource } from '../../../visualizer/webUi/clusterSource.ts';
import { SlowDevices } from '../../../visualizer/webUi/slowDevices.ts';

const snapshot = { value: 'on', status: 'active', tags: [], context: { text: 'x'.repeat(2_500) } };
const steps = Array.from({ length: 75 }, (_, i) => ({
  type: '@xstate.snapshot',
  number: i + 1,
  atMs: i,
  taken: [],
  snapshot,
}));

const replyTo = (verb: string, { before = Number.POSITIVE_INFINITY, limit = 200 }): object => {
  const id = 'device-1/meter';
  if (verb === 'actor.history')
    return { isKept: true, steps: steps.filter(({ number }) => number < before).slice(-limit) };
  if (verb === 'actor.snapshot') return { id, actor: 'meter', operable: [], ...snapshot };
  return verb === 'actor.definition' ? { id, actor: 'meter', definition: { description: 'x'.repeat(3_000) } } : {};
};

test.each([
  [32, 1, 1],
  [128, 2, 6],
  [512, 10, 30],
  [10_000, 75, 75],
])('at %i kbit/s, the newest %i to %i steps are loaded without a gap, within three seconds', async (kbit, min, max) => {
  const clock = createVirtualClock();
  const slowDevices = new SlowDevices(clock);
  slowDevices.names = new Set(['device-1']);
  const ask = (node: string, verb: string, request: object): Promise<unknown> =>
    slowDevices.ask(node, verb, request, {}, async () => {
      const reply = replyTo(verb, request);
      await delay(clock, 100 + JSON.stringify(reply).length / (kbit / 8));
      return reply;
    });
  await Promise.all([ask('device-1', 'epoch.get', {}), clock.advance(1_000)]);
  const watch = { firstPoll: Promise.resolve(), livenessOf: () => ({ kind: 'live' }) as const };
  const source = new ClusterSource({ ask, slowDevices } as unknown as BrowserBus, watch, { hasLogs: false });
  const startMs = clock.now();
  const loading = source.fetchInfo('device-1/meter').then((info) => ({ ...info, elapsedMs: clock.now() - startMs }));
  const [{ recentSteps = [], elapsedMs }] = await Promise.all([loading, clock.advance(200_000)]);
  expect(elapsedMs).toBeLessThan(3_000);
  expect(recentSteps.map(({ atMs }) => atMs)).toEqual(steps.slice(-recentSteps.length).map(({ atMs }) => atMs));
  expect(recentSteps.length).toBeGreaterThanOrEqual(min);
  expect(recentSteps.length).toBeLessThanOrEqual(max);
});
