/**
 * Raft's ReadIndex (Ongaro, "Consensus: Bridging Theory and Practice", section 6.4), from the client's side. A leader's
 * position includes every acknowledged write if a majority has responded to that leader since the read began. A deposed
 * leader cannot show that, because the responses make it step down.
 *
 * Unlike a barrier message, this works in a full store, with read-only credentials and in a stream with a fenced writer.
 *
 * Trade-off: the server reports when a response arrived, and not which request it answers. A response that a partition
 * has held back therefore counts until the deposed leader reads the vote request behind it. Owners do not rely on this.
 */
import type { StreamInfo } from '@nats-io/jetstream';
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import { BrokerError } from '../broker.ts';
import { quorumAgeMs } from './leaderInfo.ts';

/** Together they exceed the interval of the leader's heartbeats, on which a reader without `startRound` depends. */
const retryDelaysMs = [0, 5, 50, 200, 400, 400, 400];

export interface LeaderAccess {
  /** Makes the leader contact its followers now. */
  readonly startRound: () => Promise<unknown>;
  readonly fetchInfo: () => Promise<StreamInfo>;
}

/** @throws BrokerError `unavailable` if no leader is confirmed */
export const fetchConfirmedInfo = async (
  clock: Clock,
  { startRound, fetchInfo }: LeaderAccess,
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
