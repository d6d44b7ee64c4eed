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

/** Matches every call and every assignment in source code, and some harmless text as well. */
const callOrAssignmentPattern = /[^\s=>(,:?+*&|[{-]\s*[(`]|[^=!<>]=[^=>]/;

/**
 * Returns false if the argument of an `assign` cannot put an object into the context in place, because its functions
 * contain neither a call nor an assignment. That spares most of them the two passes of `trackInsertions`.
 */
export const mayInsertInPlace = (assignment: object): boolean =>
  (typeof assignment === 'function' ? [assignment] : Object.values(assignment)).some(
    (part) => typeof part === 'function' && callOrAssignmentPattern.test(String(part)),
  );

/**
 * Notes which objects a context holds. The returned function replaces each object that has since been put into the
 * context in place with a copy.
 * @param sharedFields the top-level fields whose objects are not copied
 */
export const trackInsertions = (context: Fields, sharedFields: readonly string[]): (() => void) => {
  const ownedObjects: object[] = [];
  const visitAll = (visit: (part: object) => object): void => {
    mapFields(context, visit, sharedFields);
    // The limit ends a circular context, which the encoder will refuse.
    for (const object of ownedObjects) if (ownedObjects.length < itemsMax) mapParts(object, visit);
  };
  visitAll((part) => {
    ownedObjects.push(part);
    return part;
  });
  return () => {
    let index = 0;
    let copier: ChangeCopier | undefined;
    // A set of the objects is slow to build, and is not needed while they appear in the same order as before.
    visitAll((part) => {
      if (part === ownedObjects[index++]) return part;
      copier ??= new ChangeCopier(ownedObjects);
      return copier.copy(part, undefined, 0) as object;
    });
  };
};

const mapFields = (fields: Fields, map: (part: object) => object, skippedNames?: readonly string[]): void => {
  for (const name in fields) {
    const part = fields[name];
    const mapped = isObject(part) && !skippedNames?.includes(name) ? map(part) : undefined;
    if (mapped !== undefined && mapped !== part) Reflect.set(fields, name, mapped);
  }
};

/** Replaces the objects directly inside a container. It writes only what has changed, because the rest may be frozen. */
const mapParts = (container: object, map: (part: object) => object): void => {
  if (Array.isArray(container)) mapItems(container, map);
  else if (isPlainObject(container)) mapFields(container as Fields, map);
  else if (isMap(container) || isSet(container)) {
    const keys = [...container.keys()];
    const items = isMap(container) ? [...container.values()] : [];
    if (mapItems(keys, map) + mapItems(items, map) === 0) return;
    // A new key keeps its position only if all entries are added again.
    container.clear();
    for (const [index, key] of keys.entries())
      if ('add' in container) container.add(key);
      else container.set(key, items[index]);
  }
};

/** Returns how many items it has replaced. */
const mapItems = (items: unknown[], map: (part: object) => object): number => {
  let replacedCount = 0;
  for (let index = 0; index < items.length; index++) {
    const item = items[index];
    const mapped = isObject(item) ? map(item) : undefined;
    if (mapped !== undefined && mapped !== item && Reflect.set(items, index, mapped)) replacedCount++;
  }
  return replacedCount;
};

class ChangeCopier {
  readonly #copies = new Map<object, unknown>();
  #itemCount = 0;

  /** @param ownedObjects are never copied */
  constructor(ownedObjects: readonly object[] = []) {
    for (const object of ownedObjects) this.#copies.set(object, object);
  }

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
