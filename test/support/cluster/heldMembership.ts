/** Runs a node's membership logic without its actors, to test what it accepts, rejects and persists. */

import { clockFact } from '../../../actors/facts.ts';
import { adoptSnapshot, loadSnapshot } from '../../../actors/membership/currentSnapshot.ts';
import { createVirtualWorld } from '../../../index.ts';
import type { Envelope } from '../../../protocol/membership/envelope.ts';
import { signAdminProof } from '../../../protocol/membership/sign.ts';
import { nextSnapshot } from '../../../protocol/membership/successor.ts';
import type { Snapshot, SnapshotFields } from '../../../protocol/membership/types.ts';
import { FactBoard } from '../../../runtime/core/messaging/facts.ts';
import { MemoStore } from '../../../runtime/world/memory.ts';
import { createMemoryStore, type MemoryStore } from '../../../storage/memory/store.ts';
import { admin, envelopeOf, nowMs, proof, proofFields, system, systemKey } from './membership.ts';
import { toNodeWorld } from './virtualNodeWorld.ts';

export interface Holder {
  readonly store: MemoryStore;
  /** Returns the current snapshot. */
  readonly present: () => Snapshot;
  /**
   * Offers a snapshot, and returns undefined if it is already current.
   * @throws MembershipError
   */
  readonly take: (envelope: unknown, from?: 'admin' | 'member') => Snapshot | undefined;
}

/** @param store the store from before a restart */
export const holder = (membership: unknown = envelopeOf(), store = createMemoryStore()): Holder => {
  const world = toNodeWorld(createVirtualWorld({ startMs: nowMs }).world, { membership, systemKey });
  const nodeWorld = {
    ...world,
    store,
    identity: { ...world.identity, cluster: 'lab' },
    facts: new FactBoard(),
    memory: new MemoStore(),
  };
  const baseMs = nowMs - world.clock.elapsed();
  nodeWorld.facts.state(clockFact, { baseMs, epoch: 0, synchronized: true, term: 258, head: 'validator-2', rttMs: 0 });
  loadSnapshot(nodeWorld);
  return {
    store,
    present: () => loadSnapshot(nodeWorld).snapshot,
    take: (envelope, from = 'member') => adoptSnapshot(nodeWorld, envelope, from)?.snapshot,
  };
};

/** Signs the snapshot that follows `current`. */
export const successor = (
  current: Snapshot,
  change: Partial<SnapshotFields> = {},
  { adminProof = proof, signer = admin, atMs = nowMs } = {},
): Envelope => envelopeOf(nextSnapshot(current, atMs, change), adminProof, signer);

/** Signs an administrator proof that revokes earlier generations. */
export const laterProof = (peerId = proofFields.peerId, generation = 1): Envelope =>
  signAdminProof({ ...proofFields, peerId, generation }, system);
