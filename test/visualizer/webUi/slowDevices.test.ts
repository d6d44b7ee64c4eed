/** Tests the pacing of requests to a remote device, over a link in virtual time. */
// @imports-sources
import { expect, test } from 'vitest';
import type { AskOptions } from '../../../bus/bus.ts';
import { AskTimeoutError } from '../../../bus/errors.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { delay } from '../../../timing/waiting.ts';
import { SlowDevices } from '../../../visualizer/webUi/slowDevices.ts';

/** Each reply has the requested size, queues behind the earlier ones, and is the number of requests so far. */
const setUp = async (kbit: number, roundTripMs: number) => {
  const clock = createVirtualClock();
  const slowDevices = new SlowDevices(clock);
  const sent = { count: 0, bytes: 0 };
  let busyUntilMs = 0;
  const ask = (verb: string, bytes = 0, node = 'device-1'): Promise<number> => {
    const send = async ({ timeoutMs = 5_000 }: AskOptions): Promise<string> => {
      const reply = String(++sent.count).padEnd(bytes);
      sent.bytes += bytes + 200;
      busyUntilMs = Math.max(busyUntilMs, clock.now() + roundTripMs) + (bytes + 200) / (kbit / 8);
      const durationMs = busyUntilMs - clock.now();
      await delay(clock, Math.min(durationMs, timeoutMs));
      if (durationMs > timeoutMs) throw new AskTimeoutError(node, verb, timeoutMs);
      return reply;
    };
    return slowDevices.ask(node, verb, { bytes }, {}, send).then(Number, () => Number.NaN);
  };
  await Promise.all([ask('epoch.get', 270), ask('supervisor.tree', 2_700), clock.advance(5_000)]);
  slowDevices.names = new Set(['device-1']);
  Object.assign(sent, { count: 0, bytes: 0 });
  /** Repeats the reads every two seconds, and returns the distinct replies to each. */
  const poll = async (sizes: readonly number[], durationMs: number, node?: string) => {
    const replies = sizes.map(() => new Set<number>());
    for (let atMs = 0; atMs < durationMs; atMs += 2_000) {
      for (const [i, bytes] of sizes.entries())
        void ask('actor.snapshot', bytes, node).then((reply) => replies[i]!.add(reply));
      await clock.advance(2_000);
    }
    return replies;
  };
  return { ask, clock, poll, sent, slowDevices, link: slowDevices.linkOf('device-1')! };
};

const links = [9.6, 32, 128, 512].flatMap((kbit) => [0, 100, 200, 600].map((roundTripMs) => [kbit, roundTripMs]));

test.for(links)(
  'at %d kbit/s and %d ms, reads take a twentieth of the link, and each is refreshed',
  { tags: 'slow' },
  async ([kbit, roundTripMs]) => {
    const { link, poll, sent } = await setUp(kbit!, roundTripMs!);
    const replies = await poll([300, 2_600, 7_000], 1_200_000);
    // The margin covers the first reads, which do not wait.
    expect(sent.bytes).toBeLessThan(0.06 * (kbit! / 8) * 1_200_000);
    for (const { size } of replies) expect(size).toBeGreaterThan(3);
    expect(link.isPolled).toBe(kbit! < 384);
  },
);

test.each([
  ['a fast link with a long round trip', 10_000, 200, 'device-1'],
  ['a node that is not a remote device', 32, 100, 'validator-1'],
])('%s gets every read', async (_, kbit, roundTripMs, node) => {
  const { poll } = await setUp(kbit, roundTripMs);
  expect((await poll([2_600], 100_000, node))[0]!.size).toBe(50);
});

test('a read that keeps timing out is repeated ever less often, but never abandoned', async () => {
  const { poll, sent } = await setUp(32, 100);
  await poll([400_000], 600_000);
  expect(sent.count).toBe(4);
  await poll([400_000], 700_000);
  expect(sent.count).toBe(6);
});

test('events end while they exceed their share, and are tried again later', async () => {
  const { clock, link } = await setUp(512, 100);
  const stream = async (bytes: number): Promise<boolean> => {
    for (let count = 0; count < 100 && !link.isPolled; count++) {
      link.chargeEvent('x'.repeat(bytes));
      await clock.advance(1_000);
    }
    return link.isPolled;
  };
  for (let round = 0; round < 2; round++) {
    expect([await stream(2_000), await stream(10_000)]).toEqual([false, true]);
    await clock.advance(300_000);
  }
});

test('a reused reply has an age, and a command makes the next read fresh', async () => {
  const { ask, clock, poll, slowDevices } = await setUp(9.6, 100);
  await poll([2_600], 10_000);
  expect(slowDevices.shownAgeMs('device-1')).toBe(10_000);
  const replies = [];
  for (const verb of ['actor.send', 'actor.send', 'actor.snapshot'])
    replies.push((await Promise.all([ask(verb, 2_600), clock.advance(3_000)]))[0]);
  expect(replies).toEqual([2, 3, 4]);
});
