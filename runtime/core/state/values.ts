/**
 * Converts the values in contexts and events to plain data for the store and the bus, and back.
 *
 * Format: plain data is unchanged. A `Date`, `Map`, `Set`, `Error` or `undefined`
 * list item becomes a *tagged object*, whose field `$isochron` names the type.
 *
 * An `undefined` field is not tagged. Instead, a stored
 * state lists the paths of such fields in `$undefined`, and an event uses CBOR's own `undefined`.
 *
 * CBOR cannot preserve a `Buffer`, a negative zero or a lone surrogate. Each is wrapped in an object with the tag
 * `Object`. Its field `as` names the exact type, and `value` holds a plain approximation.
 */

import { errorText } from '../../../protocol/errors.ts';
import { isBytes, isDate, isError, isMap, isPlainObject } from '../../../protocol/valueTypes.ts';
import type { StoreValue } from '../../../storage/store.ts';
import { itemWeight, oversizedText, weightMax } from '../../../storage/valueWeight.ts';
import { isActorRef } from '../machine/xstatePrivate.ts';
import { ErrorParts, errorClasses, isBuiltInContainer, type ThrownValueUse, toStorableThrown } from './thrownValues.ts';

/** Thrown for a value that cannot be stored. The message gives the value's path and the reason. */
export class UnstorableError extends Error {}

/** Ends the copy of a value that is certain to exceed every size limit. */
export class OversizedError extends UnstorableError {}

type Fields = Record<string, unknown>;
type Path = readonly (string | number)[];

const typeField = '$isochron';
export const undefinedField = '$undefined';
/** The maximum nesting depth, which is slightly below the store's own limit. It also stops circular values. */
const depthMax = 28;
/** The starting depth for a whole state, so that the context inside it can use the full nesting limit. */
export const stateStartDepth = -1;
/**
 * At most this many `undefined` fields are recorded. Any others are restored as missing fields, which also read as
 * `undefined`.
 */
const undefinedPathsMax = 1_000;
const encodedUndefined = { [typeField]: 'undefined' };

/** CBOR needs at most this many bytes for a number, or for the header of any other item. */
const itemBytesMax = 9;
/** UTF-8 needs at most this many bytes for one UTF-16 code unit. */
const codeUnitBytesMax = 3;
/** The fields that mark the type of a `Date`, `Map` or `Set` need at most this many bytes. */
const tagBytesMax = 40;

const loneSurrogatePattern = /[\ud800-\udfff]/gu;

/**
 * Calls the native method, which is much faster than a regular expression. Node.js 20 has it, but the ES2023 types lack
 * it.
 */
const isWellFormed = (text: string): boolean => (text as string & { isWellFormed(): boolean }).isWellFormed();

const withoutLoneSurrogates = (text: string): string => text.replace(loneSurrogatePattern, '\ufffd');

const wrapWithExactType = (as: string, value: unknown): Fields => ({ [typeField]: 'Object', as, value });

export const isExactTypeWrapper = (value: object): boolean =>
  (value as Fields)[typeField] === 'Object' && 'as' in value;

export const isEncodedCollection = (value: object): value is { readonly value: readonly unknown[] } =>
  (value as Fields)[typeField] === 'Map' || (value as Fields)[typeField] === 'Set';

/**
 * Copies a value to plain data. The fast path `encodeIfPlain` (storage/cborWriter.ts) must refuse every value that this
 * class would change or reject.
 */
class Encoder {
  /** An upper bound of the copy's size in CBOR. It is infinite if the size is unknown. */
  bytesMax = 0;
  /** Whether the lengths of text and bytes count towards the size limit. The number of items always does. */
  limitsLengths = true;
  #weight = 0;
  readonly #path: (string | number)[];
  /** Collects the paths of `undefined` fields. Without it, they stay in the copy. */
  readonly #undefinedPaths: Path[] | undefined;
  /**
   * Whether the current value is inside a type-tagged object, such as an encoded `Map`. There, `undefined` is tagged
   * too.
   */
  #isTagged = false;

