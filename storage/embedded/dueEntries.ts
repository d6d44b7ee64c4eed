/**
 * The store entries that hold each actor's due time, at which it must be activated for a timer or a task. If the store
 * indexes these entries, each scan reads only the times in the near future.
 */
import { dueScanIntervalMs } from '../actorStorage.ts';
import { isStoreError } from '../errors.ts';
import { duePrefix, type Store, type StoreEntry } from '../store.ts';
import { getOr, readEntries } from './storeAccess.ts';

/** How far ahead a scan reads. Two scan intervals ensure that no due time is missed if the next scan is late. */
const lookAheadMs = 2 * dueScanIntervalMs;

export class DueEntries {
  /** Whether the store has due times beyond those that `scan` has returned. */
  hasUnreadDueTimes = false;
  readonly #store: Store;
  readonly #prefix: string;
  #scannedUntilMs: number | undefined;
  /**
   * The actors that may have a due-time entry in the store. For all other actors, a commit can skip clearing the entry.
   */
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
    this.hasUnreadDueTimes = dueIndex.hasAfter(this.#prefix, untilMs);
    this.#scannedUntilMs = untilMs;
    return entries;
  }

  /**
   * Reads a due time. A damaged entry counts as due now, so that the scan continues and the activation reports the
   * damage.
   */
  #read(key: string): StoreEntry[1] {
    try {
      return getOr(this.#store, key, 0);
    } catch (error) {
      if (!isStoreError(error, 'STORE_UNREADABLE')) throw error;
      return 0;
    }
  }

  /**
   * Records whether a newly loaded actor has a due time beyond the scanned range, which its next commit may have to
   * clear.
   */
  onLoaded(token: string): void {
    if (this.hasUnreadDueTimes && typeof this.#read(this.keyOf(token)) === 'number')
      this.#tokensWithDueTime?.add(token);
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
