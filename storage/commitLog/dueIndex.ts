/**
 * An index of when each actor of a shard must next be activated (its due time), so that a new owner finds the timers
 * without reading every record. It maps tokens (encoded actor keys) to times, and is stored in pages of one message
 * each.
 *
 * The index is a heap file: a token stays in its page until it has no due time. Each checkpoint, which copies changes
 * from the shard's log to the record stream, rewrites the pages that it has touched, with the same fencing as records.
 * The changes of an interrupted checkpoint are still in the log.
 *
 * An entry may be too early or superfluous, which only activates an actor in vain. The index is never the only copy: it
 * is rebuilt from the records if a page is damaged, or if the newest log entry has no stamp that matches the pages. The
 * stamp holds the page count and the sum of the pages' versions.
 */

import { z } from 'zod';
import { decodeCbor } from '../../bus/codec.ts';
import { coalesced } from '../../timing/promises.ts';
import { encodePlain } from '../cborWriter.ts';
import { inParallel } from '../distributed/readAll.ts';
import type { ClockSkewCorrector } from '../distributed/recordTime.ts';
import type { LogEntry } from './logEntry.ts';
import type { ShardScan } from './recordScan.ts';
import type { RecordStream, RecordVersion } from './recordStream.ts';

type IndexStamp = LogEntry['dueIndex'];

const pageBytesMax = 4_000;
/** Maximum encoded size of an index entry, excluding its token. */
const entryOverheadBytes = 12;
const concurrentReads = 16;
const clockJumpMinMs = 1_000;

const pageSchema = z.object({ version: z.int(), dueTimes: z.array(z.tuple([z.string(), z.number()])) });
type StoredPage = z.infer<typeof pageSchema>;

interface Page {
  readonly number: number;
  readonly dueTimes: Map<string, number>;
  bytes: number;
  /**
   * Incremented by each write of the page. The log stores the sum of all versions, so a stale page makes the sum too
   * low.
   */
  version: number;
}

interface DueIndexOptions {
  readonly records: RecordStream;
  readonly subjectPrefix: string;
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
  readonly stamp: IndexStamp;
  readonly onSaved?: () => void;
}

const decodePage = (data: Uint8Array): StoredPage | undefined => {
  try {
    return pageSchema.parse(decodeCbor(data));
  } catch {
    // A damaged page counts as missing, which makes the owner rebuild the index.
    return undefined;
  }
};

const sumVersions = (pages: readonly { readonly version: number }[]): number =>
  pages.reduce((sum, { version }) => sum + version, 0);

export class DueIndex {
  readonly #options: DueIndexOptions;
  readonly #pages: Page[] = [];
  readonly #pageByToken = new Map<string, Page>();
  readonly #dirtyPages = new Set<Page>();
  /**
   * Due times that were checkpointed while the index was invalid. `rebuild` applies them over the scan's older results.
   */
  readonly #changesAwaitingRebuild = new Map<string, number | undefined>();
  #state: 'unread' | 'invalid' | 'valid' = 'unread';
  /**
   * The page that receives new tokens. Actors that start together tend to change together, so few pages get rewritten.
   */
  #insertionPage: Page | undefined;

  /** The clock's offset when the due times were last adjusted. */
  #clockOffsetMs: number;

  constructor(options: DueIndexOptions) {
    this.#options = options;
    this.#clockOffsetMs = options.time.offsetMs;
  }

  /** Moves all due times back if the clock was set back, or the next checkpoint would store them as far too late. */
  #followClock(): void {
    const setBackMs = this.#clockOffsetMs - this.#options.time.offsetMs;
    if (Math.abs(setBackMs) < clockJumpMinMs) return;
    this.#clockOffsetMs -= setBackMs;
    if (setBackMs < 0) return;
    for (const { dueTimes } of this.#pages)
      for (const [token, dueMs] of dueTimes) dueTimes.set(token, dueMs - setBackMs);
  }

  /** Reads the pages unless that has been done, and resolves with false if the index has to be rebuilt. */
  readonly load = coalesced(async (): Promise<boolean> => {
    if (this.#state === 'unread') {
      const storedPages = await this.#readPages();
      for (const stored of storedPages ?? []) this.#addStoredPage(stored);
      this.#state = storedPages === undefined ? 'invalid' : 'valid';
    }
    return this.#state === 'valid';
  });

