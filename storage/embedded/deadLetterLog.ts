/**
 * Stores the dead letters (events that could not be delivered or handled) of one named kind of actor in a local store.
 * Each is an entry `letter.<name>.<number>.<token>`, where the token is the actor's encoded key.
 */
import { type AddedDeadLetters, type DeadLetterLog, deadLetterLimits, type NewDeadLetter } from '../actorStorage.ts';
import { EvictionCandidates } from '../deadLetterEviction.ts';
import type { Store, StoreValue } from '../store.ts';
import { deleteAll } from './storeAccess.ts';

export const deadLetterPrefix = 'letter.';
const radix = 36;
/** Numbers are padded so that they sort as text. */
const numberDigits = 8;
/**
 * The number of ids kept for deduplication. Duplicates come only from retries after a crash, so recent ids are enough.
 */
const idsMax = 1_000;

/** The stored summary of the log. It is a type alias, because an interface is not assignable to `StoreValue`. */
type LogTotals = {
  /** The number of the newest dead letter, even if it has been removed. */
  readonly last: number;
  readonly bytes: number;
  /** `<token> <id>` of the newest dead letters. */
  readonly ids?: readonly string[];
};

const totalsPrefix = 'letters.';

const sumBytes = (letters: readonly NewDeadLetter[]): number => letters.reduce((sum, { data }) => sum + data.length, 0);

/** Forgets which dead letters have been stored. After a restore, the same events may rightly fail again. */
export const clearDeadLetterIds = (store: Store): void => {
  for (const key of store.keys(totalsPrefix)) {
    const totals = store.get(key) as LogTotals | undefined;
    if (totals?.ids !== undefined) store.put(key, { ...totals, ids: [] });
  }
};

export class LocalDeadLetterLog implements DeadLetterLog {
  readonly #store: Store;
  readonly #prefix: string;
  readonly #totalsKey: string;
  /** The sorted keys of all dead letters, cached on first use. */
  #keys: readonly string[] | undefined;
  readonly #candidates = new EvictionCandidates();

  constructor(store: Store, name: string) {
    this.#store = store;
    this.#prefix = `${deadLetterPrefix}${name}.`;
    this.#totalsKey = totalsPrefix + name;
  }