  constructor(root: Path, undefinedPaths?: Path[]) {
    this.#path = [...root];
    this.#undefinedPaths = undefinedPaths;
  }

  encode(value: unknown, depth: number): unknown {
    if (depth > depthMax) throw this.#unstorableError(`is circular or nested more than ${depthMax} levels deep`);
    this.#addWeight(1, typeof value === 'string' ? value.length : 0);
    this.bytesMax += typeof value === 'string' ? itemBytesMax + codeUnitBytesMax * value.length : itemBytesMax;
    if (typeof value === 'string') return isWellFormed(value) ? value : this.#encodeIllFormedText(value);
    if ((typeof value === 'number' && !Object.is(value, -0)) || typeof value === 'boolean' || value === null)
      return value;
    if (Array.isArray(value)) return this.#encodeList(value, depth);
    if (typeof value === 'object' && isPlainObject(value)) {
      const names = Object.keys(value);
      if (!needsEscaping(value as Fields, names)) return this.#encodeFields(value, names, depth);
    }
    return this.#encodeSpecial(value, depth);
  }

  #addWeight(itemCount: number, length: number): void {
    this.#weight += itemCount * itemWeight + (this.limitsLengths ? length : 0);
    if (this.#weight > weightMax) throw new OversizedError(`${this.#path[0] || 'the value'} ${oversizedText}`);
  }

