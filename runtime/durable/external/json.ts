/**
 * Converts states and replies to the values that JSON and tag-free CBOR share, for callers in other languages. Unlike
 * `toPlainData`, which prepares values for display, it neither truncates nor redacts text.
 */
import { toHex, utf8 } from '../../../protocol/bytes.ts';
import { sha256 } from '../../../protocol/crypto.ts';
import { isBytes, isDate, isError, isMap, isSet } from '../../../protocol/valueTypes.ts';

/**
 * Converts a value to JSON-compatible data. It must have no cycles or functions, which is true of every stored value.
 */
export const toWire = (value: unknown): unknown => {
  if (typeof value === 'bigint') return String(value);
  if (typeof value !== 'object' || value === null) return value ?? null;
  if (isBytes(value)) return toHex(value);
  if (isDate(value)) return value.toJSON();
  // Omit an error's stack, cause and other fields, which may reveal server internals.
  if (isError(value)) return { name: value.name, message: value.message };
  if (Array.isArray(value) || isMap(value) || isSet(value)) return Array.from(value, toWire);
  const fields = Object.entries(value).filter(([, field]) => field !== undefined);
  return Object.fromEntries(fields.map(([name, field]) => [name, toWire(field)]));
};

const digestBytes = 12;

/** Identifies a state by its JSON text, so that every process computes the same id for it. */
export const digestOf = (json: string): string => toHex(sha256(utf8(json)).subarray(0, digestBytes));
