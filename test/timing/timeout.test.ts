import { expect, test, vi } from 'vitest';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { Timeout } from '../../timing/timeout.ts';

test('a restart replaces the pending call, and the timeout is no longer pending during the call', () => {
  const clock = createVirtualClock();
  const timeout = new Timeout(clock);
  const run = vi.fn(() => ({ atMs: clock.elapsed(), isPending: timeout.isPending }));
  timeout.start(10, run);
  timeout.start(20, run);
  expect(timeout.isPending).toBe(true);
  clock.advanceSync(100);
  expect(run.mock.results.map(({ value }) => value)).toEqual([{ atMs: 20, isPending: false }]);
});

test('cancelling releases the timer, and is harmless without one', () => {
  const clock = createVirtualClock();
  const timeout = new Timeout(clock);
  timeout.cancel();
  timeout.start(10, vi.fn());
  timeout.cancel();
  expect(timeout.isPending).toBe(false);
  expect(clock.pending()).toBe(0);
});
