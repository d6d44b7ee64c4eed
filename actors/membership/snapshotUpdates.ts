/**
 * Receives new snapshots, the signed versions of the member list, on a node or in the host process. Either an
 * administrator pushes a snapshot, or a node offers one and it is fetched from that node.
 */

import { askVerb, type RequestSender } from '../../bus/askVerb.ts';
import type { BusRequest } from '../../bus/bus.ts';
import { IsochronError } from '../../protocol/errors.ts';
import { mayBeNewer, type SnapshotSummary } from '../../protocol/membership/successor.ts';
import { extensionFields, type Snapshot } from '../../protocol/membership/types.ts';
import type { VerbReply, VerbRequest } from '../../protocol/verbs.ts';
import { audit } from '../../runtime/observability/audit.ts';
import type { Log } from '../../runtime/world/world.ts';

export interface SnapshotReceiver {
  readonly bus: RequestSender;
  readonly log: Log;
  /** Returns the current snapshot. */
  readonly getCurrentSnapshot: () => Snapshot | undefined;
  /**
   * Verifies, persists and applies a snapshot. Returns false if it is already the current one.
   * @throws IsochronError if it must not replace the current snapshot, or could not be stored
   */
  readonly adoptSnapshot: (envelope: unknown, from: 'admin' | 'member') => boolean;
  /**
   * The nodes that have offered each snapshot being fetched, keyed by snapshot hash. Several nodes may offer the same
   * snapshot at once.
   */
  readonly sourcesByHash: Map<string, string[]>;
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
    return { taken: isAdopted, seq, knows: extensionFields };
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

/**
 * Fetches a snapshot from the nodes that offered it. The first node is tried twice, because a server that is reloading
 * may drop a reply.
 */
export const fetchOfferedSnapshot = async (
  receiver: SnapshotReceiver,
  name: string,
  { hash }: SnapshotSummary,
): Promise<void> => {
  const { sourcesByHash } = receiver;
  const pendingSources = sourcesByHash.get(hash);
  if (pendingSources !== undefined) return void pendingSources.push(name);
  const names = [name, name];
  sourcesByHash.set(hash, names);
  try {
    // Nodes that offer the same snapshot during the loop are appended to `names`, and are tried too.
    for (const source of names) if (await tryFetch(receiver, source)) break;
  } finally {
    sourcesByHash.delete(hash);
  }
};

/** Timeout for fetching a snapshot, which is about half a megabyte for 1,000 members. */
const fetchTimeoutMs = 5_000;

/** Fetches and adopts a node's snapshot. Problems are logged, because bad input must not crash the actor. */
const tryFetch = async (
  { bus, log, getCurrentSnapshot, adoptSnapshot }: SnapshotReceiver,
  name: string,
): Promise<boolean> => {
  try {
    const { envelope } = await askVerb(bus, name, 'membership.get', {}, { timeoutMs: fetchTimeoutMs });
    if (adoptSnapshot(envelope, 'member'))
      log.info('apply_snapshot_pull', { from: name, seq: getCurrentSnapshot()?.seq });
    return true;
  } catch (error) {
    if (!(error instanceof IsochronError)) throw error;
    log.warn('refuse_snapshot_pull', { from: name, code: error.code, reason: error.message });
    return false;
  }
};
