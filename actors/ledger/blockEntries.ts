/**
 * Writes and reads the ledger's blocks as entries of a key-value store. Consecutive blocks (a segment) share an entry,
 * because each entry costs a page of the file. Large ranges are written to the bulk file next to the store, and their
 * entries point into it.
 *
 * The entry `<prefix>.blocks.<first height>` holds a segment or a `BulkLocation`, and `<prefix>.bulk` holds the used
 * length of the bulk file.
 */
import { blockHeaderBytes } from '../../protocol/ledger/block.ts';
import { crcOf } from '../../storage/entries.ts';
import type { Store, StoreValue } from '../../storage/store.ts';
import type { BlockRange } from './chain.ts';
import { ByteCache } from './sync/byteCache.ts';
import { type BlockSegment, joinSegments, segmentBytes, splitSegment } from './sync/segment.ts';

/** Small blocks are appended to the last entry until it reaches this size. Each append rewrites that entry. */
const mergedEntryBytesMax = 8_192;
/** Maximum size of the blocks in one store entry. A larger range of blocks is written to the bulk file. */
const inlineBytesMax = 32_768;
const cachedBytesMax = 8_388_608;
const heightDigits = 16;

/** The location of a large range in the bulk file. */
type BulkLocation = {
  /** The byte offset in the file. */
  readonly at: number;
  readonly headerBytes: number;
  readonly payloadBytes: number;
  readonly crc: number;
};

interface BlockEntry {
  /** Height of the entry's first block. */
  readonly start: number;
  readonly segment: BlockSegment;
}

/** Entries that are ready to be stored. Large ranges are already in the bulk file, but nothing refers to them yet. */
interface PreparedEntries {
  readonly entries: readonly BlockEntry[];
  readonly bulkEnd: number;
  /** The values to store, in the same transaction as the state changes from these blocks. */
  readonly values: Readonly<Record<string, StoreValue>>;
}

const isSegment = (value: StoreValue | undefined): value is StoreValue & BlockSegment =>
  typeof value === 'object' && value !== null && 'headers' in value && 'payloads' in value;
const isBulkLocation = (value: StoreValue | undefined): value is BulkLocation =>
  typeof value === 'object' && value !== null && 'at' in value && 'crc' in value;

/** Returns the height after the last block of an entry. */
const endHeightExclusive = (start: number, headers: Uint8Array): number => start + headers.length / blockHeaderBytes;

export class BlockEntries {
  readonly #store: Store;
  readonly #prefix: string;
  /** The first height of each entry, in ascending order. */
  readonly #startHeights: number[];
  readonly #cache = new ByteCache<number, BlockSegment>(cachedBytesMax, segmentBytes);
  /** The offset in the bulk file for the next large range. */
  #bulkEnd: number;
  /** Whether all entries have been read since startup, and none has been found missing or corrupt. */
  isIntegrityChecked: boolean;

