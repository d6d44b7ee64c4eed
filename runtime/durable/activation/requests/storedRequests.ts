/**
 * Connects an actor's request table to its record. A short table is inline. A longer one moves to pages, which are
 * committed atomically with the record, and are read only when the actor receives a request with an id. The
 * requests that the table evicts while they are young stay in an archive.
 */
import type { PageChanges } from '../../../../storage/actorStorage.ts';
import type { StoreValue } from '../../../../storage/store.ts';
import type { CompactOutcome } from '../../../core/messaging/envelope.ts';
import type { EvidenceClock } from '../retryWindow.ts';
import { type InlineTable, inlineRowBytes } from './inlineFormat.ts';
import { currentSlots, everWrittenSlots, storedLength } from './pagedQueue.ts';
import {
  archiveSuffix,
  markerSlot,
  RequestArchive,
  type StoredArchive,
  segmentSlots,
  slotsOfArchive,
} from './requestArchive.ts';
import { rowBytes } from './requestRow.ts';
import {
  type LostDataKind,
  type PagedTable,
  type RequestDetails,
  RequestTable,
  replySlots,
  rowSlots,
} from './requestTable.ts';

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

/**
 * Whether an encoded record may have pages. It only searches the bytes, so the actor's own data can cause a
 * false positive.
 */
export const mayReferToPages = ({ buffer, byteOffset, length }: Uint8Array): boolean =>
  [pagedTableKeySuffix, archiveSuffix].some((suffix) => Buffer.from(buffer, byteOffset, length).includes(suffix));

/** The pages of one actor. */
export interface PageStorage {
  /** Whether the actor can have pages. */
  readonly isSupported: boolean;
  /** Whether a commit has space for pages even if the record is full. Only then may the table move to pages. */
  readonly hasSpareSpace: boolean;
  read(slot: number): Promise<Uint8Array | undefined>;
  /**
   * Called when a page is missing or damaged.
   * @throws if the rest of the table must not be used
   */
  onLoss(loss: LostDataKind): void;
}

const readPages = async (storage: PageStorage | undefined, slots: readonly number[]) =>
  new Map(await Promise.all(slots.map(async (slot) => [slot, await storage?.read(slot)] as const)));

/** Probes every slot for a page. This also finds the pages of a record that was damaged or removed by force. */
export const findStoredSlots = async (read: (slot: number) => Promise<unknown>): Promise<readonly number[]> => {
  const probe = async (slots: readonly number[]): Promise<readonly number[]> => {
    const pages = await Promise.all(slots.map(read));
    return slots.filter((_, index) => pages[index] !== undefined);
  };
  const slots = await probe([...rowSlots, ...replySlots, markerSlot]);
  return slots.includes(markerSlot) ? [...slots, ...(await probe(segmentSlots))] : slots;
};

export class StoredRequests {
  /** Undefined until the table first evicts a request. */
  archive: RequestArchive | undefined;
  /** The request table. Undefined until the actor's first request, or until `load` has read the table's pages. */
  #table: RequestTable | undefined;
  readonly #clock: EvidenceClock;
  readonly #storage: PageStorage | undefined;
  /** The table's page metadata, as of the last page write. Undefined while the whole table is inside the record. */
  #pagedTable: PagedTable | undefined;
  /** The pages that the next commit writes or deletes. */
  #pageChanges: Map<number, Uint8Array | undefined> | undefined;

  /** @param takeEntry returns the record's entry with this suffix */
  constructor(
    storage: PageStorage | undefined,
    clock: EvidenceClock,
    takeEntry: (suffix: string) => StoreValue | undefined,
  ) {
    this.#clock = clock;
    this.#storage = storage;
    this.#pagedTable = takeEntry(pagedTableKeySuffix) as PagedTable | undefined;
    // Drop the list in which releases up to 0.10 noted failed guards. The table has those requests as handled.
    takeEntry('.ignored');
    const outcomes = takeEntry(outcomesSuffix);
    const details = takeEntry(detailsSuffix);
    if (outcomes !== undefined) this.#table = new RequestTable({ outcomes, details } as InlineTable);
    const storedArchive = takeEntry(archiveSuffix) as StoredArchive | undefined;
    if (storedArchive !== undefined) this.#openArchive(storedArchive);
  }

