/**
 * Raft's ReadIndex (Ongaro, "Consensus: Bridging Theory and Practice", section 6.4), from the client's side. A leader's
 * position includes every acknowledged write if a majority has responded to that leader since the read began. A deposed
 * leader cannot show that, because the responses make it step down.
 *
 * Unlike a barrier message, this works in a full store, with read-only credentials and in a stream with a fenced
 * writer.
 *
 * Trade-off: the server reports when a response arrived, and not which request it answers. A response that a partition
 * has delayed can therefore confirm a deposed leader for a moment, until that leader learns of the election. Shard
 * owners are not affected, because they confirm their reads with a compare-and-set.
 */
import type { StreamInfo } from '@nats-io/jetstream';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import { BrokerError } from '../broker.ts';
import { quorumAgeMs } from './leaderInfo.ts';

/**
 * If `startRound` has no effect, a read must wait for the leader's next heartbeat. The delays add up to more than two
 * heartbeat intervals of one second, because nats-server skips the first heartbeat after a write.
 */
const retryDelaysMs = [0, 5, 50, 200, 400, 400, 400, 400, 400, 400];

export interface StreamLeaderClient {
  /** Makes the leader contact its followers now. */
  readonly startRound: () => Promise<unknown>;
  readonly fetchInfo: () => Promise<StreamInfo>;
}

/** @throws BrokerError `unavailable` if no leader is confirmed */
export const fetchConfirmedInfo = async (
  clock: Clock,
  { startRound, fetchInfo }: StreamLeaderClient,
): Promise<StreamInfo> => {
  const beganMs = clock.elapsed();
  for (let attempt = 0; ; attempt++) {
    await startRound();
    const waitedMs = clock.elapsed() - beganMs;
    const info = await fetchInfo();
    if (quorumAgeMs(info) <= waitedMs) return info;
    const delayMs = retryDelaysMs[attempt];
    if (delayMs === undefined)
      throw new BrokerError('unavailable', `the leader of the stream ${info.config.name} has no quorum`);
    if (delayMs > 0) await delay(clock, delayMs);
  }
};