  /** @param lowestHeight the lowest valid height. Entries below it are left over from a crash. */
  constructor(store: Store, prefix: string, lowestHeight: number) {
    this.#store = store;
    this.#prefix = prefix;
    const storedStartHeights = store.keys(`${prefix}.blocks.`).map((key) => Number(key.slice(-heightDigits)));
    this.#startHeights = storedStartHeights.filter((start) => start >= lowestHeight);
    for (const start of storedStartHeights) if (start < lowestHeight) store.delete(this.#entryKey(start));
    this.#bulkEnd = Number(store.get(`${prefix}.bulk`) ?? 0);
    this.isIntegrityChecked = storedStartHeights.length === 0;
  }

  /** Height of the lowest stored block. */
  get first(): number | undefined {
    return this.#startHeights[0];
  }

  // ── Writing ───────────────────────────────────────────────────────────────

  /** Prepares blocks starting at a height. They are merged into the last entry if it is adjacent and has space. */
  prepare(from: number, segments: readonly BlockSegment[]): PreparedEntries {
    // Without a bulk file, large ranges are split across several entries.
    const parts = this.#store.bulk === undefined ? segments.flatMap(splitSegment) : segments;
    const entries: BlockEntry[] = [];
    let start = from;
    for (const segment of parts) {
      const mergeTarget = entries.length === 0 ? this.#findMergeableEntry(start, segmentBytes(segment)) : undefined;
      entries.push(
        mergeTarget === undefined
          ? { start, segment }
          : { ...mergeTarget, segment: joinSegments(mergeTarget.segment, segment) },
      );
      start = endHeightExclusive(start, segment.headers);
    }
    return { entries, ...this.#encode(entries) };
  }

  /** Returns the last entry if it ends just before `from` and has space for `bytes` more. */
  #findMergeableEntry(from: number, bytes: number): BlockEntry | undefined {
    const start = this.#startHeights.at(-1);
    if (start === undefined || bytes > mergedEntryBytesMax) return undefined;
    const segment = this.#cache.get(start) ?? this.#read(start);
    if (segment === undefined || endHeightExclusive(start, segment.headers) !== from) return undefined;
    return segmentBytes(segment) + bytes <= mergedEntryBytesMax ? { start, segment } : undefined;
  }

  /**
   * Builds the stored value of each entry. A large entry is written to the bulk file, and only its location is stored.
   */
  #encode(entries: readonly BlockEntry[]): Pick<PreparedEntries, 'bulkEnd' | 'values'> {
    const { bulk } = this.#store;
    const values: Record<string, StoreValue> = {};
    const parts: Uint8Array[] = [];
    let end = this.#bulkEnd;
    for (const { start, segment } of entries) {
      const { headers, payloads } = segment;
      const isLarge = bulk !== undefined && segmentBytes(segment) > inlineBytesMax;
      const location = { at: end, headerBytes: headers.length, payloadBytes: payloads.length };
      values[this.#entryKey(start)] = isLarge ? { ...location, crc: crcOf(headers, payloads) } : { headers, payloads };
      if (!isLarge) continue;
      parts.push(headers, payloads);
      end += segmentBytes(segment);
    }
    if (parts.length === 0) return { values, bulkEnd: end };
    bulk?.write(this.#bulkEnd, parts);
    return { values: { ...values, [`${this.#prefix}.bulk`]: end }, bulkEnd: end };
  }

  /** Updates the in-memory index. Call it after the prepared values have been stored. */
  commit({ entries, bulkEnd }: PreparedEntries): void {
    this.#bulkEnd = bulkEnd;
    for (const { start, segment } of entries) {
      const index = floorIndex(this.#startHeights, start);
      if (this.#startHeights[index] !== start) this.#startHeights.splice(index + 1, 0, start);
      // Cache a small entry, because the next block will be appended to it.
      if (segmentBytes(segment) <= mergedEntryBytesMax) this.#cache.set(start, segment);
      else this.#cache.delete(start);
    }
  }

  /** Drops the entries up to this height from the index. Their bytes are deleted at the next startup. */
  pruneUpTo(height: number): void {
    this.#startHeights.splice(0, floorIndex(this.#startHeights, height) + 1);
  }

  clear(): void {
    for (const start of this.#startHeights.splice(0)) this.#store.delete(this.#entryKey(start));
    this.#cache.clear();
    this.#bulkEnd = 0;
  }

  // ── Reading ───────────────────────────────────────────────────────────────

  /** Returns the blocks of the highest entry, or undefined if it is missing or corrupt. */
  readLast(): BlockSegment | undefined {
    return this.#read(this.#startHeights.at(-1) ?? 0);
  }

  /** Returns the entry that contains a block, or undefined if it is missing or corrupt. */
  find(height: number): BlockEntry | undefined {
    const start = this.#findEntryStart(height);
    const segment = this.#cache.get(start) ?? this.#read(start);
    if (segment === undefined || height >= endHeightExclusive(start, segment.headers)) {
      this.isIntegrityChecked = false;
      return undefined;
    }
    this.#cache.set(start, segment);
    return { start, segment };
  }

  /**
   * Returns the headers of the entry that contains a block. Until the store has been checked for corruption, it also
   * reads the payloads, because the checksum covers both.
   */
  findHeaders(height: number): { readonly start: number; readonly headers: Uint8Array } | undefined {
    const start = this.#findEntryStart(height);
    const storedValue =
      this.isIntegrityChecked && !this.#cache.has(start) ? this.#store.get(this.#entryKey(start)) : undefined;
    const headers = isBulkLocation(storedValue)
      ? this.#store.bulk?.read(storedValue.at, storedValue.headerBytes)
      : undefined;
    if (headers !== undefined && height < endHeightExclusive(start, headers)) return { start, headers };
    const entry = this.find(height);
    return entry && { start, headers: entry.segment.headers };
  }

  /**
   * Scans the entries of a range from the highest down, and yields each range of missing or corrupt blocks. It yields
   * undefined for each intact entry, so that the caller can pause between entries.
   */
  *findLost({ from: lowestHeight, to }: BlockRange): Generator<BlockRange | undefined> {
    let end = to;
    for (const start of this.#startHeights.toReversed()) {
      const from = endHeightExclusive(start, this.#read(start)?.headers ?? new Uint8Array());
      yield from <= end ? { from, to: end } : undefined;
      end = start - 1;
    }
    if (lowestHeight <= end) yield { from: lowestHeight, to: end };
  }

  /** Reads the entry that starts at a height, bypassing the cache. Returns undefined if it is missing or corrupt. */
  #read(start: number): BlockSegment | undefined {
    const storedValue = this.#store.get(this.#entryKey(start));
    if (isSegment(storedValue)) return storedValue;
    if (!isBulkLocation(storedValue)) return undefined;
    const bytes =
      this.#store.bulk?.read(storedValue.at, storedValue.headerBytes + storedValue.payloadBytes) ?? new Uint8Array();
    const segment = {
      headers: bytes.subarray(0, storedValue.headerBytes),
      payloads: bytes.subarray(storedValue.headerBytes),
    };
    return crcOf(segment.headers, segment.payloads) === storedValue.crc ? segment : undefined;
  }

  #findEntryStart(height: number): number {
    return this.#startHeights[floorIndex(this.#startHeights, height)] ?? 0;
  }

  #entryKey(start: number): string {
    return `${this.#prefix}.blocks.${String(start).padStart(heightDigits, '0')}`;
  }
}

/** Returns the index of the last number in a sorted array that is at most `value`, or −1 if there is none. */
const floorIndex = (numbers: readonly number[], value: number): number => {
  let low = 0;
  let high = numbers.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((numbers[middle] ?? 0) <= value) low = middle + 1;
    else high = middle;
  }
  return low - 1;
};