  #encodeIllFormedText(text: string): Fields {
    this.bytesMax = Number.POSITIVE_INFINITY;
    const units: number[] = [];
    for (const { index } of text.matchAll(loneSurrogatePattern)) {
      this.#addWeight(2, 0);
      units.push(index, text.charCodeAt(index));
    }
    return { ...wrapWithExactType('String', withoutLoneSurrogates(text)), units };
  }

  /** The bytes are copied, so that a sender and its receivers never share them. */
  #encodeBytes(bytes: Uint8Array): unknown {
    this.#addWeight(0, bytes.length);
    this.bytesMax += bytes.length;
    const copy = new Uint8Array(bytes);
    return Buffer.isBuffer(bytes) ? wrapWithExactType('Buffer', copy) : copy;
  }

  /** Encodes everything except strings, booleans, ordinary numbers, null, arrays and ordinary plain objects. */
  #encodeSpecial(value: unknown, depth: number): unknown {
    this.bytesMax += tagBytesMax;
    if (value === undefined) return encodedUndefined;
    if (typeof value === 'function' || typeof value === 'symbol') throw this.#unstorableError(`is a ${typeof value}`);
    if (Object.is(value, -0)) return wrapWithExactType('-0', 0);
    if (isBytes(value)) return this.#encodeBytes(value);
    // A bigint can have any size.
    if (typeof value === 'bigint') this.bytesMax = Number.POSITIVE_INFINITY;
    if (typeof value !== 'object' || value === null) return value;
    const wasTagged = this.#isTagged;
    this.#isTagged = true;
    const tagged = this.#encodeTagged(value, depth + 1);
    this.#isTagged = wasTagged;
    return tagged;
  }

  #encodeChild(name: string | number, value: unknown, depth: number): unknown {
    this.#path.push(name);
    const encoded = this.encode(value, depth + 1);
    this.#path.pop();
    return encoded;
  }

  #encodeList(list: Iterable<unknown>, depth: number): unknown[] {
    const copy: unknown[] = [];
    for (const item of list) copy.push(this.#encodeChild(copy.length, item, depth));
    return copy;
  }

  #encodeFields(object: object, names: readonly string[], depth: number): Fields {
    const copy: Fields = {};
    for (const name of names) {
      if (name === '__proto__') throw this.#unstorableError('has a field named __proto__');
      const value = (object as Fields)[name];
      this.#addWeight(1, name.length);
      this.bytesMax += itemBytesMax + codeUnitBytesMax * name.length;
      if (value !== undefined || this.#isTagged) copy[name] = this.#encodeChild(name, value, depth);
      else if (this.#undefinedPaths === undefined) copy[name] = undefined;
      else if (this.#undefinedPaths.length < undefinedPathsMax) this.#undefinedPaths.push([...this.#path, name]);
    }
    return copy;
  }

  #encodeTagged(value: object, depth: number): Fields {
    if (isPlainObject(value)) return this.#encodeTaggedObject(value as Fields, depth);
    const parts = isError(value) ? toStorableThrown(value, 'storage', depthMax - depth + 1) : value;
    if (parts instanceof ErrorParts) return this.#encodeError(parts, depth);
    if (!isBuiltInContainer(value))
      throw this.#unstorableError(
        isActorRef(value) ? unknownActorMessage : `is an instance of ${value.constructor?.name ?? 'a class'}`,
      );
    if (isDate(value)) return { [typeField]: 'Date', value: value.getTime() };
    return { [typeField]: isMap(value) ? 'Map' : 'Set', value: this.#encodeList(value, depth) };
  }

  /** Wraps a plain object that `needsEscaping`. Fields whose names CBOR would change go into the list `entries`. */
  #encodeTaggedObject(object: Fields, depth: number): Fields {
    if (object[typeField] === 'Unstorable')
      throw new (object.isOversized === true ? OversizedError : UnstorableError)(String(object.problem));
    this.bytesMax = Number.POSITIVE_INFINITY;
    const names = Object.keys(object);
    const tagged: Fields = {
      [typeField]: 'Object',
      value: this.#encodeFields(object, names.filter(isWellFormed), depth),
    };
    // Repeat `type` on the wrapper, because events are validated and routed by their type before they are decoded.
    if (typeof object.type === 'string') tagged.type = withoutLoneSurrogates(object.type);
    const entries = Object.entries(object).filter(([name]) => !isWellFormed(name));
    if (entries.length > 0) tagged.entries = this.#encodeList(entries, depth);
    return tagged;
  }

  #encodeError({ type, name, message, fields, hidden }: ErrorParts, depth: number): Fields {
    this.bytesMax = Number.POSITIVE_INFINITY;
    return {
      [typeField]: 'Error',
      type,
      name,
      message,
      fields: this.#encodeErrorFields(fields, depth),
      hidden: this.#encodeErrorFields(isWellFormed(message) ? hidden : { ...hidden, message }, depth),
    };
  }

  #encodeErrorFields(fields: Fields, depth: number): Fields {
    const copy: Fields = {};
    for (const name of Object.keys(fields)) {
      const value = this.encodeOrOmit(fields[name], depth + 1);
      if (value !== undefined) copy[name] = value;
    }
    return copy;
  }

  /** Encodes a part of a thrown value. It is omitted if escaping has pushed it past the depth limit. */
  encodeOrOmit(value: unknown, depth: number): unknown {
    const { length } = this.#path;
    try {
      return this.encode(value, depth);
    } catch {
      this.#path.length = length;
      return undefined;
    }
  }

  #unstorableError(problem: string): UnstorableError {
    const path = this.#path.map((part) => (typeof part === 'number' ? `[${part}]` : `.${part}`)).join('');
    return new UnstorableError(`${path.replace(/^\.+/, '')} ${problem}`);
  }
}

/** Whether a plain object could be mistaken for a tag, or has a field name or an event type that CBOR would change. */
const needsEscaping = ({ type }: Fields, names: readonly string[]): boolean =>
  names.some((name) => name === typeField || !isWellFormed(name)) || (typeof type === 'string' && !isWellFormed(type));

const unknownActorMessage =
  'is an actor that cannot be restored; register its logic in `setup({ actors })` and spawn it by that name';

/**
 * Returns a copy that CBOR can encode. `name` begins the path in an error message.
 * @throws UnstorableError
 */
export const encodeValue = (value: unknown, name: string, depth = 0): unknown =>
  new Encoder([name]).encode(value, depth);

/** The depth of an error in an event, or in the state of a job. */
const thrownDepth = 3;

/** Like `encodeValue`, for anything that was thrown. It never fails, and `decodeValue` is its inverse. */
export const encodeThrown = (thrown: unknown, use: ThrownValueUse): unknown =>
  new Encoder([]).encodeOrOmit(toStorableThrown(thrown, use, depthMax - thrownDepth), thrownDepth);

