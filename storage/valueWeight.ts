/**
 * Lets an encoder refuse an oversized value before its copy has filled the heap. A small value can have a huge encoding,
 * because each reference to a shared object is encoded in full.
 *
 * A value's weight counts one for each character or byte, and `itemWeight` for each item, which takes far more memory to
 * copy. CBOR needs at least one byte for each of these, so no value that fits into a store reaches `weightMax`. A lighter
 * value is encoded completely, and its exact size is then compared with its own limit.
 */
import { isMap, isPlainObject, isSet } from '../protocol/valueTypes.ts';

export const itemWeight = 16;
export const itemsMax = 1_100_000;
export const weightMax = itemWeight * itemsMax;
export const oversizedText = 'is too large: it has more than 1 MB';

/** Returns the number of items directly inside a container. A field has two: its name and its value. */
export const itemCountOf = (value: object): number => {
  if (Array.isArray(value)) return value.length;
  if (isPlainObject(value)) return 2 * Object.keys(value).length;
  if (isMap(value)) return 2 * value.size;
  return isSet(value) ? value.size : 0;
};
