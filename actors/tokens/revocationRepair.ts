/**
 * Chooses which token revocations to send to a validator whose list differs from the local one. Validators compare
 * their lists by a digest, which holds a list's size and hash.
 *
 * Digests differ whenever a revocation is in flight, so the usual reply is only what changed since the last one. If the
 * mismatch persists, the reply grows: first to everything since the last match, and then to the whole list. Only a
 * matching hash ever confirms a list.
 */
import { toHex } from '../../protocol/bytes.ts';
import type { GossipDigest } from '../../protocol/messages.ts';
import type { RevocationEntry } from '../../protocol/tokens/revocationList.ts';
import { perIncarnation } from '../perIncarnation.ts';
import type { NodeActorWorld } from '../world.ts';
import { revocations } from './revocations.ts';

/** A list of up to this many entries is always sent whole, because it is hardly larger than a message's signature. */
const shortListEntriesMax = 16;
/** If neither list has changed for this long and they still differ, the recent changes were not the cause. */
const stalemateMs = 500;
/** Minimum interval between whole lists to one validator, which needs time to merge them. */
const wholeListIntervalMs = 1_000;

class PeerProgress {
  /** The local version at the last match. The peer had every entry up to it. */
  confirmedVersion = 0;
  /** The local version at the last reply or match. The version of a list grows with every change. */
  sentVersion = 0;
  /** The size and hash of the peer's list, according to its last digest. */
  digest = { count: 0, hash: '' };
  /** Both lists at the last mismatch, and since when they have been like that. */
  mismatch = { lists: '', sinceMs: 0, repeats: 0 };
  /** Since when the lists have differed without the whole list being sent. */
  differsSinceMs: number | undefined;
  wholeListSentMs = Number.NEGATIVE_INFINITY;
}

const progressByPeer = perIncarnation(() => new Map<string, PeerProgress>());

const progressOf = (world: NodeActorWorld, name: string): PeerProgress => {
  const progress = progressByPeer(world).get(name) ?? new PeerProgress();
  progressByPeer(world).set(name, progress);
  return progress;
};

export const recordDigest = (world: NodeActorWorld, from: string, digest: GossipDigest, isMatch: boolean): void => {
  const peer = progressOf(world, from);
  peer.digest = { count: digest.count, hash: toHex(digest.setHash) };
  if (!isMatch) return;
  peer.confirmedVersion = revocations.of(world).inMemory.version;
  peer.sentVersion = peer.confirmedVersion;
  peer.differsSinceMs = undefined;
  peer.mismatch = { lists: '', sinceMs: 0, repeats: 0 };
};

/** Returns the entries to send after a mismatch, among those that are relevant in `epoch`. */
export const selectRevocations = (world: NodeActorWorld, to: string, epoch: number): readonly RevocationEntry[] => {
  const { inMemory: list } = revocations.of(world);
  if (list.count(epoch) <= shortListEntriesMax) return list.entries(epoch);
  const nowMs = world.clock.elapsed();
  const peer = progressOf(world, to);
  const lists = `${list.version} ${peer.digest.hash}`;
  if (peer.mismatch.lists === lists) peer.mismatch.repeats++;
  else peer.mismatch = { lists, sinceMs: nowMs, repeats: 0 };
  peer.differsSinceMs ??= nowMs;
  const { repeats, sinceMs } = peer.mismatch;
  const changes = list.changesSince(repeats === 0 ? peer.sentVersion : peer.confirmedVersion, epoch);
  peer.sentVersion = list.version;
  const needsWholeList =
    changes === undefined ||
    // The peer lacks more entries than have changed, for example because its disk is new.
    list.count(epoch) - peer.digest.count > list.version - peer.confirmedVersion ||
    (repeats > 1 && nowMs - sinceMs >= stalemateMs) ||
    // Constant changes can hide an older difference, and a list that is unconfirmed for an epoch becomes stale.
    nowMs - peer.differsSinceMs >= world.config.parameters.epochDurationMs / 2;
  if (!needsWholeList || nowMs - peer.wholeListSentMs < wholeListIntervalMs) return changes ?? [];
  peer.wholeListSentMs = nowMs;
  peer.differsSinceMs = nowMs;
  return list.entries(epoch);
};
