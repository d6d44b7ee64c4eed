/**
 * The due times of a shard's checkpointed records, so that a new owner finds its timers without reading every record.
 * The index is a heap file: a token stays in its page until it has no due time, and each checkpoint rewrites the pages that
 * it has touched, with the same fencing as records. The changes of an interrupted checkpoint are still in the log.
 *
 * An entry may be too early or superfluous, which only activates an actor in vain. The index is never the only copy: it
 * is rebuilt from the records if a page is damaged, or if the head of the log does not vouch for it with a stamp.
 */

import { z } from 'zod';
import { decodeCbor } from '../../bus/codec.ts';
import { coalesced } from '../../timing/promises.ts';
import { encodePlain } from '../cborWriter.ts';
import { inParallel } from '../distributed/readAll.ts';
import type { RecordTime } from '../distributed/recordTime.ts';
import type { LogEntry } from './logEntry.ts';
import type { ShardScan } from './recordScan.ts';
import type { RecordStream, RecordVersion } from './recordStream.ts';

type Stamp = LogEntry['dueIndex'];

const pageBytesMax = 4_000;
/** The encoding of an entry adds at most this much to its token. */
const entryBytes = 12;
const concurrentReads = 16;

const pageSchema = z.object({ version: z.int(), dueTimes: z.array(z.tuple([z.string(), z.number()])) });
type StoredPage = z.infer<typeof pageSchema>;

interface Page {
  readonly number: number;
  readonly dueTimes: Map<string, number>;
  bytes: number;
  /** It grows with each write. The stamp holds the sum over all pages, which reveals an outdated one. */
  version: number;
}

interface DueIndexOptions {
  readonly records: RecordStream;
  readonly subjectPrefix: string;
  readonly time: RecordTime;
  readonly maxPayload: number;
  /** It changes when a loss is accepted, after which the pages and the records may be from different checkpoints. */
  readonly generation: number;
  readonly stamp: Stamp;
}

/** The part of a checkpoint that stores the index. */
export interface IndexUpdate {
  readonly pages: readonly RecordVersion[];
  readonly stamp: Stamp;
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
  /** The changes that were checkpointed while the index was invalid. They are newer than what a scan may return. */
  readonly #changesSinceInvalid = new Map<string, number | undefined>();
  #state: 'unread' | 'invalid' | 'valid' = 'unread';
  /** New tokens share a page, because actors that start together tend to change together. */
  #openPage: Page | undefined;

  constructor(options: DueIndexOptions) {
    this.#options = options;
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

  rebuild({ dueTimes, pageCount }: ShardScan): void {
    this.#state = 'valid';
    // Old pages are overwritten even if they stay empty, because they may hold the keys of deleted actors.
    while (this.#pages.length < pageCount) this.#dirtyPages.add(this.#addPage());
    for (const [token, { dueMs, timestamp }] of dueTimes)
      this.set(token, dueMs - this.#options.time.aheadMsOf(timestamp));
    for (const [token, dueMs] of this.#changesSinceInvalid) this.set(token, dueMs);
    this.#changesSinceInvalid.clear();
  }

  toMap(): Map<string, number> {
    return new Map(this.#pages.flatMap(({ dueTimes }) => [...dueTimes]));
  }

  /** Call it after `load`. Even an unchanged time rewrites its page, which fences a former owner's late write to it. */
  set(token: string, dueMs: number | undefined): void {
    if (this.#state !== 'valid') this.#changesSinceInvalid.set(token, dueMs);
    else if (dueMs === undefined || !Number.isFinite(dueMs)) this.#remove(token);
    else {
      const page = this.#pageByToken.get(token) ?? this.#findPageWithSpace();
      this.#put(page, token, dueMs);
      this.#dirtyPages.add(page);
    }
  }

  /**
   * Nothing may be set between this call and the update's `onSaved`.
   * @param hasSpace false in a full store, where the stamp is withdrawn until a later checkpoint can store the pages
   */
  prepareUpdate(hasSpace: boolean): IndexUpdate {
    const { subjectPrefix, time, generation } = this.#options;
    if (this.#state !== 'valid' || (!hasSpace && this.#dirtyPages.size > 0)) return { pages: [], stamp: undefined };
    const pages = Array.from(this.#dirtyPages, (page) => ({
      subject: subjectPrefix + page.number,
      data: encodePlain({ version: ++page.version, dueTimes: [...page.dueTimes] } satisfies StoredPage),
      headers: () => time.clockHeaders(),
    }));
    const pageCount = this.#pages.findLastIndex(({ bytes }) => bytes > 0) + 1;
    const stamp = { generation, pageCount, versionSum: sumVersions(this.#pages.slice(0, pageCount)) };
    return { pages, stamp, onSaved: () => this.#dirtyPages.clear() };
  }

  async #readPages(): Promise<readonly StoredPage[] | undefined> {
    const { stamp, generation } = this.#options;
    if (stamp?.generation !== generation) return undefined;
    const results = Array.from<StoredPage | undefined>({ length: stamp.pageCount });
    await inParallel([...results.keys()], concurrentReads, async (number) => {
      results[number] = await this.#readPage(number);
    });
    const pages = results.filter((page) => page !== undefined);
    if (pages.length < stamp.pageCount || sumVersions(pages) < stamp.versionSum) return undefined;
    // An interrupted checkpoint may have added pages, from which a later deletion has to remove its key.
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
    // The writer's clock may have been right for the older entries, so the correction never makes one later.
    const aheadMs = Math.max(0, time.aheadMsOf(message));
    return page && { ...page, dueTimes: page.dueTimes.map(([token, dueMs]) => [token, dueMs - aheadMs]) };
  }

  #addStoredPage({ version, dueTimes }: StoredPage): void {
    const page = this.#addPage();
    page.version = version;
    for (const [token, dueMs] of dueTimes) {
      // A former owner's late write can leave a token in two pages. The earlier time is the safe one.
      const duplicateMs = this.#pageByToken.get(token)?.dueTimes.get(token) ?? Number.POSITIVE_INFINITY;
      if (duplicateMs <= dueMs) this.#dirtyPages.add(page);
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
    if (this.#openPage === undefined || this.#openPage.bytes === 0 || this.#openPage.bytes >= bytesMax)
      this.#openPage = this.#pages.find(({ bytes }) => bytes < bytesMax / 2) ?? this.#addPage();
    return this.#openPage;
  }

  #put(page: Page, token: string, dueMs: number): void {
    if (!page.dueTimes.has(token)) page.bytes += entryBytes + token.length;
    page.dueTimes.set(token, dueMs);
    this.#pageByToken.set(token, page);
  }

  #remove(token: string): void {
    const page = this.#pageByToken.get(token);
    if (page === undefined) return;
    page.dueTimes.delete(token);
    page.bytes -= entryBytes + token.length;
    this.#pageByToken.delete(token);
    this.#dirtyPages.add(page);
  }
}
