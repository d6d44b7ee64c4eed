import { expect, test, vi } from 'vitest';
import { StorageHealth } from '../../cluster/storageHealth.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';

test.each([
  ['repeated takeovers', [0, 5_000], 1],
  ['the takeover of several partitions at once', [0, 0, 500], 0],
  ['takeovers that are far apart', [0, 20_000, 20_000], 0],
])('after %s, the connection moves as expected', async (_name, gapsMs, moves) => {
  const clock = createVirtualClock();
  const leaveServer = vi.fn();
  const health = new StorageHealth(clock, leaveServer);
  for (const gapMs of gapsMs) {
    await clock.advance(gapMs);
    health.fenced();
  }
  expect(leaveServer).toHaveBeenCalledTimes(moves);
});

test('a fault expires unless it is repeated, and no other failure hides a loss', async () => {
  const clock = createVirtualClock();
  const health = new StorageHealth(clock, () => {});
  health.failed('node/failing', { reason: 'timeout', isLoss: false });
  health.failed('node/lost', { reason: 'rolled back', isLoss: true });
  health.failed('node/lost', { reason: 'timeout', isLoss: false });
  expect([health.faultOf('node/failing')?.reason, health.faultOf('node/lost')?.isLoss]).toEqual(['timeout', true]);
  await clock.advance(31_000);
  expect([health.faultOf('node/failing'), health.faultOf('node/lost')]).toEqual([undefined, undefined]);
  health.failed('node/lost', { reason: 'rolled back', isLoss: true });
  health.recovered('node/lost');
  expect(health.faultOf('node/lost')).toBeUndefined();
});