/** Returns a thrown value as it would be after it was stored or sent. */
export const copyThrown = (thrown: unknown, use: ThrownValueUse): unknown => decodeValue(encodeThrown(thrown, use));

/** Prepares the event of a failed task for the store, whatever the task has thrown. Other events are unchanged. */
export const withStorableError = <E extends { readonly type: string; readonly error?: unknown }>(event: E): E =>
  event.error !== undefined && String(event.type).startsWith('xstate.error.')
    ? { ...event, error: copyThrown(event.error, 'storage') }
    : event;

/** A validated copy of a state. */
export interface StateCopy {
  readonly value: StoreValue;
  /** An upper bound of its size in CBOR. It is infinite if the size is unknown. */
  readonly bytesMax: number;
}

/** Like `encodeValue`, with an upper bound of the copy's size in CBOR. @throws UnstorableError */
export const encodeWithSizeEstimate = (
  value: unknown,
  name: string,
  depth = 0,
): { readonly value: unknown; readonly bytesMax: number } => {
  const encoder = new Encoder([name]);
  return { value: encoder.encode(value, depth), bytesMax: encoder.bytesMax };
};

/**
 * Returns a copy of a state for the store, which cannot hold `undefined`.
 * @throws UnstorableError
 */
export const copyState = (state: object): StateCopy => {
  const paths: Path[] = [];
  const encoder = new Encoder([], paths);
  const value = encoder.encode(state, stateStartDepth) as Record<string, StoreValue>;
  if (paths.length > 0) value[undefinedField] = encoder.encode(paths, 0) as StoreValue;
  return { value, bytesMax: encoder.bytesMax + tagBytesMax };
};

/** @throws UnstorableError */
export const encodeState = (state: object): StoreValue => copyState(state).value;

/** Returns why a value cannot be stored, or undefined if it can. `name` begins the value's path. */
export const findUnstorable = (value: unknown, name: string): string | undefined => {
  try {
    encodeValue(value, name);
    return undefined;
  } catch (error) {
    return errorText(error);
  }
};

/**
 * Returns what a thread or process sends in place of a value that will be stored: a checked copy, or a small marker that
 * cannot be stored for the same reason. Structured clone would hide classes, and could fill the receiver's heap.
 */
export const copyForStorage = (value: unknown, name: string): unknown => {
  try {
    return decodeValue(encodeValue(value, name));
  } catch (error) {
    return { [typeField]: 'Unstorable', problem: errorText(error), isOversized: error instanceof OversizedError };
  }
};

const canEncode = (encoder: Encoder, value: unknown, depth: number): boolean => {
  try {
    encoder.encode(value, depth);
    return true;
  } catch {
    // Any other error comes from a getter, which makes the value unstorable too.
    return false;
  }
};

export const isStorable = (value: unknown, depth = 0): boolean => canEncode(new Encoder([]), value, depth);

/** Like `isStorable`, but accepts text and bytes of any length, whose copies take no space on the heap. */
export const isData = (value: unknown): boolean => {
  const encoder = new Encoder([]);
  encoder.limitsLengths = false;
  return canEncode(encoder, value, 0);
};

// ── Decoding ────────────────────────────────────────────────────────────────

/** The inverse of `encodeValue`. It never changes its argument, and returns plain data without copying it. */
export const decodeValue = (value: unknown): unknown => {
  if (typeof value !== 'object' || value === null || isBytes(value)) return value;
  return Object.hasOwn(value, typeField) ? decodeTagged(value as Fields) : mapChildren(value, decodeValue);
};

/** Applies `map` to the items of an array or the fields of an object. It copies the container only if a part changes. */
export const mapChildren = (container: object, map: (part: unknown) => unknown): object => {
  let copy: Fields | undefined;
  for (const name of Object.keys(container)) {
    const part = (container as Fields)[name];
    const mapped = typeof part === 'object' && part !== null ? map(part) : part;
    if (Object.is(mapped, part)) continue;
    copy ??= (Array.isArray(container) ? [...container] : { ...container }) as Fields;
    copy[name] = mapped;
  }
  return copy ?? container;
};

