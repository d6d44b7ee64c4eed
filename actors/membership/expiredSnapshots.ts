/**
 * Notices an expired membership on a node that did not know the time when it received it, so that the node's health
 * checks can report it. The node has either rejected that membership and may be stranded, or has adopted it too soon.
 */
import { MembershipError, type Snapshot } from '../../protocol/membership/types.ts';
import { assertNotExpired } from '../../protocol/membership/verify.ts';
import { memo } from '../../runtime/world/memory.ts';
import { clockFact, clusterNow } from '../facts.ts';
import type { NodeActorWorld } from '../world.ts';
import { currentSnapshot, uncheckedSnapshot } from './currentSnapshot.ts';

type ExpiryWorld = Pick<NodeActorWorld, 'facts' | 'memory'>;

interface ExpiryFault {
  readonly outcome: 'rejected' | 'adopted';
  readonly code: string;
  /** The fault lasts for as long as the node holds this snapshot. */
  readonly heldSnapshot: Snapshot | undefined;
}

const lastFault = memo('membership.expiryFault', (): ExpiryFault | undefined => undefined);

const isSynchronized = ({ facts }: ExpiryWorld): boolean => facts.get(clockFact)?.synchronized === true;

const recordFault = (world: ExpiryWorld, outcome: ExpiryFault['outcome'], { code }: MembershipError): void =>
  lastFault.set(world, { outcome, code, heldSnapshot: currentSnapshot(world)?.snapshot });

/** Records why a snapshot from another member was rejected, if the reason is its expiry. */
export const recordRejection = (world: ExpiryWorld, error: unknown): void => {
  if (!(error instanceof MembershipError) || isSynchronized(world)) return;
  if (['ADMIN_PROOF_EXPIRED', 'MEMBERSHIP_EXPIRED'].includes(error.code)) recordFault(world, 'rejected', error);
};

/**
 * Repeats the expiry check once the node is synchronised. An expired snapshot stays in effect, as it does on the nodes
 * that adopted it in time, because returning to the previous one could undo a revocation.
 */
export const recheckExpiry = (world: ExpiryWorld & Pick<NodeActorWorld, 'clock' | 'log'>): void => {
  const snapshot = uncheckedSnapshot.of(world);
  if (snapshot === undefined || !isSynchronized(world)) return;
  uncheckedSnapshot.set(world, undefined);
  try {
    assertNotExpired(snapshot, clusterNow(world));
  } catch (error) {
    if (!(error instanceof MembershipError)) throw error;
    recordFault(world, 'adopted', error);
    world.log.warn('membership_expired', { seq: snapshot.seq, code: error.code });
  }
};

export const describeExpiryFault = (world: ExpiryWorld): string | undefined => {
  const fault = lastFault.of(world);
  if (fault === undefined || fault.heldSnapshot !== currentSnapshot(world)?.snapshot) return undefined;
  if (fault.outcome === 'adopted')
    return `the membership that it adopted before it knew the time has expired (${fault.code})`;
  return isSynchronized(world) ? undefined : `stranded, because the newer membership has expired (${fault.code})`;
};
