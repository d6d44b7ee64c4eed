/**
 * Content addressing. Files are split into 4 MB *pieces*, which are transferred in 128 kB *parts*. A file that fits in
 * one piece is addressed by its SHA-256 hash, and a larger file by the hash of its list of piece hashes. Addresses
 * therefore have a fixed length, identical content is sent once, and a transfer can resume after the last complete
 * piece.
 */

import { fromHex, toHex } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';

/** Piece size (4 MB): large enough for efficient disk I/O, and small enough to resend. */
export const pieceBytes = 4_194_304;
/** Pieces are transferred in parts of this size, and only the parts that the receiver lacks are sent. */
export const partBytes = 131_072;
/** Maximum size of a piece, including encryption overhead. */
export const blobBytesMax = pieceBytes + partBytes;
/** Content up to this size is inlined in its change. */
export const inlineBytesMax = 4_096;
/** Maximum content size of one batch, which a slow link can transfer in a few seconds. */
const batchBytesMax = 524_288;
const digestBytes = 32;

/** Piece buffers are reused, because allocating a buffer takes longer than hashing its contents. */
const bufferPool: Uint8Array[] = [];
const bufferPoolMax = 16;

export const acquirePieceBuffer = (): Uint8Array => bufferPool.pop() ?? new Uint8Array(pieceBytes);

/** Returns a piece buffer to the pool. The caller must not use it afterwards. */
export const releasePieceBuffer = ({ buffer }: Uint8Array): void => {
  if (buffer instanceof ArrayBuffer && buffer.byteLength === pieceBytes && bufferPool.length < bufferPoolMax)
    bufferPool.push(new Uint8Array(buffer));
};

export const hashOf = (bytes: Uint8Array): string => toHex(sha256(bytes));

/** Encodes the piece list of a large file, which is itself stored as a blob. */
export const encodePieceList = (hashes: readonly string[]): Uint8Array => {
  const list = new Uint8Array(hashes.length * digestBytes);
  for (const [i, hash] of hashes.entries()) list.set(fromHex(hash), i * digestBytes);
  return list;
};

export const decodePieceList = (list: Uint8Array): readonly string[] =>
  Array.from({ length: Math.floor(list.length / digestBytes) }, (_, i) =>
    toHex(list.subarray(i * digestBytes, (i + 1) * digestBytes)),
  );

/** Computes the content hash from the piece hashes. */
export const contentHash = (hashes: readonly string[]): string => {
  const [firstHash = ''] = hashes;
  return hashes.length === 1 ? firstHash : hashOf(encodePieceList(hashes));
};

/** Whether a file is too large to batch. It is transferred on its own, interleaved with other work. */
export const isLarge = ({ size }: { readonly size: number }): boolean => size > batchBytesMax;

/** Returns the leading items whose contents fit in one batch. The first item is always included. */
export const takeBatch = <T>(items: readonly T[], getFile: (item: T) => { readonly size: number }): readonly T[] => {
  let bytes = 0;
  const end = items.findIndex((item, index) => {
    const { size } = getFile(item);
    bytes += size > inlineBytesMax ? size : 0;
    return index > 0 && bytes > batchBytesMax;
  });
  return end === -1 ? items : items.slice(0, end);
};
