/**
 * A queue of bytes that is cheap to commit. Its newest bytes (the tail) are part of the actor's record. Older ones are in
 * pages beside the record, which reuse a fixed ring of slots, so dropping bytes needs no write.
 */
import { crcOf } from '../../../../storage/entries.ts';

/** The page size. It is a multiple of the request table's row size, so that no row spans two pages. */
const pageBytes = 8_184;
/**
 * The tail moves to a page at this size. A higher limit would enlarge every commit, and a lower limit would rewrite
 * pages more often.
 */
const tailBytesMax = 512;
const noBytes = new Uint8Array();

/**
 * The part of a queue that is in the record. It is a type alias, because an interface is not assignable to
 * `StoreValue`.
 */
export type StoredQueue = {
  /** The number of the first page. Pages are numbered from 0. */
  readonly page: number;
  /** The number of bytes at the start of the first page that have been dequeued. */
  readonly dropped: number;
  /** The number of bytes in all pages together. */
  readonly paged: number;
  /** The CRC-32 of each page. */
  readonly crcs: readonly number[];
  readonly tail: Uint8Array;
};

/**
 * The storage slots that a queue's pages use in rotation. There must be enough slots for a full queue that starts in
 * the middle of a page.
 */
export type PageSlotRing = readonly number[];

export type PageReader = (slot: number) => Uint8Array | undefined;

const slotOfPage = (ring: PageSlotRing, page: number): number => ring[page % ring.length] ?? 0;

/** Returns the slots that hold the queue's pages, oldest first. */
export const currentSlots = (ring: PageSlotRing, { page, crcs }: StoredQueue): readonly number[] =>
  crcs.map((_, index) => slotOfPage(ring, page + index));

/** Returns every slot that the queue may have written. */
export const everWrittenSlots = (ring: PageSlotRing, { page, crcs }: StoredQueue): readonly number[] =>
  ring.slice(0, page + crcs.length);

/** Returns the number of bytes in the queue. */
export const storedLength = ({ dropped, paged, tail }: StoredQueue): number => paged + tail.length - dropped;

export class PagedQueue {
  readonly #ring: PageSlotRing;
  /** Holds the pages, then the tail, then spare capacity. Bytes that have been appended never change. */
  #buffer: Uint8Array = noBytes;
  /** The offset of the oldest byte in `#buffer`. The next two fields are offsets into it too. */
  #start = 0;
  #tailStartOffset = 0;
  #end = 0;
  #firstPage = 0;
  #checksums: number[] = [];

  constructor(ring: PageSlotRing) {
    this.#ring = ring;
  }

  /** Fills an empty queue. Returns false if a page is missing or damaged, in which case the queue starts after it. */
  load(stored: StoredQueue, readPage: PageReader): boolean {
    const pages = currentSlots(this.#ring, stored).map(
      // Cut the last page to its recorded length, because a backup may have read it after more bytes were appended.
      (slot, index) => readPage(slot)?.subarray(0, stored.paged - index * pageBytes) ?? noBytes,
    );
    const lostCount = pages.findLastIndex((page, index) => crcOf(page) !== stored.crcs[index]) + 1;
    for (const page of pages.slice(lostCount)) this.append(page);
    this.#tailStartOffset = this.#end;
    this.append(stored.tail);
    this.#start = lostCount === 0 ? stored.dropped : 0;
    this.#firstPage = stored.page + lostCount;
    this.#checksums = stored.crcs.slice(lostCount);
    return lostCount === 0;
  }

  get length(): number {
    return this.#end - this.#start;
  }

  get bytes(): Uint8Array {
    return this.#buffer.subarray(this.#start, this.#end);
  }

  get hasLongTail(): boolean {
    return this.#end - this.#tailStartOffset > tailBytesMax;
  }

  append(bytes: Uint8Array): void {
    const end = this.#end + bytes.length;
    if (end > this.#buffer.length) {
      const grownBuffer = new Uint8Array(end + Math.min(end, pageBytes));
      grownBuffer.set(this.#buffer);
      this.#buffer = grownBuffer;
    }
    this.#buffer.set(bytes, this.#end);
    this.#end = end;
  }

  /** Drops the oldest bytes beyond this length. */
  truncate(length: number): void {
    this.#start = Math.max(this.#start, this.#end - length);
    while (this.#start >= pageBytes) {
      this.#buffer = this.#buffer.subarray(pageBytes);
      this.#start -= pageBytes;
      this.#end -= pageBytes;
      this.#tailStartOffset = Math.max(0, this.#tailStartOffset - pageBytes);
      this.#firstPage++;
      this.#checksums.shift();
    }
  }

  /** Moves the tail to pages and adds them to `pages`, which must be committed atomically with the next `serialize`. */
  flushTail(pages: Map<number, Uint8Array | undefined>): void {
    for (let index = Math.floor(this.#tailStartOffset / pageBytes); index * pageBytes < this.#end; index++) {
      const page = this.#buffer.subarray(index * pageBytes, Math.min(this.#end, (index + 1) * pageBytes));
      pages.set(slotOfPage(this.#ring, this.#firstPage + index), page);
      this.#checksums[index] = crcOf(page);
    }
    this.#tailStartOffset = this.#end;
  }

  serialize(): StoredQueue {
    return {
      page: this.#firstPage,
      dropped: this.#start,
      paged: this.#tailStartOffset,
      crcs: [...this.#checksums],
      tail: this.#buffer.subarray(this.#tailStartOffset, this.#end),
    };
  }
}
