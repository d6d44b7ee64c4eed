/**
 * Raft's leader lease (Ongaro, "Consensus: Bridging Theory and Practice", section 6.4.1), from the client's side. A
 * nats-server starts an election no sooner than four seconds after its last contact with the leader. A leader to which
 * every follower has responded more recently has no successor, so an owner can check its claim with a read.
 *
 * A majority would not suffice, because the follower that is cut off can win the vote of one that is not.
 *
 * Assumption: the followers' responses are not seconds old. The server reports when a response arrived, and not when it
 * was sent, so late responses can make a deposed leader look current. Nothing that is stored or read depends on this
 * check, but a singleton's tasks can then overlap with those of its successor (`storage/README.md`).
 */
import type { StreamState } from '../../broker.ts';

/** A leader sends a heartbeat every second, but skips the first one after a write. */
const followerSilenceMaxMs = 2_100;

export const hasLeaderLease = (state: StreamState): state is StreamState & { readonly followerSilenceMs: number } =>
  state.followerSilenceMs !== undefined && state.followerSilenceMs <= followerSilenceMaxMs;
