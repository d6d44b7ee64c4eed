/**
 * Raft's leader lease (Ongaro, "Consensus: Bridging Theory and Practice", section 6.4.1), from the client's side. A
 * nats-server starts an election no sooner than four seconds after its last contact with the leader. A leader to which
 * every follower has responded more recently has no successor, so an owner can check its claim with a read.
 *
 * A majority would not suffice, because the follower that is cut off can win the vote of one that is not.
 */
import type { StreamState } from '../../broker.ts';

/** A leader sends a heartbeat every second, but skips the first one after a write. */
const followerSilenceMaxMs = 2_100;

export const hasLeaderLease = (state: StreamState): state is StreamState & { readonly followerSilenceMs: number } =>
  state.followerSilenceMs !== undefined && state.followerSilenceMs <= followerSilenceMaxMs;
