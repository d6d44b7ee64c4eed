/**
 * Lets a read-only replica supply content that the server is missing. It cannot upload, so it indexes the content that
 * other replicas report as missing, and they fetch the pieces from it (peerTransfer.ts).
 */
import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import { encodePieceList, pieceBytes } from '../../messages/content.ts';
import type { FolderContext } from '../context.ts';
import { computePieceHashes, createPieceReader } from './peerTransfer.ts';
import { blobsMissingOnPeers, fetchPieceList } from './sending.ts';

/** Indexes the missing content for at most `timeSliceMs`. Returns true if another round is needed immediately. */
export const serveMissingBlobs = async (
  world: ActorWorld,
  context: FolderContext,
  timeSliceMs: number,
  signal: AbortSignal,
): Promise<boolean> => {
  const deadlineMs = world.clock.elapsed() + timeSliceMs;
  const { history, records } = context.replica;
  const { servedBlobs } = context.sending;
  const missingBlobs = blobsMissingOnPeers(context);
  for (const hash of servedBlobs.keys()) if (!missingBlobs.has(hash)) servedBlobs.delete(hash);
  for (const [hash, size] of missingBlobs) {
    const path = records.findByContent(hash, size)?.path ?? history.findByContent(hash)?.file.path;
    if (path === undefined || servedBlobs.has(hash)) continue;
    const file = { hash, path, size };
    const pieces =
      (await fetchPieceList(context, file)) ??
      (await computePieceHashes(world, context, file, createPieceReader(context, hash, size), deadlineMs, signal));
    if (pieces === undefined) return true;
    if (pieces.length === 0) continue;
    const offsets = new Map(pieces.map((piece, index) => [piece, index * pieceBytes]));
    servedBlobs.set(hash, { size, offsets, pieceList: size > pieceBytes ? encodePieceList(pieces) : undefined });
  }
  return false;
};