  #openArchive(stored?: StoredArchive): RequestArchive {
    const storage = this.#storage;
    this.archive ??= new RequestArchive(
      this.#clock,
      {
        isSupported: storage?.isSupported === true,
        read: async (slot) => storage?.read(slot),
        change: (slot, page) => this.#changePage(slot, page),
        onLoss: () => storage?.onLoss('ids'),
      },
      stored,
    );
    return this.archive;
  }

  /**
   * Reads the pages, which must happen before a request is looked up. Returns undefined if there is nothing to read.
   */
  load(): Promise<void> | undefined {
    return this.#table === undefined && this.#pagedTable !== undefined
      ? this.#loadPages(this.#pagedTable)
      : this.archive?.load();
  }

  async #loadPages(paged: PagedTable): Promise<void> {
    const slots = [...currentSlots(rowSlots, paged.rows), ...currentSlots(replySlots, paged.replies)];
    const pages = await readPages(this.#storage, slots);
    const table = new RequestTable();
    const loss = table.loadPages(paged, (slot) => pages.get(slot));
    if (loss !== undefined) this.#storage?.onLoss(loss);
    this.#table = table;
    await this.archive?.load();
  }

  /** See `RequestTable.outcomeOf`. */
  outcomeOf(sender: string): CompactOutcome | undefined {
    return this.#table?.outcomeOf(sender) ?? this.archive?.find(sender)?.outcomeOf(sender);
  }

  /** See `RequestTable.detailsOf`. */
  detailsOf(sender: string): RequestDetails {
    const isArchived = this.archive !== undefined && this.#table?.outcomeOf(sender) === undefined;
    return (isArchived ? this.archive?.find(sender) : this.#table)?.detailsOf(sender) ?? {};
  }

  /** Whether a request may have failed in a way that leaves a dead letter. Archived requests are not checked. */
  get mayHaveFailures(): boolean {
    return (this.archive?.stored.count ?? 0) > 0 || this.#table?.hasFailures === true;
  }

  /** Whether a new request can be recorded. @param hasSpace tells whether the record can take this many more bytes */
  admits(hasSpace: (bytes: number) => boolean): boolean {
    if (this.#table?.isFull !== true) return true;
    return this.#openArchive().admits(this.#table, (bytes) => this.#storage?.hasSpareSpace === true || hasSpace(bytes));
  }

  /** @param actorExists is false if only failed requests cause the table to be stored */
  add(sender: string, outcome: CompactOutcome, details: RequestDetails, actorExists: boolean): void {
    this.#table ??= new RequestTable();
    if (this.#table.isFull && (actorExists || this.mayHaveFailures)) this.#openArchive().beforeEviction(this.#table);
    this.#table.add(sender, outcome, details);
  }

  /** Forgets all requests, and makes the next commit delete their pages. */
  clear(): void {
    this.#releasePages();
    if (this.archive !== undefined) this.deletePages(slotsOfArchive(this.archive.stored));
    this.archive = undefined;
    this.#table = undefined;
  }

  async findStoredSlots(): Promise<readonly number[]> {
    const storage = this.#storage;
    return storage?.isSupported === true ? findStoredSlots((slot) => storage.read(slot)) : [];
  }

  deletePages(slots: readonly number[]): void {
    for (const slot of slots) this.#changePage(slot, undefined);
  }

  #changePage(slot: number, page: Uint8Array | undefined): void {
    this.#pageChanges ??= new Map();
    this.#pageChanges.set(slot, page);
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
    if (this.#table?.hasLongTail !== true) return;
    if (this.#storage?.hasSpareSpace !== true) {
      this.#releasePages();
      return;
    }
    this.#pageChanges ??= new Map();
    this.#table.flushLongTails(this.#pageChanges);
    this.#pagedTable = this.#table.toPaged();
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
    addEntry(archiveSuffix, this.archive?.stored);
    if (this.#pagedTable !== undefined) addEntry(pagedTableKeySuffix, this.#table?.toPaged() ?? this.#pagedTable);
    else if (this.#table !== undefined) {
      const { outcomes, details } = this.#table.toInline();
      addEntry(outcomesSuffix, outcomes);
      addEntry(detailsSuffix, details);
    }
  }
}
