/** The stored due times of one definition. If the store indexes them, only those in the near future are read. */
import { dueScanIntervalMs } from '../actorStorage.ts';
import { isStoreError } from '../errors.ts';
import { duePrefix, type Store, type StoreEntry } from '../store.ts';
import { getOr, readEntries } from './storeAccess.ts';

/** This leaves time to activate an actor early, even if the next scan is late. */
const lookAheadMs = 2 * dueScanIntervalMs;

export class DueEntries {
  /** Whether the store has due times beyond those that `scan` has returned. */
  hasLater = false;
  readonly #store: Store;
  readonly #prefix: string;
  #scannedUntilMs: number | undefined;
  /** Of the actors that were scanned or loaded, those whose entry may be set. It spares other commits a second row. */
  #tokensWithDueTime: Set<string> | undefined;

  constructor(store: Store, name: string) {
    this.#store = store;
    this.#prefix = `${duePrefix}${name}.`;
  }

  keyOf(token: string): string {
    return this.#prefix + token;
  }

  scan(nowMs: number): ReadonlyMap<string, number> {
    const dueTimes = new Map<string, number>();
    // An actor whose entry is damaged is activated at once, and then finds its due time in its record.
    for (const [key, dueMs = 0] of this.#readUntil(nowMs + lookAheadMs))
      if (typeof dueMs === 'number') dueTimes.set(key.slice(this.#prefix.length), dueMs);
    this.#tokensWithDueTime ??= new Set();
    for (const token of dueTimes.keys()) this.#tokensWithDueTime.add(token);
    return dueTimes;
  }

  #readUntil(untilMs: number): Iterable<StoreEntry> {
    const { dueIndex } = this.#store;
    if (dueIndex === undefined) return readEntries(this.#store, this.#prefix);
    const keys = dueIndex.keysBetween(this.#prefix, this.#scannedUntilMs, untilMs);
    const entries = keys.map((key): StoreEntry => [key, this.#read(key)]);
    this.hasLater = dueIndex.hasAfter(this.#prefix, untilMs);
    this.#scannedUntilMs = untilMs;
    return entries;
  }

  /** A damaged part of the file must not hide the due times of other actors. The activation reports it. */
  #read(key: string): StoreEntry[1] {
    try {
      return getOr(this.#store, key, 0);
    } catch (error) {
      if (!isStoreError(error, 'STORE_UNREADABLE')) throw error;
      return 0;
    }
  }

  /** Must be called when an actor is loaded, because the scans may not have reached its due time. */
  onLoaded(token: string): void {
    if (this.hasLater && typeof this.#read(this.keyOf(token)) === 'number') this.#tokensWithDueTime?.add(token);
  }

  /** Returns whether a commit with this due time has to write the actor's entry. */
  prepareWrite(token: string, dueMs: number | undefined): boolean {
    if (dueMs !== undefined) this.#tokensWithDueTime?.add(token);
    return this.#tokensWithDueTime?.has(token) !== false;
  }

  onCleared(token: string): void {
    this.#tokensWithDueTime?.delete(token);
  }
}
