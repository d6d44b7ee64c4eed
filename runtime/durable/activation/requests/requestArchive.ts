/**
 * Keeps the requests that leave the request table until they have reached their minimum age. Before the table evicts a
 * row that has not been archived, all its rows are copied to a *segment*. A segment is written once, as a page beside
 * the record, and is deleted as a whole, so the cost of a commit does not depend on the number of remembered requests.
 * Where there are no pages, as for a singleton, a few segments stay in the record instead.
 */
import { decodeEntry, encodeValidEntry } from '../../../../storage/entries.ts';
import type { EvidenceClock } from '../retryWindow.ts';
import { requestLimits } from './limits.ts';
import { rowBytes } from './requestRow.ts';
import { RequestTable } from './requestTable.ts';

/**
 * The key suffix of the archive's entry. It ends like that of crash marks, because release 0.11 preserves such an entry
 * without concluding that the actor exists.
 */
export const archiveSuffix = '.ids.tried';

/** This page exists while there are segments, so that they can be found without the record. */
export const markerSlot = 9;
/** Segments use these slots in rotation. Spare ones are for admitted requests whose failure is recorded late. */
export const segmentSlots: readonly number[] = Array.from({ length: 208 }, (_, index) => markerSlot + 1 + index);
const slotOfSegment = (number: number): number => segmentSlots[number % segmentSlots.length] ?? 0;

/** Every commit rewrites the segments that are in the record. */
const inlineSegmentsMax = 10;
/** Deletions enlarge a commit too, and its record may be full. */
const deletionsPerCommitMax = 16;
/** After this time by the wall clock, a segment expires even if no process has run long enough to prove its age. */
const ageMaxMs = 86_400_000;

/** The archive's entry in the record. It is a type alias, because an interface is not assignable to `StoreValue`. */
export type StoredArchive = {
  /** The number of the oldest segment. Segments are numbered from 0. */
  first: number;
  count: number;
  /** When the newest segment was written, in Unix milliseconds. */
  atMs: number;
  /** The newest row that may be evicted. A count would be wrong after release 0.11 has added rows. */
  lastRow: Uint8Array;
  /** When the first request was refused, unless one has been admitted since. */
  fullSinceMs: number | null;
  /** The segments that are not in pages, by slot. */
  inline: Record<string, Uint8Array>;
};

export const slotsOfArchive = ({ first, count, inline }: StoredArchive): readonly number[] => {
  const slots = Array.from({ length: count }, (_, index) => slotOfSegment(first + index));
  const pagedSlots = slots.filter((slot) => !(slot in inline));
  return pagedSlots.length === 0 ? [] : [markerSlot, ...pagedSlots];
};

export interface ArchivePages {
  readonly isSupported: boolean;
  read(slot: number): Promise<Uint8Array | undefined>;
  /** Adds a page, or its deletion, to the next commit. */
  change(slot: number, page: Uint8Array | undefined): void;
  /** @throws if the actor must not continue without a damaged segment */
  onLoss(): void;
}

interface Segment {
  readonly atMs: number;
  /** Undefined if the segment is missing or damaged. */
  readonly table?: RequestTable;
}

/** A page is encoded like a store entry, whose checksum also covers the segment's number. */
const decodeSegment = (number: number, page: Uint8Array | undefined): Segment => {
  const stored = page && (decodeEntry(`${number}`, page, () => {}) as [atMs: number, rows: Uint8Array] | undefined);
  return stored === undefined ? { atMs: 0 } : { atMs: stored[0], table: RequestTable.ofArchivedRows(stored[1]) };
};

export class RequestArchive {
  readonly stored: StoredArchive;
  readonly #clock: EvidenceClock;
  readonly #pages: ArchivePages;
  /** The segments, oldest first. Undefined until `load` has read their pages. */
  #segments: Segment[] | undefined;

  constructor(clock: EvidenceClock, pages: ArchivePages, stored: StoredArchive | undefined) {
    this.#clock = clock;
    this.#pages = pages;
    this.stored = stored ?? { first: 0, count: 0, atMs: 0, lastRow: new Uint8Array(), fullSinceMs: null, inline: {} };
    if (slotsOfArchive(this.stored).length === 0)
      this.#segments = this.#numbers.map((number) => decodeSegment(number, this.stored.inline[slotOfSegment(number)]));
  }

