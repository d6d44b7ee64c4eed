/**
 * Encodes a list of revoked admission tokens, so that validators can compare its hash. Each entry is a 16-byte token ID
 * (`matId`) and the token's epoch as a u32, as in a gossip message. Entries are sorted by ID.
 */
import { compareBytes, fromHex, u32Bytes } from '../bytes.ts';

export type RevocationEntry = readonly [matId: string, epoch: number];

const idBytes = 16;
export const entryBytes = 20;

export const sortById = (entries: readonly RevocationEntry[]): readonly RevocationEntry[] =>
  entries.toSorted(([a], [b]) => (a < b ? -1 : 1));

/** Returns the offset of the first entry whose ID is not below `id`. */
const findOffset = (list: Uint8Array, id: Uint8Array): number => {
  let low = 0;
  let high = list.length / entryBytes;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareBytes(list.subarray(middle * entryBytes, middle * entryBytes + idBytes), id) < 0) low = middle + 1;
    else high = middle;
  }
  return low * entryBytes;
};

/** Returns an encoded list with entries added or replaced. The other entries are copied, but not sorted or encoded. */
export const withEntries = (list: Uint8Array, entries: readonly RevocationEntry[]): Uint8Array => {
  const merged = new Uint8Array(list.length + entries.length * entryBytes);
  let readOffset = 0;
  let length = 0;
  const append = (bytes: Uint8Array): void => {
    merged.set(bytes, length);
    length += bytes.length;
  };
  for (const [matId, epoch] of sortById(entries)) {
    const id = fromHex(matId);
    const offset = findOffset(list, id);
    append(list.subarray(readOffset, offset));
    append(id);
    append(u32Bytes(epoch));
    const isReplaced = offset < list.length && compareBytes(list.subarray(offset, offset + idBytes), id) === 0;
    readOffset = isReplaced ? offset + entryBytes : offset;
  }
  append(list.subarray(readOffset));
  return merged.subarray(0, length);
};
