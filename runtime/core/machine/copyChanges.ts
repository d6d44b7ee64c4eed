/**
 * Copies what the application's code has introduced into a context. It may be a constant or part of an event, which
 * other actors hold too, and a change in place would then be stored in all of them.
 */
import { isBytes, isMap, isPlainObject, isSet } from '../../../protocol/valueTypes.ts';
import { itemCountOf, itemsMax } from '../../../storage/valueWeight.ts';
import { isBuiltInContainer } from '../state/thrownValues.ts';
import { deepCopy } from './deepCopy.ts';

type Fields = Record<string, unknown>;

/** The copy stops at this depth to avoid a stack overflow. The encoder rejects such deep values with a clear error. */
const depthMax = 200;

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

/**
 * Returns a deep copy of `value`, except for the parts that it shares with `previous`, which the actor already owns. The
 * cost therefore depends on the change and not on the whole value. Class instances and objects with methods stay shared,
 * because they are probably clients.
 */
export const copyChanges = <T>(value: T, previous?: unknown): T =>
  value === previous || !isObject(value) ? value : (new ChangeCopier().copy(value, previous, 0) as T);

class ChangeCopier {
  readonly #copies = new Map<object, unknown>();
  #itemCount = 0;

  copy(value: unknown, previous: unknown, depth: number): unknown {
    if (value === previous || !isObject(value) || depth > depthMax) return value;
    if (this.#copies.has(value)) return this.#copies.get(value);
    // The encoder will refuse such a value, and its copy could fill the heap before then.
    this.#itemCount += itemCountOf(value);
    if (this.#itemCount > itemsMax) return value;
    // The actor does not own the fields of a class instance, and their getters may throw.
    if (isPlainObject(value))
      return this.#copyFields(value, isPlainObject(previous) ? (previous as object) : {}, depth + 1);
    // The match of a regular expression is an array with further fields.
    if (Array.isArray(value))
      return 'index' in value
        ? deepCopy(value)
        : this.#copyItems(value, Array.isArray(previous) ? previous : [], depth + 1);
    if (!isBytes(value) && !isBuiltInContainer(value)) return value;
    return isMap(value) || isSet(value) ? this.#copyEntries(value, previous, depth + 1) : deepCopy(value);
  }

  #copyFields(value: object, previous: object, depth: number): object {
    const copy: Fields =
      Object.getPrototypeOf(value) === null ? Object.assign(Object.create(null), value) : { ...value };
    this.#copies.set(value, copy);
    for (const name of Object.keys(copy)) {
      const field = copy[name];
      if (typeof field === 'function') {
        this.#copies.set(value, value);
        return value;
      }
      if (isObject(field)) copy[name] = this.copy(field, (previous as Fields)[name], depth);
    }
    return copy;
  }

  #copyItems(value: readonly unknown[], previous: readonly unknown[], depth: number): unknown[] {
    const copy = value.slice();
    this.#copies.set(value, copy);
    let ownedItems: ReadonlySet<unknown> | undefined;
    for (let index = 0; index < copy.length; index++) {
      const item = copy[index];
      if (item === previous[index] || !isObject(item)) continue;
      // Sorting or filtering moves items. Appending is more common, and needs no search.
      if (index < previous.length) ownedItems ??= new Set(previous);
      if (!ownedItems?.has(item)) copy[index] = this.copy(item, previous[index], depth);
    }
    return copy;
  }

  #copyEntries(value: Map<unknown, unknown> | Set<unknown>, previous: unknown, depth: number): object {
    const copy = isMap(value) ? new Map<unknown, unknown>() : new Set<unknown>();
    this.#copies.set(value, copy);
    for (const [key, item] of value.entries()) {
      const isOwned = (isMap(previous) || isSet(previous)) && previous.has(key);
      const ownKey = isOwned ? key : this.copy(key, undefined, depth);
      if ('add' in copy) copy.add(ownKey);
      else copy.set(ownKey, this.copy(item, isMap(previous) ? previous.get(key) : undefined, depth));
    }
    return copy;
  }
}
