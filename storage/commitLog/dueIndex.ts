/**
 * An index of when each actor of a shard must next be activated (its due time), so that a new owner finds the timers
 * without reading every record. It maps tokens (encoded actor keys) to times, and is stored in pages of one message
 * each.
 *
 * The index is a heap file: a token stays in its page until it has no due time. Each checkpoint, which copies changes
 * from the shard's log to the record stream, rewrites the pages that it has touched, with the same fencing as records.
 * The changes of an interrupted checkpoint are still in the log.
 *
 * Only the pages with a near due time stay in memory. Any other page is read again when its earliest time approaches,
 * or when one of its tokens changes.
 *
 * An entry may be too early or superfluous, which only activates an actor in vain. The index is never the only copy: it
 * is rebuilt from the records if a page is damaged, or if the newest log entry has no stamp that matches the pages. The
 * stamp holds the page count and the sum of the pages' versions.
 */

import type { Clock } from '../../timing/clock.ts';
import { coalesced } from '../../timing/promises.ts';
import { inParallel } from '../distributed/readAll.ts';
import type { ClockSkewCorrector } from '../distributed/recordTime.ts';
import { correctDueMs, type DueRange, dueBatchSize, dueLookAheadMs, isInRange } from '../dueTimes.ts';
import { DuePage, decodePage, type StoredPage } from './duePage.ts';
import type { LogEntry } from './logEntry.ts';
import { PageLocator } from './pageLocator.ts';
import type { ShardScan } from './recordScan.ts';
import type { RecordStream, RecordVersion } from './recordStream.ts';

type IndexStamp = LogEntry['dueIndex'];
/** A token with its new due time, or with undefined if it has none. */
export type DueChange = readonly [token: string, dueMs: number | undefined];

const pageBytesMax = 4_000;
const concurrentReads = 16;
/** One batch of overdue times loads at most about this many pages. */
const pagesPerBatch = 16;
const clockJumpMinMs = 1_000;

interface DueIndexOptions {
  readonly records: RecordStream;
  readonly subjectPrefix: string;
  readonly clock: Clock;
  readonly time: ClockSkewCorrector;
  readonly maxPayload: number;
  /**
   * A number that changes when an operator chooses to continue after the shard has lost data. An index with a different
   * number may not match the records, so it is rebuilt.
   */
  readonly generation: number;
  readonly stamp: IndexStamp;
}

/** The part of a checkpoint that stores the index. */
export interface IndexUpdate {
  readonly pages: readonly RecordVersion[];
  /** Returns the stamp to store in the log, once the pages have been written. */
  readonly getStamp: () => IndexStamp;
  readonly onSaved?: () => void;
}

const sumVersions = (pages: readonly DuePage[]): number => pages.reduce((sum, { version }) => sum + version, 0);
const isLoaded = ({ dueTimes }: DuePage): boolean => dueTimes !== undefined;

export class DueIndex {
  readonly #options: DueIndexOptions;
  readonly #bytesMax: number;
  #pages: DuePage[] = [];
  #locator = new PageLocator();
  readonly #dirtyPages = new Set<DuePage>();
  /**
   * Due times that were checkpointed while the index was invalid. `rebuild` applies them over the scan's older results.
   */
  readonly #changesAwaitingRebuild = new Map<string, number | undefined>();
  #state: 'unread' | 'invalid' | 'valid' = 'unread';
  /**
   * The page that receives new tokens. Actors that start together tend to change together, so few pages get rewritten.
   */
  #insertionPage: DuePage | undefined;
  /** The end of the latest scan, whose pages stay loaded. */
  #scannedUntilMs = 0;
  /** The clock's offset when the due times were last adjusted. */
  #clockOffsetMs: number;

  constructor(options: DueIndexOptions) {
    this.#options = options;
    this.#bytesMax = Math.min(pageBytesMax, options.maxPayload / 2);
    this.#clockOffsetMs = options.time.offsetMs;
  }

  /** Moves all due times back if the clock was set back, or the next checkpoint would store them as far too late. */
  #followClock(): void {
    const setBackMs = this.#clockOffsetMs - this.#options.time.offsetMs;
    if (Math.abs(setBackMs) < clockJumpMinMs) return;
    this.#clockOffsetMs -= setBackMs;
    if (setBackMs > 0) for (const page of this.#pages) page.moveBack(setBackMs);
  }