  /** Fills the index from a scan of all records. */
  rebuild({ dueTimes, pageCount }: ShardScan): void {
    this.#state = 'valid';
    // Old pages are overwritten even if they stay empty, because they may hold the keys of deleted actors.
    while (this.#pages.length < pageCount) this.#dirtyPages.add(this.#addPage());
    for (const [token, { dueMs, timestamp }] of dueTimes)
      this.set(token, dueMs - this.#options.time.writerClockAheadMs(timestamp));
    for (const [token, dueMs] of this.#changesAwaitingRebuild) this.set(token, dueMs);
    this.#changesAwaitingRebuild.clear();
  }

  toMap(): Map<string, number> {
    this.#followClock();
    return new Map(this.#pages.flatMap(({ dueTimes }) => [...dueTimes]));
  }

  /**
   * Sets or clears a token's due time. `load` must have finished. The page is rewritten even if the time is unchanged,
   * so that a former owner's delayed write to that page fails its compare-and-set.
   */
  set(token: string, dueMs: number | undefined): void {
    this.#followClock();
    if (this.#state !== 'valid') this.#changesAwaitingRebuild.set(token, dueMs);
    else if (dueMs === undefined || !Number.isFinite(dueMs)) this.#remove(token);
    else {
      const page = this.#pageByToken.get(token) ?? this.#findPageWithSpace();
      this.#put(page, token, dueMs);
      this.#dirtyPages.add(page);
    }
  }

  /**
   * Returns the changed pages, and the stamp to store in the log. Do not call `set` until the update's `onSaved` has
   * run.
   * @param hasSpace false if the store is full, which marks the stored index as invalid until a later checkpoint
   */
  prepareUpdate(hasSpace: boolean): IndexUpdate {
    const { subjectPrefix, time, generation } = this.#options;
    if (this.#state !== 'valid' || (!hasSpace && this.#dirtyPages.size > 0)) return { pages: [], stamp: undefined };
    const pages = Array.from(this.#dirtyPages, (page) => ({
      subject: subjectPrefix + page.number,
      data: encodePlain({ version: ++page.version, dueTimes: [...page.dueTimes] } satisfies StoredPage),
      headers: () => time.checkpointHeaders(),
    }));
    const pageCount = this.#pages.findLastIndex(({ bytes }) => bytes > 0) + 1;
    const stamp = { generation, pageCount, versionSum: sumVersions(this.#pages.slice(0, pageCount)) };
    return { pages, stamp, onSaved: () => this.#dirtyPages.clear() };
  }

  /** Returns undefined if the stored pages do not match the stamp, or if there is no valid stamp. */
  async #readPages(): Promise<readonly StoredPage[] | undefined> {
    const { stamp, generation } = this.#options;
    if (stamp?.generation !== generation) return undefined;
    const results = Array.from<StoredPage | undefined>({ length: stamp.pageCount });
    await inParallel([...results.keys()], concurrentReads, async (number) => {
      results[number] = await this.#readPage(number);
    });
    const pages = results.filter((page) => page !== undefined);
    if (pages.length < stamp.pageCount || sumVersions(pages) < stamp.versionSum) return undefined;
    // An interrupted checkpoint may have written more pages than the log records. Load those too, so that deleting an
    // actor also removes its key from them.
    for (;;) {
      const page = await this.#readPage(pages.length);
      if (page === undefined || page.dueTimes.length === 0) return pages;
      pages.push(page);
    }
  }

  async #readPage(number: number): Promise<StoredPage | undefined> {
    const { records, subjectPrefix, time } = this.#options;
    const message = await records.get(subjectPrefix + number);
    if (message === undefined) return undefined;
    const page = decodePage(message.data);
    // Apply the clock skew correction only if it makes due times earlier. Some entries may already be correct, and an
    // early activation is harmless.
    const aheadMs = Math.max(0, time.writerClockAheadMs(message));
    return page && { ...page, dueTimes: page.dueTimes.map(([token, dueMs]) => [token, dueMs - aheadMs]) };
  }

  #addStoredPage({ version, dueTimes }: StoredPage): void {
    const page = this.#addPage();
    page.version = version;
    for (const [token, dueMs] of dueTimes) {
      // A former owner's late write can leave a token in two pages. Keep the earlier time, so that no timer is missed.
      const existingDueMs = this.#pageByToken.get(token)?.dueTimes.get(token) ?? Number.POSITIVE_INFINITY;
      if (existingDueMs <= dueMs) this.#dirtyPages.add(page);
      else {
        this.#remove(token);
        this.#put(page, token, dueMs);
      }
    }
  }

  #addPage(): Page {
    const page = { number: this.#pages.length, dueTimes: new Map(), bytes: 0, version: 0 };
    this.#pages.push(page);
    return page;
  }

  #findPageWithSpace(): Page {
    const bytesMax = Math.min(pageBytesMax, this.#options.maxPayload / 2);
    if (this.#insertionPage === undefined || this.#insertionPage.bytes === 0 || this.#insertionPage.bytes >= bytesMax)
      this.#insertionPage = this.#pages.find(({ bytes }) => bytes < bytesMax / 2) ?? this.#addPage();
    return this.#insertionPage;
  }

  #put(page: Page, token: string, dueMs: number): void {
    if (!page.dueTimes.has(token)) page.bytes += entryOverheadBytes + token.length;
    page.dueTimes.set(token, dueMs);
    this.#pageByToken.set(token, page);
  }

  #remove(token: string): void {
    const page = this.#pageByToken.get(token);
    if (page === undefined) return;
    page.dueTimes.delete(token);
    page.bytes -= entryOverheadBytes + token.length;
    this.#pageByToken.delete(token);
    this.#dirtyPages.add(page);
  }
}
