/**
 * Connects an actor's request table to its record. A short table is inline. A longer one moves to pages, which are
 * committed atomically with the record, and are read only when the actor receives a request with an id.
 */
import type { PageChanges } from '../../../../storage/actorStorage.ts';
import type { StoreValue } from '../../../../storage/store.ts';
import { type InlineTable, inlineRowBytes } from './inlineFormat.ts';
import { currentSlots, everWrittenSlots, storedLength } from './pagedQueue.ts';
import { rowBytes } from './requestRow.ts';
import { type LostDataKind, type PagedTable, RequestTable, replySlots, rowSlots } from './requestTable.ts';

/**
 * The key suffixes of the request table. An inline table is stored under `.answers` (outcomes) and `.replies`
 * (details), and a paged table under `.requests`.
 */
export const outcomesSuffix = '.answers';
export const detailsSuffix = '.replies';
export const pagedTableKeySuffix = '.requests';

export const pageLossReasons: Readonly<Record<LostDataKind, string>> = {
  ids: 'a page of its request ids is damaged, so retries of older requests cannot be recognised',
  replies: 'a page of its replies is damaged, so retries of older requests get no reply',
};

export const pageSlots: readonly number[] = [...rowSlots, ...replySlots];

/**
 * Whether an encoded record may have a paged table. It only searches the bytes, so the actor's own data can cause a
 * false positive.
 */
export const mayReferToPages = ({ buffer, byteOffset, length }: Uint8Array): boolean =>
  Buffer.from(buffer, byteOffset, length).includes(pagedTableKeySuffix);

/** The pages of one actor. */
export interface PageStorage {
  /** Whether a table may move to pages. */
  readonly isWritable: boolean;
  read(slot: number): Promise<Uint8Array | undefined>;
  /**
   * Called when a page is missing or damaged.
   * @throws if the rest of the table must not be used
   */
  onLoss(loss: LostDataKind): void;
}

const readPages = async (storage: PageStorage | undefined, slots: readonly number[]) =>
  new Map(await Promise.all(slots.map(async (slot) => [slot, await storage?.read(slot)] as const)));

export class StoredRequests {
  /** The request table. Undefined until the actor's first request, or until `load` has read the table's pages. */
  table: RequestTable | undefined;
  readonly #storage: PageStorage | undefined;
  /** The table's page metadata, as of the last page write. Undefined while the whole table is inside the record. */
  #pagedTable: PagedTable | undefined;
  /** The pages that the next commit writes or deletes. */
  #pageChanges: Map<number, Uint8Array | undefined> | undefined;

  /** @param takeEntry returns the record's entry with this suffix */
  constructor(storage: PageStorage | undefined, takeEntry: (suffix: string) => StoreValue | undefined) {
    this.#storage = storage;
    this.#pagedTable = takeEntry(pagedTableKeySuffix) as PagedTable | undefined;
    // Drop the list in which releases up to 0.10 noted failed guards. The table has those requests as handled.
    takeEntry('.ignored');
    const outcomes = takeEntry(outcomesSuffix);
    const details = takeEntry(detailsSuffix);
    if (outcomes !== undefined) this.table = new RequestTable({ outcomes, details } as InlineTable);
  }

  /**
   * Reads the table's pages, which must happen before `table` is used. Returns undefined if there is nothing to read.
   */
  load(): Promise<void> | undefined {
    return this.table === undefined && this.#pagedTable !== undefined ? this.#loadPages(this.#pagedTable) : undefined;
  }

  async #loadPages(paged: PagedTable): Promise<void> {
    const slots = [...currentSlots(rowSlots, paged.rows), ...currentSlots(replySlots, paged.replies)];
    const pages = await readPages(this.#storage, slots);
    const table = new RequestTable();
    const loss = table.loadPages(paged, (slot) => pages.get(slot));
    if (loss !== undefined) this.#storage?.onLoss(loss);
    this.table = table;
  }

  /** Empties the table, and makes the next commit delete its pages. */
  clear(): void {
    this.#releasePages();
    this.table = undefined;
  }

  /** Probes every slot for a page. This also finds the pages of a record that was damaged or removed by force. */
  async findStoredSlots(): Promise<readonly number[]> {
    if (this.#storage?.isWritable !== true) return [];
    const pages = await readPages(this.#storage, pageSlots);
    return [...pages.keys()].filter((slot) => pages.get(slot) !== undefined);
  }

  deletePages(slots: readonly number[]): void {
    for (const slot of slots) {
      this.#pageChanges ??= new Map();
      this.#pageChanges.set(slot, undefined);
    }
  }

  #releasePages(): void {
    if (this.#pagedTable === undefined) return;
    this.deletePages([
      ...everWrittenSlots(rowSlots, this.#pagedTable.rows),
      ...everWrittenSlots(replySlots, this.#pagedTable.replies),
    ]);
    this.#pagedTable = undefined;
  }

  /**
   * Prepares the next commit: moves a long table's newest bytes to pages, or inlines the table if pages cannot be
   * written.
   */
  updatePages(): void {
    if (this.table?.hasLongTail !== true) return;
    if (this.#storage?.isWritable !== true) {
      this.#releasePages();
      return;
    }
    this.#pageChanges ??= new Map();
    this.table.flushLongTails(this.#pageChanges);
    this.#pagedTable = this.table.toPaged();
  }

  takePageChanges(): PageChanges | undefined {
    const changes = this.#pageChanges;
    this.#pageChanges = undefined;
    return changes;
  }

  /**
   * The approximate size of the paged table. It counts towards the record's size limit, because backups move the table
   * into the record.
   */
  get pagedBytes(): number {
    if (this.#pagedTable === undefined) return 0;
    return (storedLength(this.#pagedTable.rows) / rowBytes) * inlineRowBytes + storedLength(this.#pagedTable.replies);
  }

  serialize(addEntry: (suffix: string, value: StoreValue | undefined) => void): void {
    if (this.#pagedTable !== undefined) addEntry(pagedTableKeySuffix, this.table?.toPaged() ?? this.#pagedTable);
    else if (this.table !== undefined) {
      const { outcomes, details } = this.table.toInline();
      addEntry(outcomesSuffix, outcomes);
      addEntry(detailsSuffix, details);
    }
  }
}