  /** Reads the pages unless that has been done, and resolves with false if the index has to be rebuilt. */
  readonly load = coalesced(async (): Promise<boolean> => {
    if (this.#state !== 'unread') return this.#state === 'valid';
    // An earlier attempt may have failed halfway.
    this.#clear();
    if (await this.#readAllPages()) this.#state = 'valid';
    else this.#invalidate();
    return this.#state === 'valid';
  });

  /** Fills the index from a scan of all records. */
  rebuild({ dueTimes, pageCount }: ShardScan): void {
    this.#state = 'valid';
    this.#followClock();
    // Old pages are overwritten even if they stay empty, because they may hold the keys of deleted actors.
    while (this.#pages.length < pageCount) this.#dirtyPages.add(this.#addPage());
    for (const [token, { dueMs, timestamp }] of dueTimes)
      this.#set(token, correctDueMs(dueMs, this.#options.time.writerClockAheadMs(timestamp)));
    for (const [token, dueMs] of this.#changesAwaitingRebuild) this.#set(token, dueMs);
    this.#changesAwaitingRebuild.clear();
  }

  /**
   * Returns the due times in a range, or undefined if the index has to be rebuilt.
   * @param getNewerChanges returns the changes that have not been checkpointed
   */
  async scan(range: DueRange, getNewerChanges: () => Iterable<DueChange>): Promise<Map<string, number> | undefined> {
    this.#scannedUntilMs = range.untilMs;
    await this.load();
    const findPages = () => this.#pages.filter(({ earliestMs }) => earliestMs <= range.untilMs);
    return this.#withPages(findPages, () => {
      if (this.#state !== 'valid') return undefined;
      const dueTimes = new Map<string, number>();
      // A former owner's late write can leave a token in two pages. The earlier time ensures that no timer is missed.
      for (const page of this.#pages)
        for (const [token, dueMs] of page.dueTimes ?? [])
          if (isInRange(dueMs, range)) dueTimes.set(token, Math.min(dueMs, dueTimes.get(token) ?? dueMs));
      for (const [token, dueMs] of getNewerChanges()) {
        if (dueMs !== undefined && isInRange(dueMs, range)) dueTimes.set(token, dueMs);
        else dueTimes.delete(token);
      }
      return dueTimes;
    });
  }

  /** See `Partition.findDueBatchEnd`. */
  findBatchEnd(afterMs: number, untilMs: number): number | undefined {
    // The times are unknown until a scan has read the pages, so a large index begins with an empty batch.
    if (this.#state === 'unread') return (this.#options.stamp?.pageCount ?? 0) > pagesPerBatch ? afterMs : undefined;
    const findNth = (times: readonly number[], count: number): number =>
      times.filter((dueMs) => isInRange(dueMs, { afterMs, untilMs })).sort((a, b) => a - b)[count - 1] ?? untilMs;
    const loadedTimes = this.#pages.flatMap(({ dueTimes }) => [...(dueTimes?.values() ?? [])]);
    const pageStarts = this.#pages.filter((page) => !isLoaded(page)).map(({ earliestMs }) => earliestMs);
    const endMs = Math.min(findNth(loadedTimes, dueBatchSize), findNth(pageStarts, pagesPerBatch));
    return endMs < untilMs ? endMs : undefined;
  }

  /**
   * Applies the changes of a checkpoint, and returns the pages to write. Calls must not overlap, up to `onSaved`.
   * @param hasSpace false if the store is full, which marks the stored index as invalid until a later checkpoint
   */
  update(changes: readonly (readonly [token: string, getDueMs: () => number | undefined])[], hasSpace: boolean) {
    const findPages = (): readonly DuePage[] => {
      const pages = changes.flatMap(([token]) => this.#locate(token));
      // A page that has become sparse is filled again, or a few distant timers would each keep a page of their own.
      const sparsePage = this.#pages.find(({ bytes }) => bytes < this.#bytesMax / 2);
      const hasDueTime = sparsePage !== undefined && changes.some(([, getDueMs]) => getDueMs() !== undefined);
      return hasDueTime ? [...pages, sparsePage] : pages;
    };
    return this.#withPages(findPages, () => {
      for (const [token, getDueMs] of changes) this.#set(token, getDueMs());
      return this.#prepareUpdate(hasSpace);
    });
  }

  /** Loads the pages that `findPages` returns, and then calls `run` before any of them can be unloaded. */
  async #withPages<T>(findPages: () => readonly DuePage[], run: () => T): Promise<T> {
    for (;;) {
      this.#followClock();
      const missingPages = new Set(findPages().filter((page) => !isLoaded(page)));
      if (missingPages.size === 0) return run();
      await inParallel([...missingPages], concurrentReads, (page) => this.#reload(page));
    }
  }

  async #reload(page: DuePage): Promise<void> {
    const { version } = page;
    const { stored } = (await this.#readPage(page.number)) ?? {};
    if (isLoaded(page) || page.version !== version || this.#pages[page.number] !== page) return;
    if (stored?.version === version) page.load(stored);
    else this.#invalidate();
  }

  #invalidate(): void {
    // The records of a checkpoint that is in progress may arrive too late for the scan that rebuilds the index.
    for (const { dueTimes = [] } of this.#dirtyPages)
      for (const [token, dueMs] of dueTimes) this.#changesAwaitingRebuild.set(token, dueMs);
    this.#state = 'invalid';
    this.#clear();
  }

  #clear(): void {
    this.#pages = [];
    this.#locator = new PageLocator();
    this.#dirtyPages.clear();
    this.#insertionPage = undefined;
  }

  #locate(token: string): readonly DuePage[] {
    return this.#locator.find(token).flatMap((number) => this.#pages[number] ?? []);
  }

  /**
   * Sets or clears a token's due time. The page is rewritten even if the time is unchanged, so that a former owner's
   * delayed write to that page fails its compare-and-set.
   */
  #set(token: string, dueMs: number | undefined): void {
    if (this.#state !== 'valid') {
      this.#changesAwaitingRebuild.set(token, dueMs);
      return;
    }
    const pages = new Set(this.#locate(token).filter((page) => page.dueTimes?.has(token)));
    if (dueMs !== undefined && Number.isFinite(dueMs)) {
      const [page = this.#findPageWithSpace()] = pages;
      if (!pages.delete(page)) this.#locator.add(token, page.number);
      page.set(token, dueMs);
      this.#dirtyPages.add(page);
    }
    for (const page of pages) {
      page.delete(token);
      this.#locator.remove(token, page.number);
      this.#dirtyPages.add(page);
    }
  }

  #prepareUpdate(hasSpace: boolean): IndexUpdate {
    const { subjectPrefix, time, generation } = this.#options;
    if (this.#state !== 'valid' || (!hasSpace && this.#dirtyPages.size > 0))
      return { pages: [], getStamp: () => undefined };
    const allPages = this.#pages;
    const writtenPages = [...this.#dirtyPages];
    const pages = writtenPages.map((page) => ({
      subject: subjectPrefix + page.number,
      data: page.encode(),
      headers: () => time.checkpointHeaders(),
    }));
    const pageCount = allPages.findLastIndex(({ bytes }) => bytes > 0) + 1;
    const stamp = { generation, pageCount, versionSum: sumVersions(allPages.slice(0, pageCount)) };
    const onSaved = (): void => {
      for (const page of writtenPages) {
        this.#dirtyPages.delete(page);
        if (page !== this.#insertionPage) this.#unloadIfDistant(page);
      }
    };
    // A scan may find a damaged page meanwhile, which discards all pages.
    return { pages, getStamp: () => (this.#pages === allPages ? stamp : undefined), onSaved };
  }

  #unloadIfDistant(page: DuePage): void {
    const nowMs = this.#options.clock.now();
    const isCatchingUp = this.#pages.length > pagesPerBatch && this.#scannedUntilMs < nowMs;
    page.unloadIfDistant(isCatchingUp ? this.#scannedUntilMs : Math.max(this.#scannedUntilMs, nowMs + dueLookAheadMs));
  }

  /** Returns false if the stored pages do not match the stamp, or if there is no valid stamp. */
  async #readAllPages(): Promise<boolean> {
    const { stamp, generation } = this.#options;
    if (stamp?.generation !== generation) return false;
    const pages = Array.from({ length: stamp.pageCount }, () => this.#addPage());
    let isComplete = true;
    await inParallel(pages, concurrentReads, async (page) => {
      const result = await this.#readPage(page.number);
      if (result === undefined) isComplete = false;
      else if (this.#pages[page.number] === page) this.#addStoredEntries(page, result.stored, result.aheadMs);
    });
    if (!isComplete || sumVersions(pages) < stamp.versionSum) return false;
    // An interrupted checkpoint may have written more pages than the log records. Load those too, so that deleting an
    // actor also removes its key from them.
    for (;;) {
      const result = await this.#readPage(this.#pages.length);
      if (!result?.stored.dueTimes.length) return true;
      this.#addStoredEntries(this.#addPage(), result.stored, result.aheadMs);
    }
  }

  async #readPage(number: number): Promise<{ readonly stored: StoredPage; readonly aheadMs: number } | undefined> {
    const { records, subjectPrefix, time } = this.#options;
    const message = await records.get(subjectPrefix + number);
    const stored = message && decodePage(message.data);
    // Apply the clock skew correction only if it makes due times earlier. Some entries may already be correct, and an
    // early activation is harmless.
    return message && stored && { stored, aheadMs: Math.max(0, time.writerClockAheadMs(message)) };
  }

  #addStoredEntries(page: DuePage, stored: StoredPage, aheadMs: number): void {
    page.aheadMs = aheadMs;
    page.load(stored);
    for (const [token] of stored.dueTimes) this.#locator.add(token, page.number);
    this.#unloadIfDistant(page);
  }

  #addPage(): DuePage {
    const page = new DuePage(this.#pages.length);
    this.#pages.push(page);
    return page;
  }

  #findPageWithSpace(): DuePage {
    const previousPage = this.#insertionPage;
    if (previousPage !== undefined && previousPage.bytes > 0 && previousPage.bytes < this.#bytesMax)
      return previousPage;
    if (previousPage !== undefined && !this.#dirtyPages.has(previousPage)) this.#unloadIfDistant(previousPage);
    this.#insertionPage =
      this.#pages.find((page) => page.bytes < this.#bytesMax / 2 && isLoaded(page)) ?? this.#addPage();
    return this.#insertionPage;
  }
}
