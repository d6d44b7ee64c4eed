/**
 * Receives new snapshots, the signed versions of the member list, on a node or in the host process. Either an
 * administrator pushes a snapshot, or a node offers one and it is fetched from that node.
 */

import type { BusRequest } from '../../bus/bus.ts';
import { downloadMembership, type TransferLink, type TransferProgress } from '../../bus/membershipTransfer.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { mayBeNewer, type SnapshotSummary } from '../../protocol/membership/successor.ts';
import { baseFields, extensionFields, type Snapshot } from '../../protocol/membership/types.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { audit } from '../../runtime/observability/audit.ts';
import type { Log } from '../../runtime/world/world.ts';

/** The offers that are fetched one after another, keyed by the offering node. */
export interface OfferQueue extends TransferProgress {
  readonly offers: Map<string, SnapshotSummary>;
}

export interface SnapshotReceiver extends TransferLink {
  readonly log: Log;
  /** Returns the current snapshot. */
  readonly getCurrentSnapshot: () => Snapshot | undefined;
  /**
   * Verifies, persists and applies a snapshot. Returns false if it is already the current one.
   * @throws IsochronError if it must not replace the current snapshot, or could not be stored
   */
  readonly adoptSnapshot: (envelope: unknown, from: 'admin' | 'member') => boolean;
  readonly offerQueues: Map<string, OfferQueue>;
  /**
   * Chooses the queue for a node's offer, or returns undefined to ignore the offer. By default, each snapshot has its
   * own queue. A chosen queue also retains an interrupted download, so the number of such queues must be small.
   */
  readonly chooseQueue?: ((node: string) => string | undefined) | undefined;
}

/**
 * Handles a snapshot pushed by an administrator.
 * @throws the errors of the receiver that adopts the snapshot
 */
export const handlePush = (
  { log, getCurrentSnapshot, adoptSnapshot }: SnapshotReceiver,
  request: BusRequest<VerbRequest<'membership.push'>>,
): VerbReply<'membership.push'> => {
  const { from, payload } = request;
  audit(log, request, {});
  try {
    const isAdopted = adoptSnapshot(payload.envelope, 'admin');
    const seq = getCurrentSnapshot()?.seq ?? 0;
    log.info('apply_snapshot_push', { from, seq, taken: isAdopted });
    return { taken: isAdopted, seq, knows: [...baseFields, ...extensionFields] };
  } catch (error) {
    const code = error instanceof IsochronError ? error.code : 'INTERNAL';
    log.warn('refuse_snapshot_push', { from, code, reason: error instanceof Error ? error.message : '' });
    throw error;
  }
};

/** Handles a snapshot offered by a node. */
export const handleOffer = (
  receiver: SnapshotReceiver,
  { from, payload }: BusRequest<SnapshotSummary>,
): VerbReply<'membership.offer'> => {
  const isNewer = mayBeNewer(payload, receiver.getCurrentSnapshot());
  if (isNewer) void fetchOfferedSnapshot(receiver, from, payload);
  return { wanted: isNewer };
};

/** Fetches a snapshot from the nodes that offered it, one at a time, for as long as their offers are newer. */
export const fetchOfferedSnapshot = async (
  receiver: SnapshotReceiver,
  name: string,
  summary: SnapshotSummary,
): Promise<void> => {
  const { chooseQueue, offerQueues } = receiver;
  const key = chooseQueue === undefined ? summary.hash : chooseQueue(name);
  if (key === undefined) return;
  const queue: OfferQueue = offerQueues.get(key) ?? { offers: new Map() };
  const { offers } = queue;
  const isRunning = offers.size > 0;
  offerQueues.set(key, queue);
  offers.set(name, summary);
  if (isRunning) return;
  try {
    // The loop also visits the offers that are added while it is running.
    for (const [source, offer] of offers) {
      await tryFetch(receiver, source, offer, queue);
      const latestOffer = offers.get(source) ?? offer;
      offers.delete(source);
      if (latestOffer.hash !== offer.hash) offers.set(source, latestOffer);
    }
  } finally {
    offers.clear();
    if (chooseQueue === undefined) offerQueues.delete(key);
  }
};

/** Fetches and adopts a node's snapshot. Problems are logged, because bad input must not crash the actor. */
const tryFetch = async (
  receiver: SnapshotReceiver,
  name: string,
  offer: SnapshotSummary,
  progress: TransferProgress,
): Promise<void> => {
  const { log, getCurrentSnapshot, adoptSnapshot } = receiver;
  try {
    if (!mayBeNewer(offer, getCurrentSnapshot())) return;
    const envelope = await downloadMembership(receiver, name, progress);
    if (adoptSnapshot(envelope, 'member'))
      log.info('apply_snapshot_pull', { from: name, seq: getCurrentSnapshot()?.seq });
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    log.warn('refuse_snapshot_pull', { from: name, code: error.code, reason: error.message });
  }
};
