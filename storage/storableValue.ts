/** Checks the values of store entries. It is separate from entries.ts, so that isolated actors need not load CBOR. */
import { isBytes, isPlainObject } from '../protocol/valueTypes.ts';
import { StoreError } from './errors.ts';
import { itemWeight, oversizedText, weightMax } from './valueWeight.ts';

/** Maximum nesting depth of a value. It is more than any state needs, and safe for the stack. */
const valueDepthMax = 32;

/**
 * Describes the first part of `value` that would not survive a round trip, beginning with its path, or returns
 * undefined if there is none.
 */
const findUnstorable = (value: unknown, depth: number, total: { weight: number }): string | undefined => {
  const type = typeof value;
  total.weight += itemWeight + (typeof value === 'string' || isBytes(value) ? value.length : 0);
  if (total.weight > weightMax) return ` ${oversizedText}`;
  if (type === 'undefined' || type === 'function' || type === 'symbol') return ` is ${type}`;
  if (typeof value !== 'object' || value === null || isBytes(value)) return undefined;
  if (depth === valueDepthMax) return ` is nested more than ${valueDepthMax} deep`;
  const isList = Array.isArray(value);
  if (!isList && !isPlainObject(value)) return ' is not a plain object';
  if (!isList && Object.hasOwn(value, '__proto__')) return ' has a field named __proto__';
  for (const name of isList ? value.keys() : Object.keys(value)) {
    const problem = findUnstorable((value as Record<string | number, unknown>)[name], depth + 1, total);
    if (problem !== undefined) return total.weight > weightMax ? problem : `.${name}${problem}`;
  }
  return undefined;
};

export const invalidValueError = (file: string, key: string, problem: string, details?: object): StoreError =>
  new StoreError('STORE_INVALID', file, `${key}: ${problem}`, undefined, { problem, ...details });

/** Returns `value`. @throws StoreError `STORE_INVALID` if a store cannot hold it */
export const checkValue = <T>(file: string, key: string, value: T): T => {
  const problem = findUnstorable(value, 0, { weight: 0 });
  if (problem) throw invalidValueError(file, key, `value${problem}`);
  return value;
};
