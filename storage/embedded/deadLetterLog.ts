/**
 * Stores the dead letters (events that could not be delivered or handled) of one named kind of actor in a local store.
 * Each is an entry `letter.<name>.<number>.<token>`, where the token is the actor's encoded key. The oldest are deleted
 * when a limit is exceeded.
 */
import { type DeadLetterLog, deadLetterLimits, type NewDeadLetter } from '../actorStorage.ts';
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

  constructor(store: Store, name: string) {
    this.#store = store;
    this.#prefix = `${deadLetterPrefix}${name}.`;
    this.#totalsKey = totalsPrefix + name;
  }

  async add(token: string, letters: readonly NewDeadLetter[]): Promise<void> {
    let { last, bytes } = this.#totals;
    const ids = new Set(this.#totals.ids);
    const entries: Record<string, StoreValue> = {};
    for (const { id, data } of letters) {
      if (ids.has(`${token} ${id}`)) continue;
      ids.add(`${token} ${id}`);
      entries[`${this.#prefix}${(++last).toString(radix).padStart(numberDigits, '0')}.${token}`] = data;
      bytes += data.length;
    }
    const earlierKeys = this.#listKeys();
    this.#store.putAll({ ...entries, [this.#totalsKey]: { last, bytes, ids: [...ids].slice(-idsMax) } });
    this.#keys = [...earlierKeys, ...Object.keys(entries)];
    this.#delete(this.#listKeys(token).slice(0, -deadLetterLimits.countPerActor));
    this.#delete(this.#listKeys().slice(0, -deadLetterLimits.count));
    while (this.#totals.bytes > deadLetterLimits.bytes && this.#keys.length > 0) this.#delete(this.#keys.slice(0, 1));
  }

  async next(after: number, token?: string) {
    for (const key of this.#listKeys(token)) {
      const number = this.#parseNumber(key);
      // A damaged entry reads as undefined, and must not hide the entries after it.
      const data = number > after ? this.#store.get(key) : undefined;
      if (data !== undefined) return { number, data: data as Uint8Array };
    }
    return undefined;
  }

  async remove(number: number): Promise<boolean> {
    const keys = this.#listKeys().filter((key) => this.#parseNumber(key) === number);
    this.#delete(keys);
    return keys.length > 0;
  }

  async count(token?: string): Promise<number> {
    return this.#listKeys(token).length;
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
    return this.#keys.filter((key) => key.slice(this.#prefix.length + numberDigits + 1) === token);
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
