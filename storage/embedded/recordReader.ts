/**
 * Reads and watches the records (states) of one kind of keyed actor in a local store. A record's key is a prefix
 * followed by its token, which is the actor's encoded key.
 */
import type { Clock } from '../../timing/clock.ts';
import { delay } from '../../timing/waiting.ts';
import type { RecordSource, RecordVisitor } from '../actorStorage.ts';
import { unreadableRecord } from '../distributed/layout.ts';
import type { Store, StoreValue } from '../store.ts';
import { getOr } from './storeAccess.ts';

/** A long scan yields to the event loop at this interval. */
const timeSliceMs = 20;
/** The number of records per read. It bounds a scan's memory use, because a record can be as large as a megabyte. */
const pageSize = 200;

/**
 * Reads a record. A damaged record is returned as `unreadableRecord`, because a missing one would restart its actor
 * from scratch.
 */
export const readRecord = (store: Store, key: string): Uint8Array | undefined =>
  getOr(store, key, unreadableRecord) as Uint8Array | undefined;

export class LocalRecordReader implements RecordSource {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #prefix: string;
  readonly #watchers = new Map<string, Set<(data: Uint8Array) => void>>();
  /** The last key that the first scan has read. It is undefined once that scan is complete. */
  #cursor: string | undefined = '';
  /** The tokens that have changed since the last scan. */
  readonly #changedTokens = new Set<string>();
  #sliceEndMs = 0;

  constructor(store: Store, clock: Clock, prefix: string) {
    this.#store = store;
    this.#clock = clock;
    this.#prefix = prefix;
  }

  /** Notifies the record's watchers of a commit, and marks the record for the next incremental scan. */
  onCommitted(token: string, data: Uint8Array | undefined): void {
    if (this.#cursor !== '') this.#changedTokens.add(token);
    if (data !== undefined) for (const onChange of this.#watchers.get(token) ?? []) onChange(data);
  }

  async get(token: string): Promise<Uint8Array | undefined> {
    return readRecord(this.#store, this.#prefix + token);
  }

  watch(token: string, onChange: (data: Uint8Array) => void): () => void {
    const watchers = this.#watchers.get(token) ?? new Set();
    this.#watchers.set(token, watchers.add(onChange));
    return () => {
      if (watchers.delete(onChange) && watchers.size === 0) this.#watchers.delete(token);
    };
  }

  /** Visits all records, without affecting what the next `scan` visits. */
  scanOnce(visitor: RecordVisitor): Promise<void> {
    return new LocalRecordReader(this.#store, this.#clock, this.#prefix).scan(visitor);
  }

  /** Visits all records on the first call, and afterwards those that have changed since the previous call. */
  async scan(visitor: RecordVisitor): Promise<void> {
    this.#sliceEndMs = this.#clock.elapsed() + timeSliceMs;
    while (this.#cursor !== undefined) {
      this.#cursor = this.#readPage(this.#cursor, visitor);
      await this.#yieldIfSliceEnded();
    }
    for (const token of this.#changedTokens) {
      visit(visitor, token, readRecord(this.#store, this.#prefix + token));
      this.#changedTokens.delete(token);
      await this.#yieldIfSliceEnded();
    }
  }

  /** Returns the last key of the page, or undefined if there are no more pages. */
  #readPage(after: string, visitor: RecordVisitor): string | undefined {
    const page = this.#store.next?.(this.#prefix, after, pageSize);
    // If the store has no paging, mark all records as changed, so that `scan` reads them one by one.
    if (page === undefined)
      for (const key of this.#store.keys(this.#prefix)) this.#changedTokens.add(key.slice(this.#prefix.length));
    for (const [key, data = unreadableRecord] of page ?? []) visit(visitor, key.slice(this.#prefix.length), data);
    return page?.at(-1)?.[0];
  }

  async #yieldIfSliceEnded(): Promise<void> {
    if (this.#clock.elapsed() < this.#sliceEndMs) return;
    await delay(this.#clock, 0);
    this.#sliceEndMs = this.#clock.elapsed() + timeSliceMs;
  }
}

const visit = (visitor: RecordVisitor, token: string, data: StoreValue | undefined): void => {
  if (data instanceof Uint8Array) visitor.set(token, data);
  else visitor.remove(token);
};
