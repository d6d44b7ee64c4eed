/**
 * Streams a large new file to peers while it is still being hashed. Peers request pieces by index and stage them
 * separately until the file is offered with its hashes (peerTransfer.ts). Pieces that changed in the meantime are
 * fetched again.
 *
 * Trade-off: bandwidth is wasted if the file is deleted during the transfer.
 */
import { utf8 } from '../../../protocol/bytes.ts';
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import type { FileMetadata } from '../../messages/change.ts';
import { hashOf, pieceBytes } from '../../messages/content.ts';
import type { ReplicaContext } from '../context.ts';
import { isReadOnlyReplica } from '../status.ts';
import { announceOffer, availablePeers } from './peerTransfer.ts';

/** The stream is considered abandoned if no peer sends a request for this long. */
const idleTimeoutMs = 5_000;

type StreamedFile = Pick<FileMetadata, 'path' | 'size'>;

/** Returns placeholder names for the pieces, used until their hashes are known. */
export const placeholderNames = ({ path, size }: StreamedFile): readonly string[] =>
  Array.from({ length: Math.ceil(size / pieceBytes) }, (_, index) => hashOf(utf8(`${index} ${path}`)));

/** Returns the staging name for the file that a peer is streaming. */
export const streamingTempName = (region: string): string => `early-${region}`;

/** Offers a file for streaming. Returns whether peers can now fetch it. */
export const offerStreaming = async (
  world: ActorWorld,
  context: ReplicaContext,
  file: StreamedFile,
): Promise<boolean> => {
  const { clock, log } = world;
  const { coordinator, replica, sending } = context;
  const { streamingTransfer, peerTransfer } = sending;
  const isSendingToPeers = peerTransfer !== undefined && peerTransfer.state !== 'refused';
  const isBusy =
    isSendingToPeers ||
    (streamingTransfer !== undefined && clock.elapsed() < streamingTransfer.lastActiveMs + idleTimeoutMs);
  if (
    isBusy ||
    isReadOnlyReplica(context) ||
    coordinator.serveToPeers === undefined ||
    availablePeers(world, context).length === 0
  )
    return false;
  // Do not stream if a known file has the same size. This file is then probably a move or a copy, which peers already
  // have.
  if (replica.records.hasFileOfSize(file.size)) return false;
  const offsets = new Map(placeholderNames(file).map((name, index) => [name, index * pieceBytes]));
  sending.streamingTransfer = { file, offsets, lastActiveMs: clock.elapsed() };
  try {
    await announceOffer(world, context, [file.path, file.size]);
    return true;
  } catch (error) {
    log.info('not_offered_early', { path: file.path, error: String(error) });
    return false;
  }
};
