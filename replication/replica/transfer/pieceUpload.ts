/** Uploads one piece of a file, and makes space for the file if the server is full. */

import type { ActorWorld } from '../../../runtime/core/definition/define.ts';
import type { FileMetadata } from '../../messages/change.ts';
import { partBytes, pieceBytes } from '../../messages/content.ts';
import type { BlobTransfer } from '../../server/partialTransfers.ts';
import type { FolderContext } from '../context.ts';
import { tryRead } from '../disk.ts';
import { type CountNeededBytes, withServerSpace } from './eviction.ts';
import { computePieceHashes, createPieceReader } from './peerTransfer.ts';
import { runTransfer } from './progress.ts';

/**
 * Returns a function that uploads a piece of this file.
 * @param oldPieces the pieces of the file's previous content, whose identical parts are reused
 */
export const createPieceUploader = (
  world: ActorWorld,
  context: FolderContext,
  file: Pick<FileMetadata, 'hash' | 'path' | 'size'>,
  oldPieces: readonly string[],
  signal: AbortSignal,
): ((index: number, pieceHash: string, piece: Uint8Array) => Promise<void>) => {
  const { coordinator, sending } = context;
  const { hash, size } = file;
  const storedBytes = new Map<string, number>();
  const countNewBytes = async (index: number, pieceHash: string): Promise<number> => {
    const offset = index * pieceBytes;
    const deltaBase = oldPieces[index];
    const piece = deltaBase === undefined ? undefined : tryRead(() => createPieceReader(context, hash, size)(offset));
    if (deltaBase === undefined || piece === undefined) return Math.min(pieceBytes, size - offset);
    return coordinator.countNewBytes(pieceHash, piece, deltaBase);
  };
  // This keeps a file that can never fit from evicting the whole history.
  const countNeededBytes: CountNeededBytes = async (storedHashes, bytesMax) => {
    const read = createPieceReader(context, hash, size);
    const pieces =
      size <= pieceBytes
        ? [hash]
        : await computePieceHashes(world, context, file, read, Number.POSITIVE_INFINITY, signal);
    const countedHashes = new Set(storedHashes);
    // The server may have had space for all but one byte of the part that it refused.
    let neededBytes = -partBytes;
    for (const [index, pieceHash] of (pieces ?? []).entries()) {
      if (neededBytes > bytesMax) break;
      if (countedHashes.has(pieceHash)) continue;
      countedHashes.add(pieceHash);
      neededBytes += Math.max(0, (await countNewBytes(index, pieceHash)) - (storedBytes.get(pieceHash) ?? 0));
    }
    return neededBytes;
  };
  return async (index, pieceHash, piece) => {
    const deltaBase = oldPieces[index];
    const store = (transfer: BlobTransfer): Promise<void> => {
      const onProgress = (bytes: number): void => {
        storedBytes.set(pieceHash, bytes);
        transfer.onProgress?.(bytes);
      };
      const write = () => coordinator.storeBlob(pieceHash, piece, deltaBase, { ...transfer, onProgress });
      return withServerSpace(world, context, signal, write, countNeededBytes);
    };
    const position = { direction: 'sending', file, offset: index * pieceBytes } as const;
    await runTransfer(world, context, position, store, () => piece.length === pieceBytes && deltaBase === undefined);
    const revision = size > pieceBytes ? await coordinator.blobRevision(pieceHash) : undefined;
    if (revision !== undefined) sending.unfinishedPieces.set(pieceHash, revision);
  };
};
