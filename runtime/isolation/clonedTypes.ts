/**
 * Preserves the types of values that are sent between an isolated actor's thread or process and its supervisor.
 *
 * Structured clone turns a `Buffer` into a `Uint8Array`, and drops an error's name and fields. It preserves the
 * identity of the objects in one message, so the sender lists such objects next to the message, and the receiver repairs
 * them in place.
 */

import { isError, isMap, isSet } from '../../protocol/valueTypes.ts';
import { decodeValue, encodeThrown } from '../core/state/values.ts';

/** An object whose type must be restored after structured cloning: a `Buffer`, or an error paired with its encoding. */
export type TypeHint = readonly [value: object, encodedError?: unknown];

export const collectTypeHints = (message: object): readonly TypeHint[] => {
  const notes: TypeHint[] = [];
  // A set serves as the work queue: iteration also visits objects that are added later, and visits each only once.
  const objects = new Set<object>([message]);
  for (const value of objects) {
    if (Buffer.isBuffer(value)) notes.push([value]);
    else if (isError(value)) notes.push([value, encodeThrown(value, 'transport')]);
    else for (const part of childValuesOf(value)) if (typeof part === 'object' && part !== null) objects.add(part);
  }
  return notes;
};

const childValuesOf = (value: object): Iterable<unknown> => {
  if (Array.isArray(value) || isSet(value) || isMap(value)) return value;
  return ArrayBuffer.isView(value) ? [] : Object.values(value);
};

export const restoreTypes = (hints: readonly TypeHint[]): void => {
  for (const [value, encodedError] of hints) {
    if (encodedError === undefined) Object.setPrototypeOf(value, Buffer.prototype);
    else repairError(value, decodeValue(encodedError) as Error);
  }
};

const repairError = (clone: object, original: Error): void => {
  // Copy values instead of accessors. The getters of a `DOMException`, and of `stack` in newer versions of Node.js,
  // fail on any other object.
  Object.setPrototypeOf(clone, original instanceof DOMException ? Error.prototype : Object.getPrototypeOf(original));
  for (const name of ['name', 'message', ...Object.getOwnPropertyNames(original)]) {
    const enumerable = Object.prototype.propertyIsEnumerable.call(original, name);
    Object.defineProperty(clone, name, {
      value: Reflect.get(original, name),
      enumerable,
      writable: true,
      configurable: true,
    });
  }
};