  async add(token: string, letters: readonly NewDeadLetter[]): Promise<AddedDeadLetters> {
    const storedIds = new Set(this.#totals.ids);
    const newLetters = [...new Map(letters.map((letter) => [letter.id, letter])).values()].filter(
      ({ id }) => !storedIds.has(`${token} ${id}`),
    );
    const refused: NewDeadLetter[] = [];
    const expectedCount = this.#listKeys().length + newLetters.length;
    if (this.#findExceededLimit(token, newLetters) === undefined) this.#append(token, newLetters);
    else
      for (const letter of newLetters) {
        if (this.#makeSpace(token, letter)) this.#append(token, [letter]);
        else refused.push(letter);
      }
    return { refused, evictedCount: expectedCount - refused.length - this.#listKeys().length };
  }

  #append(token: string, letters: readonly NewDeadLetter[]): void {
    if (letters.length === 0) return;
    const totals = this.#totals;
    const keyOf = (number: number): string =>
      `${this.#prefix}${number.toString(radix).padStart(numberDigits, '0')}.${token}`;
    const entries: Record<string, StoreValue> = Object.fromEntries(
      letters.map(({ data }, index) => [keyOf(totals.last + index + 1), data]),
    );
    const newTotals = {
      last: totals.last + letters.length,
      bytes: totals.bytes + sumBytes(letters),
      ids: [...(totals.ids ?? []), ...letters.map(({ id }) => `${token} ${id}`)].slice(-idsMax),
    };
    const earlierKeys = this.#listKeys();
    this.#store.putAll({ ...entries, [this.#totalsKey]: newTotals });
    this.#keys = [...earlierKeys, ...Object.keys(entries)];
  }

  #findExceededLimit(token: string, added: readonly NewDeadLetter[]): 'actor' | 'log' | undefined {
    const { count, countPerActor, bytes } = deadLetterLimits;
    const storedCount = this.#listKeys().length;
    if (this.#listKeys(token).length + added.length > countPerActor) return 'actor';
    const hasTooManyBytes = storedCount > 0 && this.#totals.bytes + sumBytes(added) > bytes;
    return storedCount + added.length > count || hasTooManyBytes ? 'log' : undefined;
  }

  /** Evicts dead letters until a new one fits. Returns false if too few of them may be evicted. */
  #makeSpace(token: string, letter: NewDeadLetter): boolean {
    for (;;) {
      const limit = this.#findExceededLimit(token, [letter]);
      if (limit === undefined) return true;
      this.#updateCandidates();
      const number = this.#candidates.take(letter.data, limit === 'actor' ? token : undefined);
      if (number === undefined) return false;
      this.#delete(this.#keysOf(number));
    }
  }

  #updateCandidates(): void {
    const keys = this.#listKeys();
    this.#candidates.resetIfOutdated(this.#totals.last);
    const lastSeenIndex = keys.findLastIndex((key) => this.#parseNumber(key) <= this.#candidates.lastNumber);
    for (const key of keys.slice(lastSeenIndex + 1)) {
      const data = this.#store.get(key) as Uint8Array | undefined;
      if (data !== undefined) this.#candidates.add(this.#parseNumber(key), this.#parseToken(key), data);
    }
  }

  async next(after: number, token?: string) {
    const keys = this.#listKeys(token);
    // The keys are sorted by number. A binary search keeps the listing of all letters from taking quadratic time.
    let start = 0;
    for (let end = keys.length; start < end; ) {
      const middle = (start + end) >> 1;
      if (this.#parseNumber(keys[middle] ?? '') > after) end = middle;
      else start = middle + 1;
    }
    for (let index = start; index < keys.length; index++) {
      const key = keys[index] ?? '';
      // A damaged entry reads as undefined, and must not hide the entries after it.
      const data = this.#store.get(key);
      if (data !== undefined) return { number: this.#parseNumber(key), data: data as Uint8Array };
    }
    return undefined;
  }

  async remove(number: number): Promise<boolean> {
    const keys = this.#keysOf(number);
    this.#delete(keys);
    return keys.length > 0;
  }

  async count(token?: string): Promise<number> {
    return this.#listKeys(token).length;
  }

  async extent() {
    return { lastNumber: this.#totals.last, count: await this.count() };
  }

  async removeAll(token: string): Promise<void> {
    this.#delete(this.#listKeys(token));
    const { ids = [], ...totals } = this.#totals;
    // The ids contain the actor's key, which must not outlive the actor.
    const remainingIds = ids.filter((id) => !id.startsWith(`${token} `));
    if (remainingIds.length < ids.length) this.#store.put(this.#totalsKey, { ...totals, ids: remainingIds });
  }

  get #totals(): LogTotals {
    return (this.#store.get(this.#totalsKey) ?? { last: 0, bytes: 0 }) as LogTotals;
  }

  #listKeys(token?: string): readonly string[] {
    this.#keys ??= this.#store.keys(this.#prefix);
    if (token === undefined) return this.#keys;
    return this.#keys.filter((key) => this.#parseToken(key) === token);
  }

  #keysOf(number: number): readonly string[] {
    return this.#listKeys().filter((key) => this.#parseNumber(key) === number);
  }

  #parseToken(key: string): string {
    return key.slice(this.#prefix.length + numberDigits + 1);
  }

  #parseNumber(key: string): number {
    return Number.parseInt(key.slice(this.#prefix.length, this.#prefix.length + numberDigits), radix);
  }

  #delete(keys: readonly string[]): void {
    if (keys.length === 0) return;
    const deletedKeys = new Set(keys);
    let { bytes } = this.#totals;
    for (const key of keys) bytes -= (this.#store.get(key) as Uint8Array | undefined)?.length ?? 0;
    deleteAll(this.#store, keys);
    this.#store.put(this.#totalsKey, { ...this.#totals, bytes: Math.max(0, bytes) });
    this.#keys = this.#listKeys().filter((key) => !deletedKeys.has(key));
  }
}