const decodeTagged = (tagged: Fields): unknown => {
  switch (tagged[typeField]) {
    case 'undefined':
      return undefined;
    case 'Object':
      return decodeTaggedObject(tagged);
    case 'Date':
      return new Date(tagged.value as number);
    case 'Map':
      return new Map(decodeValue(tagged.value) as [unknown, unknown][]);
    case 'Set':
      return new Set(decodeValue(tagged.value) as unknown[]);
    case 'Error':
      return decodeError(tagged as unknown as EncodedError);
    default:
      // This is not a type tag, but a user's object with a field of the same name, which releases up to 0.4 stored
      // unescaped.
      return mapChildren(tagged, decodeValue);
  }
};

const decodeTaggedObject = ({ as, value, units, entries }: Fields): unknown => {
  if (as === 'Buffer') return Buffer.from(value as Uint8Array);
  if (as === '-0') return -0;
  if (as === 'String') return restoreLoneSurrogates(value as string, units as readonly number[]);
  const fields = mapChildren(value as object, decodeValue);
  return entries === undefined
    ? fields
    : { ...fields, ...Object.fromEntries(decodeValue(entries) as [string, unknown][]) };
};

/**
 * Puts lone surrogates back into a string. `units` is a flat list of pairs: an index, and the code unit at that index.
 */
const restoreLoneSurrogates = (text: string, units: readonly number[]): string => {
  const characters = text.split('');
  for (let i = 0; i < units.length; i += 2) characters[units[i] ?? 0] = String.fromCharCode(units[i + 1] ?? 0);
  return characters.join('');
};

interface EncodedError {
  readonly type: keyof typeof errorClasses;
  readonly name: string;
  readonly message: string;
  readonly fields: Fields;
  /** The non-enumerable fields, such as `stack` and `cause`. */
  readonly hidden: Fields;
}

/** Capturing and formatting a stack is most of an error's cost, and is wasted if the stored stack replaces it. */
const createErrorWithoutStack = (message: string): Error => {
  const { stackTraceLimit } = Error;
  // Unlike an assignment, this does not throw if the built-in classes are frozen.
  Reflect.set(Error, 'stackTraceLimit', undefined);
  const error = new Error(message);
  Reflect.set(Error, 'stackTraceLimit', stackTraceLimit);
  return error;
};

const decodeError = ({ type, name, message, fields, hidden: hiddenFields }: EncodedError): Error => {
  const createError = () => ('stack' in hiddenFields ? createErrorWithoutStack(message) : new Error(message));
  const error: Error =
    type === 'DOMException'
      ? new DOMException(message, name)
      : Object.setPrototypeOf(createError(), (errorClasses[type] ?? Error).prototype);
  const defineFields = (group: Fields, enumerable: boolean): void => {
    for (const [field, value] of Object.entries(group))
      Object.defineProperty(error, field, {
        value: decodeValue(value),
        enumerable,
        writable: true,
        configurable: true,
      });
  };
  defineFields(error.name === name ? hiddenFields : { name, ...hiddenFields }, false);
  defineFields(fields, true);
  return error;
};

/** The inverse of `encodeState`, for a value that was just read from the store. It changes that value. */
export const decodeState = <T>(stored: T): T => {
  if (typeof stored !== 'object' || stored === null || !(undefinedField in stored)) return decodeValue(stored) as T;
  const { [undefinedField]: paths, ...state } = stored;
  for (const path of paths as readonly Path[]) restoreUndefined(state, path);
  return decodeValue(state) as T;
};

/** Release 0.4 or earlier may have changed the state without updating the paths, so a path may lead nowhere. */
const restoreUndefined = (container: unknown, [name = '', ...rest]: Path): void => {
  if (typeof container !== 'object' || container === null) return;
  const fields = container as Fields;
  if (Object.hasOwn(fields, name)) restoreUndefined(rest.length > 0 ? fields[name] : undefined, rest);
  else if (rest.length === 0) fields[name] = undefined;
};
