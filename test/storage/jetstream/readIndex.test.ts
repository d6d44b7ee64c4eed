/** A leader's position counts only if a majority has responded to that leader since the read began. */
import type { StreamInfo } from '@nats-io/jetstream';
import { expect, test } from 'vitest';
import { fetchConfirmedInfo } from '../../../storage/jetstream/readIndex.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { verdictOf } from '../../support/verdict.ts';

test.each([
  ['just before the read began', -1, 'STORAGE_FAILED'],
  ['during the read', 1, 'accepted'],
  ['to the next heartbeat', 1_000, 'accepted'],
  ['to the heartbeat after a skipped one', 2_000, 'accepted'],
])('a follower that last responded %s', async (_, responseMs, verdict) => {
  const { clock, settled } = memoryNetwork();
  const beganMs = clock.elapsed();
  const fetchInfo = async (): Promise<StreamInfo> => {
    const active = Math.max(0, clock.elapsed() - beganMs - responseMs) * 1e6;
    return { config: { name: 'log' }, cluster: { replicas: [{ active }, { active: 0 }] } } as StreamInfo;
  };
  const read = () => settled(fetchConfirmedInfo(clock, { startRound: async () => {}, fetchInfo }));
  expect(await verdictOf(read)).toBe(verdict);
});
