/** When a sync group's storage counts as nearly full. */
import type { JetStreamAccountStats, StreamInfo } from '@nats-io/jetstream';
import { expect, test } from 'vitest';
import { isStorageNearlyFull } from '../../../replication/server/storageLimits.ts';

test.each([
  [0, 0, false],
  [99, 99, true],
  [0, 999, true],
])('a limited stream with %i bytes, in an account with %i bytes, is nearly full: %s', (bytes, storage, isFull) => {
  const account = { storage, limits: { max_storage: 1_000 } } as JetStreamAccountStats;
  const stream = { config: { max_bytes: 100, num_replicas: 1 }, state: { bytes } } as StreamInfo;
  expect(isStorageNearlyFull(account, stream)).toBe(isFull);
});
