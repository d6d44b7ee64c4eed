/** When a connection distrusts its server and leaves it, given what a stream's leader reports about its followers. */
import { expect, test, vi } from 'vitest';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { QuorumWatch, type QuorumWatchOptions } from '../../../storage/jetstream/quorumWatch.ts';

/** Watches a stream of three replicas whose leader loses some followers at time 0. */
const watchStream = (lostFollowers: number) => {
  const clock = createVirtualClock({ startMs: 0 });
  const reconnect = vi.fn();
  const connection = {
    info: { cluster: 'lab' },
    protocol: {},
    closed: () => new Promise(() => {}),
    isClosed: () => false,
    isDraining: () => false,
    getServer: () => 'a',
    reconnect,
  };
  const info = async () => {
    const replicas = ['b', 'c'].map((name, index) => ({
      name,
      active: index < lostFollowers ? clock.elapsed() * 1e6 : 1,
    }));
    return { config: { num_replicas: 3 }, cluster: { leader: 'a', replicas } };
  };
  const watch = new QuorumWatch({
    connection,
    manager: Promise.resolve({ streams: { info } }),
    clock,
  } as unknown as QuorumWatchOptions);
  watch.add('log');
  return { clock, watch, reconnect };
};

test.each([
  [1, 10_000, false, 0],
  [2, 3_499, false, 0],
  [2, 3_500, true, 0],
  [2, 4_000, true, 1],
  [2, 5_999, true, 1],
  [2, 6_000, true, 2],
])(
  'with %i followers lost for %i ms, reads are in doubt (%s) and the server was switched %i times',
  async (lost, forMs, isInDoubt, switches) => {
    const { clock, watch, reconnect } = watchStream(lost);
    await clock.advance(forMs);
    expect(watch.mayReadsBeStale).toBe(isInDoubt);
    expect(reconnect).toHaveBeenCalledTimes(switches);
  },
);

test('an acknowledged write proves a quorum, and an older report does not undo that', async () => {
  const { clock, watch } = watchStream(2);
  await clock.advance(3_500);
  watch.committed();
  await clock.advance(3_499);
  expect(watch.mayReadsBeStale).toBe(false);
});

test('an unreachable peer makes the connection try other servers at growing intervals, also a second time', async () => {
  const { clock, watch, reconnect } = watchStream(0);
  for (const expectedCount of [3, 6]) {
    for (let second = 0; second < 20; second++) {
      watch.peerUnreachable();
      await clock.advance(1_000);
    }
    expect(reconnect).toHaveBeenCalledTimes(expectedCount);
    await clock.advance(30_000);
  }
});
