/** A request that meets a configuration reload of the folder server is repeated, but not for ever. */
import { expect, test, vi } from 'vitest';
import { retryWhileReloading } from '../../../replication/server/reloadRetry.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';

const noResponders = Object.assign(new Error('jetstream is not enabled'), { name: 'JetStreamNotEnabled' });

const outcomeOf = async (request: () => Promise<unknown>) => {
  const clock = createVirtualClock();
  const outcome = retryWhileReloading(clock, request).catch((error: unknown) => error);
  await clock.advance(4_000);
  return outcome;
};

test('a request succeeds once the reload has ended', async () => {
  expect(await outcomeOf(vi.fn().mockRejectedValueOnce(noResponders).mockResolvedValue('entry'))).toBe('entry');
});

test('a JetStream that stays unavailable is reported', async () => {
  expect(await outcomeOf(() => Promise.reject(noResponders))).toBe(noResponders);
});

test('a request that may have been executed is not repeated', async () => {
  const timeout = new Error('timeout');
  expect(await outcomeOf(vi.fn().mockRejectedValueOnce(timeout).mockResolvedValue('entry'))).toBe(timeout);
});
