/** The keep-alive replaces a silent connection, and keeps one whose pings wait behind a large message. */
import { expect, test } from 'vitest';
import { KeepAlive } from '../../../bus/nats/keepAlive.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { delay } from '../../../timing/waiting.ts';

interface Traffic {
  readonly received: (atMs: number) => number;
  readonly sent?: (atMs: number) => number;
  /** The time from which the server's answers arrive. Default: never. */
  readonly answersFromMs?: number;
  readonly roundTripMs?: number;
}

const watch = ({ answersFromMs = 1e9, received, roundTripMs = 10, sent = () => 0 }: Traffic) => {
  const clock = createVirtualClock();
  const times = { ping: [] as number[], pong: [] as number[], reconnect: [] as number[] };
  const connection = {
    byteCounts: () => ({ received: received(clock.elapsed()), sent: sent(clock.elapsed()) }),
    ping: () => {
      times.ping.push(clock.elapsed());
      return delay(clock, Math.max(roundTripMs, answersFromMs - clock.elapsed())).then(() => true);
    },
    pong: () => void times.pong.push(clock.elapsed()),
    reconnect: () => void times.reconnect.push(clock.elapsed()),
  };
  return { clock, times, keepAlive: new KeepAlive(clock, 3_000, connection, new AbortController().signal) };
};

test('an idle connection gets nothing until it falls silent, and is replaced after three silent intervals', async () => {
  const { clock, times } = watch({ received: (atMs) => Math.min(atMs, 30_000) / 10, sent: (atMs) => atMs / 10 });
  await clock.advance(40_000);
  expect(times).toEqual({ ping: [33_000], pong: [36_000, 39_000], reconnect: [39_000] });
});

test("an epoch's burst of keys causes no ping and no pong", async () => {
  const bursts = (atMs: number): number => Math.floor((atMs + 100) / 30_000);
  const received = (atMs: number): number => atMs / 10 + 4_000 * bursts(atMs);
  const { clock, times } = watch({ received, sent: (atMs) => 2_000 * bursts(atMs) });
  await clock.advance(100_000);
  expect(times).toEqual({ ping: [], pong: [], reconnect: [] });
});

test("the server's pings are answered in advance during a download, even while it stalls", async () => {
  const received = (atMs: number): number => Math.min(atMs, 7_500) + Math.floor(atMs / 6_000);
  const { clock, keepAlive, times } = watch({ received, answersFromMs: 20_000 });
  await clock.advance(19_000);
  expect(keepAlive.wasCongestedSince(19_000)).toBe(true);
  await clock.advance(3_000);
  expect(times).toMatchObject({ pong: [7_500, 9_000, 12_000, 15_000, 18_000], reconnect: [] });
  expect([19_000, 20_001].map((sinceMs) => keepAlive.wasCongestedSince(sinceMs))).toEqual([true, false]);
});

test.each([
  [30_000, 48_000],
  [10_000_000, 72_000],
])('after an upload of %i bytes, a silent connection is replaced at %i ms', async (bytes, expectedMs) => {
  const { clock, times } = watch({ received: () => 0, sent: (atMs) => (atMs > 3_000 ? bytes : 0) });
  await clock.advance(expectedMs);
  expect(times.reconnect).toEqual([expectedMs]);
});

test('after a ping has waited for 16.5 s, a silence may last 33 s longer, because TCP resends late', async () => {
  const { clock, times } = watch({ received: (atMs) => Math.min(atMs, 24_000) });
  await clock.advance(66_000);
  expect(times.reconnect).toEqual([66_000]);
});

test('a busy but fast link is not congested, and its answered uploads earn it no more time', async () => {
  const untilOutage = (atMs: number): number => 1_000 * Math.min(atMs, 30_000);
  const { clock, keepAlive, times } = watch({ received: untilOutage, sent: untilOutage, answersFromMs: 0 });
  await clock.advance(29_000);
  expect(keepAlive.wasCongestedSince(0)).toBe(false);
  await clock.advance(10_000);
  expect(times.reconnect).toEqual([39_000]);
});

test('an idle link with a long round trip is not congested, so its device can leave a server without beacons', async () => {
  const received = (atMs: number): number => Math.floor((atMs + 4_200) / 6_000);
  const { clock, keepAlive, times } = watch({ received, answersFromMs: 0, roundTripMs: 1_800 });
  await clock.advance(15_000);
  for (let check = 0; check < 30; check++) {
    await clock.advance(500);
    expect(keepAlive.wasCongestedSince(15_000)).toBe(false);
  }
  expect(times.ping).toEqual([6_000, 12_000, 18_000, 24_000, 30_000]);
});
