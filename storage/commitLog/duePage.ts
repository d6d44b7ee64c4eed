/** One page of a due index (dueIndex.ts). A page that is not loaded keeps only a summary of its entries in memory. */
import { z } from 'zod';
import { decodeCbor } from '../../bus/codec.ts';
import { encodePlain } from '../cborWriter.ts';
import { correctDueMs, isQueuePosition } from '../dueTimes.ts';

/** Maximum encoded size of an index entry, excluding its token. */
const entryOverheadBytes = 12;

const pageSchema = z.object({ version: z.int(), dueTimes: z.array(z.tuple([z.string(), z.number()])) });
export type StoredPage = z.infer<typeof pageSchema>;

export const decodePage = (data: Uint8Array): StoredPage | undefined => {
  try {
    return pageSchema.parse(decodeCbor(data));
  } catch {
    // A damaged page counts as missing, which makes the owner rebuild the index.
    return undefined;
  }
};

export class DuePage {
  readonly number: number;
  /** The due times by token, or undefined while the page is not loaded. */
  dueTimes: Map<string, number> | undefined = new Map();
  bytes = 0;
  /**
   * Incremented by each write of the page. The log stores the sum of all versions, so a stale page makes the sum too
   * low.
   */
  version = 0;
  /** The earliest due time of a page that is not loaded. */
  earliestMs = Number.POSITIVE_INFINITY;
  /** How far the stored times are ahead of this process's clock. */
  aheadMs = 0;

  constructor(number: number) {
    this.number = number;
  }

  load({ version, dueTimes }: StoredPage): void {
    this.version = version;
    this.dueTimes = new Map();
    this.bytes = 0;
    for (const [token, dueMs] of dueTimes) this.set(token, correctDueMs(dueMs, this.aheadMs));
  }

  /** Frees the entries of a saved page, unless it is empty or one of them is due by `nearMs`. */
  unloadIfDistant(nearMs: number): void {
    if (!this.dueTimes?.size) return;
    let earliestMs = Number.POSITIVE_INFINITY;
    for (const dueMs of this.dueTimes.values()) {
      if (dueMs <= nearMs || isQueuePosition(dueMs)) return;
      earliestMs = Math.min(earliestMs, dueMs);
    }
    this.earliestMs = earliestMs;
    this.dueTimes = undefined;
  }

  /** Sets a token's due time in a loaded page. */
  set(token: string, dueMs: number): void {
    if (this.dueTimes?.has(token) === false) this.bytes += entryOverheadBytes + token.length;
    this.dueTimes?.set(token, dueMs);
  }

  delete(token: string): void {
    if (this.dueTimes?.delete(token) === true) this.bytes -= entryOverheadBytes + token.length;
  }

  moveBack(setBackMs: number): void {
    this.aheadMs += setBackMs;
    this.earliestMs -= setBackMs;
    for (const [token, dueMs] of this.dueTimes ?? []) this.set(token, correctDueMs(dueMs, setBackMs));
  }

  /** Returns the next version of a loaded page. */
  encode(): Uint8Array {
    this.aheadMs = 0;
    return encodePlain({ version: ++this.version, dueTimes: [...(this.dueTimes ?? [])] } satisfies StoredPage);
  }
}
