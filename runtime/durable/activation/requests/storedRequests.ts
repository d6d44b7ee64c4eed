/**
 * Connects an actor's request table to its record. A short table is inline. A longer one moves to pages, which are
 * committed atomically with the record, and are read only when the actor receives a request with an id.
 */
import type { PageChanges } from '../../../../storage/actorStorage.ts';
import type { StoreValue } from '../../../../storage/store.ts';
import { type InlineTable, inlineRowBytes } from './inlineFormat.ts';
import { currentSlots, storedLength, usedSlots } from './pagedQueue.ts';
import { rowBytes } from './requestRow.ts';
import { type PagedTable, RequestTable, replySlots, rowSlots } from './requestTable.ts';

/** The suffixes of the record's entries. A record has either the first two or the last. */
export const outcomesSuffix = '.answers';
export const detailsSuffix = '.replies';
export const pagedSuffix = '.requests';

export const damagedPageReason =
  'a page of its request ids is damaged, so retries of older requests are not recognised';

/** The pages of one actor. */
export interface PageStorage {
  /** Whether a table may move to pages. */
  readonly isWritable: boolean;
  read(slot: number): Promise<Uint8Array | undefined>;
  reportDamage(): void;
}

const readPages = async (storage: PageStorage | undefined, slots: readonly number[]) =>
  new Map(await Promise.all(slots.map(async (slot) => [slot, await storage?.read(slot)] as const)));

export class StoredRequests {
  /** It is undefined until the actor has had a request, and while its pages have not been read. */
  table: RequestTable | undefined;
  readonly #storage: PageStorage | undefined;
  /** The paged form as of the last change to the pages. It is undefined while the table is inline. */
  #paged: PagedTable | undefined;
  /** The pages that the next commit writes or deletes. */
  #pageChanges: Map<number, Uint8Array | undefined> | undefined;

  /** @param takeEntry returns the record's entry with this suffix */
  constructor(storage: PageStorage | undefined, takeEntry: (suffix: string) => StoreValue | undefined) {
    this.#storage = storage;
    this.#paged = takeEntry(pagedSuffix) as PagedTable | undefined;
    const outcomes = takeEntry(outcomesSuffix);
    const details = takeEntry(detailsSuffix);
    if (outcomes !== undefined) this.table = new RequestTable({ outcomes, details } as InlineTable);
  }

  /** Must precede the use of `table`. It returns undefined if there is nothing to read. */
  load(): Promise<void> | undefined {
    return this.table === undefined && this.#paged !== undefined ? this.#loadPages(this.#paged) : undefined;
  }

  async #loadPages(paged: PagedTable): Promise<void> {
    const slots = [...currentSlots(rowSlots, paged.rows), ...currentSlots(replySlots, paged.replies)];
    const pages = await readPages(this.#storage, slots);
    this.table = new RequestTable();
    if (!this.table.loadPages(paged, (slot) => pages.get(slot))) this.#storage?.reportDamage();
  }

  /** Empties the table, and makes the next commit delete its pages. */
  clear(): void {
    this.#releasePages();
    this.table = undefined;
  }

  /** Returns the slots that hold a page, even if its record was damaged, removed by force or replaced by a restore. */
  async findStoredSlots(): Promise<readonly number[]> {
    if (this.#storage?.isWritable !== true) return [];
    const pages = await readPages(this.#storage, [...rowSlots, ...replySlots]);
    return [...pages.keys()].filter((slot) => pages.get(slot) !== undefined);
  }

  deletePages(slots: readonly number[]): void {
    for (const slot of slots) {
      this.#pageChanges ??= new Map();
      this.#pageChanges.set(slot, undefined);
    }
  }

  #releasePages(): void {
    if (this.#paged === undefined) return;
    this.deletePages([...usedSlots(rowSlots, this.#paged.rows), ...usedSlots(replySlots, this.#paged.replies)]);
    this.#paged = undefined;
  }

  /** Decides what is stored in pages from the next commit on. */
  repage(): void {
    if (this.table?.hasLongTail !== true) return;
    if (this.#storage?.isWritable !== true) {
      this.#releasePages();
      return;
    }
    this.#pageChanges ??= new Map();
    this.table.flushLongTails(this.#pageChanges);
    this.#paged = this.table.toPaged();
  }

  takePageChanges(): PageChanges | undefined {
    const changes = this.#pageChanges;
    this.#pageChanges = undefined;
    return changes;
  }

  /** About how much larger the record is in a backup, where the table is inline. It counts towards the size limit. */
  get pagedBytes(): number {
    if (this.#paged === undefined) return 0;
    return (storedLength(this.#paged.rows) / rowBytes) * inlineRowBytes + storedLength(this.#paged.replies);
  }

  serialize(addEntry: (suffix: string, value: StoreValue | undefined) => void): void {
    if (this.#paged !== undefined) addEntry(pagedSuffix, this.table?.toPaged() ?? this.#paged);
    else if (this.table !== undefined) {
      const { outcomes, details } = this.table.toInline();
      addEntry(outcomesSuffix, outcomes);
      addEntry(detailsSuffix, details);
    }
  }
}
