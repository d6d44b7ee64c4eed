/**
 * Frees the space that incomplete uploads occupy on a full server. Garbage collection cannot do that, because it waits
 * until no replica has anything to send.
 *
 * Deleting too much only costs a retry, because an upload confirms all its pieces before it counts as stored.
 */
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { abandonedAfterMs } from '../../server/partialTransfers.ts';
import type { ReplicaContext } from '../context.ts';
import { blobsOf, fetchServerHistory, listBlobAndPieceHashes, type ServerHistory } from './serverHistory.ts';

/** Records that a file's upload relies on a piece, which an earlier process may have stored. */
export const claimPiece = ({ backgroundUploads, sending }: ReplicaContext, fileHash: string, piece: string): void => {
  const { claimedPieces, uploads } = sending;
  for (const hash of claimedPieces.keys())
    if (!uploads.has(hash) && !backgroundUploads.uploads.has(hash)) claimedPieces.delete(hash);
  claimedPieces.set(fileHash, (claimedPieces.get(fileHash) ?? new Set<string>()).add(piece));
};

const listClaimedPieces = ({ backgroundUploads, sending }: ReplicaContext): readonly string[] =>
  [...sending.claimedPieces].flatMap(([hash, pieces]) =>
    sending.uploads.has(hash) || backgroundUploads.uploads.has(hash) ? [...pieces] : [],
  );

/** Returns the stored blobs that belong to no complete version. Piece lists stay, because peer transfers use them. */
const listIncompleteBlobs = async (context: ReplicaContext, history: ServerHistory): Promise<Set<string>> => {
  const storedHashes = new Set(await context.coordinator.listBlobs());
  const incompleteHashes = new Set(storedHashes);
  const queuedBlobs = context.replica.records.queue.listAll().flatMap(({ change }) => blobsOf(change));
  for (const blob of [...history.allBlobs(), ...queuedBlobs]) {
    const hashes = [...(await listBlobAndPieceHashes(context, [blob]))];
    const isComplete = hashes.every((hash) => storedHashes.has(hash));
    for (const hash of isComplete ? hashes : [blob.hash]) incompleteHashes.delete(hash);
  }
  return incompleteHashes;
};

/** Rolls back this replica's incomplete uploads, except for the pieces that other content uses. */
export const rollBackUploads = async (
  world: ActorWorld,
  context: ReplicaContext,
  signal: AbortSignal,
): Promise<void> => {
  const { coordinator, sending } = context;
  const { claimedPieces, unfinishedPieces, uploads } = sending;
  const ownPieces = [...unfinishedPieces];
  const otherPieces = listClaimedPieces(context).filter((piece) => !unfinishedPieces.has(piece));
  // Reset the peer-to-peer transfer, so that the next attempt can offer the file to peers that have come online.
  sending.peerTransfer = undefined;
  for (const state of [claimedPieces, unfinishedPieces, uploads]) state.clear();
  await coordinator.abandonUploads();
  for (const [piece, revision] of ownPieces) await coordinator.removeBlob(piece, revision);
  const revisions = await fetchRevisions(context, otherPieces);
  if (revisions.size > 0) {
    const incompleteHashes = await listIncompleteBlobs(context, await fetchServerHistory(world, context, signal));
    for (const [piece, revision] of revisions)
      if (incompleteHashes.has(piece)) await coordinator.removeBlob(piece, revision);
  }
  // The parts of pieces that have a delta base are freed only by this sweep.
  await coordinator.removeOrphanedUploads([]);
};

const fetchRevisions = async (
  { coordinator }: ReplicaContext,
  hashes: Iterable<string>,
  writtenBeforeMs?: number,
): Promise<ReadonlyMap<string, number>> => {
  const revisions = new Map<string, number>();
  for (const hash of hashes) {
    const revision = await coordinator.blobRevision(hash, writtenBeforeMs);
    if (revision !== undefined) revisions.set(hash, revision);
  }
  return revisions;
};

/**
 * Deletes what replicas left behind when they stopped during an upload, and returns whether there was anything.
 * @param serverNowMs the time on the server's clock before `history` was read
 */
export const removeAbandonedUploads = async (
  context: ReplicaContext,
  history: ServerHistory,
  { isPeerUploading, serverNowMs }: { readonly isPeerUploading: boolean; readonly serverNowMs: number },
): Promise<boolean> => {
  const { coordinator } = context;
  const writtenBeforeMs = serverNowMs - abandonedAfterMs;
  // The first pieces of a running upload can be of any age.
  const incompleteHashes = isPeerUploading ? new Set<string>() : await listIncompleteBlobs(context, history);
  for (const piece of listClaimedPieces(context)) incompleteHashes.delete(piece);
  const revisions = await fetchRevisions(context, incompleteHashes, writtenBeforeMs);
  for (const [hash, revision] of revisions) await coordinator.removeBlob(hash, revision);
  const orphanedUploads = await coordinator.listOrphanedUploads(writtenBeforeMs);
  await coordinator.removeOrphanedUploads(orphanedUploads);
  return revisions.size + orphanedUploads.length > 0;
};