  get #numbers(): readonly number[] {
    return Array.from({ length: this.stored.count }, (_, index) => this.stored.first + index);
  }

  /** Reads the segments, which must happen before a request is looked up. Returns undefined if they are in memory. */
  load(): Promise<void> | undefined {
    return this.#segments === undefined ? this.#loadPages() : undefined;
  }

  async #loadPages(): Promise<void> {
    const readSegment = async (number: number): Promise<Segment> => {
      const slot = slotOfSegment(number);
      return decodeSegment(number, this.stored.inline[slot] ?? (await this.#pages.read(slot)));
    };
    const segments = await Promise.all(this.#numbers.map(readSegment));
    // Old segments are not missed. They are absent from a backup that release 0.11 has written or restored.
    if (segments.some(({ table }) => table === undefined) && !this.#seemsOld(this.stored.atMs)) this.#pages.onLoss();
    this.#segments = segments;
  }

  /** The approximate size of the segments in memory. */
  get loadedBytes(): number {
    return (this.#segments?.length ?? 0) * requestLimits.rows * rowBytes;
  }

  /** Returns the newest segment that has this request. */
  find(sender: string): RequestTable | undefined {
    return this.#segments?.findLast(({ table }) => table?.outcomeOf(sender) !== undefined)?.table;
  }

  /**
   * Whether the table may take a new request, without losing a young one or exceeding a limit.
   * @param hasSpace tells whether a commit can take this many more bytes
   */
  admits(table: RequestTable, hasSpace: (bytes: number) => boolean): boolean {
    const { stored } = this;
    if (table.includesRow(stored.lastRow)) return true;
    const canGrow = (): boolean =>
      (stored.count + 1) * requestLimits.rows < requestLimits.ids &&
      (this.#pages.isSupported || stored.count < inlineSegmentsMax) &&
      hasSpace(table.rows.length);
    // A new owner cannot prove any age yet. It trusts the wall clock here, so that takeovers do not cause refusals.
    if (!canGrow()) this.#deleteOldest((atMs) => this.#seemsOld(atMs));
    if (canGrow()) return true;
    // The table does not change while requests are refused, so its rows eventually need no segment.
    stored.fullSinceMs ??= this.#clock.now();
    if (!this.#seemsOld(stored.fullSinceMs)) return false;
    this.#allowEviction(table);
    return true;
  }

  /** Archives the rows of a full table, unless its oldest row may already be evicted. */
  beforeEviction(table: RequestTable): void {
    const { stored } = this;
    if (table.includesRow(stored.lastRow)) return;
    const number = stored.first + stored.count++;
    stored.atMs = this.#clock.now();
    const page = encodeValidEntry('', `${number}`, [stored.atMs, table.rows], Number.POSITIVE_INFINITY);
    this.#segments?.push(decodeSegment(number, page));
    this.#allowEviction(table);
    if (this.#pages.isSupported) {
      this.#pages.change(markerSlot, Uint8Array.of(1));
      this.#pages.change(slotOfSegment(number), page);
    } else stored.inline[slotOfSegment(number)] = page;
  }

  #allowEviction(table: RequestTable): void {
    this.stored.lastRow = table.rows.slice(-rowBytes);
    this.stored.fullSinceMs = null;
  }

  /** When the last segment can be deleted, in Unix milliseconds. */
  get expiresAtMs(): number | undefined {
    return this.stored.count === 0 ? undefined : this.#clock.now() + this.#neededForMs(this.stored.atMs);
  }

  /** Deletes segments that are no longer needed, and returns whether there were any. */
  expire(): boolean {
    return this.#deleteOldest((atMs) => this.#neededForMs(atMs) === 0);
  }

  #deleteOldest(isExpired: (atMs: number) => boolean): boolean {
    const { stored } = this;
    const { count } = stored;
    const countMin = Math.max(0, count - deletionsPerCommitMax);
    while (stored.count > countMin && isExpired(this.#segments?.[0]?.atMs ?? stored.atMs)) {
      const slot = slotOfSegment(stored.first++);
      stored.count--;
      this.#segments?.shift();
      if (slot in stored.inline) delete stored.inline[slot];
      else {
        this.#pages.change(slot, undefined);
        if (slotsOfArchive(stored).length === 0) this.#pages.change(markerSlot, undefined);
      }
    }
    return stored.count < count;
  }

  #neededForMs(atMs: number): number {
    if (atMs < this.#clock.now() - ageMaxMs) return 0;
    return Math.max(0, requestLimits.ageMinMs - this.#clock.minimumAgeMs(atMs));
  }

  /** Whether the minimum age has been reached, either provably or by the wall clock. */
  #seemsOld(atMs: number): boolean {
    return this.#neededForMs(atMs) === 0 || this.#clock.now() - atMs >= requestLimits.ageMinMs;
  }
}
