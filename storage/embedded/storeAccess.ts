/**
 * Uses the optional operations of a store, with slower equivalents for an application's own `Store` that lacks them.
 */
import type { Store, StoreEntry, StoreValue } from '../store.ts';

const pageSize = 1_000;

/** Writes and deletes entries, atomically if the store can. */
export const writeAll = (
  store: Store,
  entries: Readonly<Record<string, StoreValue>>,
  deletedKeys: readonly string[],
): void => {
  if (deletedKeys.length > 0 && store.writeAll !== undefined) {
    store.writeAll(entries, deletedKeys);
    return;
  }
  store.putAll(entries);
  if (deletedKeys.length > 0 && store.deleteAll !== undefined) store.deleteAll(deletedKeys);
  else for (const key of deletedKeys) store.delete(key);
};

export const deleteAll = (store: Store, keys: readonly string[]): void => {
  if (keys.length > 0) writeAll(store, {}, keys);
};

/** Reads a value, and tells a damaged entry from a missing one if the store can. */
export const getOr = (
  store: Pick<Store, 'get' | 'getOr'>,
  key: string,
  ifDamaged: StoreValue,
): StoreValue | undefined => (store.getOr === undefined ? store.get(key) : store.getOr(key, ifDamaged));

export function* readEntries(store: Store, prefix: string): Iterable<StoreEntry> {
  if (store.next === undefined) {
    for (const key of store.keys(prefix)) yield [key, store.get(key)];
    return;
  }
  for (let after: string | undefined = ''; after !== undefined; ) {
    const page = store.next(prefix, after, pageSize);
    yield* page;
    after = page.at(-1)?.[0];
  }
}

/** Yields the keys with this prefix in lists of up to `count`. The store may change between two lists. */
export function* readKeyBatches(store: Store, prefix: string, count: number): Iterable<readonly string[]> {
  if (store.nextKeys === undefined) {
    const keys = store.keys(prefix);
    for (let start = 0; start < keys.length; start += count) yield keys.slice(start, start + count);
    return;
  }
  for (let after: string | undefined = ''; after !== undefined; ) {
    const keys = store.nextKeys(prefix, after, count);
    if (keys.length > 0) yield keys;
    after = keys[count - 1];
  }
}
