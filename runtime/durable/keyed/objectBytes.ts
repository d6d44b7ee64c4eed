/**
 * Estimates the heap that a record's objects take once they are decoded, by counting the items of its CBOR (RFC 8949).
 * The stored size alone says little, because an empty array takes one byte in CBOR and dozens in the heap.
 */
import { checksumBytes } from '../../../storage/entries.ts';

const itemBytes = 16;
const containerBytes = 48;
const majorTypes = { bytes: 2, text: 3, array: 4, map: 5 };
/** The lowest value of a header's argument that announces further bytes, and the highest. */
const longArgument = { min: 24, max: 27 };

/** @param hasEntries whether byte strings are the entries of a record, which hold CBOR after their checksum */
export const estimateObjectBytes = (data: Uint8Array, hasEntries = true): number => {
  let bytes = 0;
  for (let offset = 0; offset < data.length; ) {
    const header = data[offset++] ?? 0;
    const majorType = header >> 5;
    let argument = header & 0x1f;
    if (argument >= longArgument.min && argument <= longArgument.max) {
      const end = offset + 2 ** (argument - longArgument.min);
      for (argument = 0; offset < end; offset++) argument = 256 * argument + (data[offset] ?? 0);
    }
    bytes += majorType === majorTypes.array || majorType === majorTypes.map ? itemBytes + containerBytes : itemBytes;
    if (majorType === majorTypes.bytes && hasEntries)
      bytes += estimateObjectBytes(data.subarray(offset + checksumBytes, offset + argument), false);
    if (majorType === majorTypes.bytes || majorType === majorTypes.text) offset += argument;
  }
  return bytes;
};
