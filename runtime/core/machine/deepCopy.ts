/** Copies a context, so that changing the copy leaves the original as it is. This file also runs in the browser. */
import { isDate, isMap, isPlainObject, isSet } from '../../../protocol/valueTypes.ts';

/**
 * Deep-copies everything that an `assign` could mutate by mistake. Class instances are not copied, because a copy would
 * lack their private fields.
 */
export const deepCopy = (value: unknown, copies = new Map<unknown, unknown>()): unknown => {
  if (typeof value !== 'object' || value === null) return value;
  if (copies.has(value)) return copies.get(value);
  const cacheCopy = <T>(copy: T): T => {
    copies.set(value, copy);
    return copy;
  };
  if (Array.isArray(value)) {
    const copy: unknown[] = cacheCopy([]);
    for (const item of value) copy.push(deepCopy(item, copies));
    shareOtherProperties(value, copy);
    return Object.setPrototypeOf(copy, Object.getPrototypeOf(value) as object | null);
  }
  if (isMap(value)) {
    const copy = cacheCopy(new Map<unknown, unknown>());
    for (const [key, item] of value) copy.set(deepCopy(key, copies), deepCopy(item, copies));
    return copy;
  }
  if (isSet(value)) {
    const copy = cacheCopy(new Set<unknown>());
    for (const item of value) copy.add(deepCopy(item, copies));
    return copy;
  }
  if (isDate(value)) return cacheCopy(new Date(value));
  if (ArrayBuffer.isView(value) && !(value instanceof DataView)) return cacheCopy(copyTypedArray(value));
  if (!isPlainObject(value)) return value;
  const copy: Record<string, unknown> = cacheCopy(Object.create(Object.getPrototypeOf(value) as object | null));
  for (const [key, item] of Object.entries(value)) {
    const field = deepCopy(item, copies);
    // An assignment is much faster, but an inherited name such as `__proto__` would intercept it.
    if (key in copy)
      Object.defineProperty(copy, key, { value: field, enumerable: true, writable: true, configurable: true });
    else copy[key] = field;
  }
  shareOtherProperties(value, copy);
  return copy;
};

/** Adds the properties that are not plain data, such as symbols and the `groups` of a regular expression's match. */
const shareOtherProperties = (source: object, copy: object): void => {
  for (const key of Reflect.ownKeys(source)) {
    const descriptor = Object.hasOwn(copy, key) ? undefined : Object.getOwnPropertyDescriptor(source, key);
    if (descriptor !== undefined) Object.defineProperty(copy, key, descriptor);
  }
};

/** Copies a typed array, unless it views shared memory. `Buffer` overrides `slice` with a version that does not copy. */
const copyTypedArray = (bytes: ArrayBufferView): unknown =>
  bytes.buffer[Symbol.toStringTag] === 'SharedArrayBuffer' ? bytes : Uint8Array.prototype.slice.call(bytes);
