/** Segments: ranges of consecutive blocks in the form in which they are downloaded, applied and stored. */
import { concatBytes } from '../../../protocol/bytes.ts';
import { blockHeaderBytes, HeaderBatch } from '../../../protocol/ledger/block.ts';

/**
 * Maximum size of a part. It is below the 1 MiB limit of a store entry, and large enough for any block and its header.
 */
const partBytesMax = 786_432;

/** Consecutive blocks, as their concatenated headers and their concatenated payloads. */
export interface BlockSegment {
  readonly headers: Uint8Array;
  readonly payloads: Uint8Array;
}

export const segmentBytes = ({ headers, payloads }: BlockSegment): number => headers.length + payloads.length;

/** Splits a segment into parts that fit in one entry, for a store without a bulk file. */
export const splitSegment = (segment: BlockSegment): readonly BlockSegment[] => {
  if (segmentBytes(segment) <= partBytesMax) return [segment];
  const batch = new HeaderBatch(segment.headers);
  const parts: BlockSegment[] = [];
  let index = 0;
  let payloadOffset = 0;
  while (index < batch.count) {
    const firstIndex = index;
    const firstOffset = payloadOffset;
    let partBytes = 0;
    do {
      partBytes += blockHeaderBytes + batch.payloadBytes(index);
      payloadOffset += batch.payloadBytes(index);
      index++;
    } while (index < batch.count && partBytes + blockHeaderBytes + batch.payloadBytes(index) <= partBytesMax);
    const headers = segment.headers.subarray(firstIndex * blockHeaderBytes, index * blockHeaderBytes);
    parts.push({ headers, payloads: segment.payloads.subarray(firstOffset, payloadOffset) });
  }
  return parts;
};

export const joinSegments = (a: BlockSegment, b: BlockSegment): BlockSegment => ({
  headers: concatBytes(a.headers, b.headers),
  payloads: concatBytes(a.payloads, b.payloads),
});

/**
 * Returns the part of a segment above `height`. Lower blocks may have been announced and applied during the download.
 */
export const blocksAbove = (segment: BlockSegment, height: number): BlockSegment => {
  const batch = new HeaderBatch(segment.headers);
  if (batch.count === 0 || batch.height(0) > height) return segment;
  const count = Math.min(batch.count, height + 1 - batch.height(0));
  let bytes = 0;
  for (let i = 0; i < count; i++) bytes += batch.payloadBytes(i);
  return { headers: segment.headers.subarray(count * blockHeaderBytes), payloads: segment.payloads.subarray(bytes) };
};
