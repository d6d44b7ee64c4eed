/**
 * Reduces a thrown value to the parts that values.ts can encode. An error must survive whatever a library has attached
 * to it, so an unstorable part, such as a socket or a cycle, is omitted instead of being refused.
 *
 * The errors of HTTP clients hold the whole request and response. Before such a value is stored, its credentials are
 * redacted and its size is bounded.
 */
import { IsochronError } from '../../../protocol/errors.ts';
import {
  extendsErrorClass,
  isBytes,
  isDate,
  isError,
  isMap,
  isObjectPrototype,
  isPlainObject,
  isSet,
} from '../../../protocol/valueTypes.ts';
import { isSecretField, withoutSecrets } from '../../observability/log/redact.ts';
import { InterruptedError } from '../errors.ts';
import { NonRetryableError, RetryAfterError } from '../retryErrors.ts';

type Fields = Record<string, unknown>;

/** A value that only passes between threads or processes keeps its credentials, as it would for an inline caller. */
export type ThrownValueUse = 'storage' | 'transport';

/** The approximate size limits in bytes. The one for transport only stops a runaway graph of objects. */
const bytesMaxByUse = { storage: 65_536, transport: 16_777_216 };
/** The approximate size of a number or a container. */
const smallValueBytes = 16;
/** How far beyond a text's cut to search, so that a credential that straddles the cut is still redacted. */
const credentialsLengthMax = 1_024;
const redactedText = '[redacted]';

const runtimeErrorClasses = { InterruptedError, NonRetryableError, RetryAfterError, IsochronError };
const builtInErrorClasses = {
  DOMException,
  AggregateError,
  EvalError,
  RangeError,
  ReferenceError,
  SyntaxError,
  TypeError,
  URIError,
  Error,
};
/** An error of another class is restored as the first of these that it extends, with its own `name` and fields. */
export const errorClasses = { ...runtimeErrorClasses, ...builtInErrorClasses };

/** The storable parts of an error. */
export class ErrorParts {
  readonly type: string;
  readonly name: string;
  readonly message: string;
  readonly fields: Fields = {};
  /** The non-enumerable fields, such as `stack` and `cause`. */
  readonly hidden: Fields = {};

  constructor(type: string, name: string, message: string) {
    this.type = type;
    this.name = name;
    this.message = message;
  }
}

const findErrorType = (error: Error): string =>
  Object.entries(runtimeErrorClasses).find(([, errorClass]) => error instanceof errorClass)?.[0] ??
  Object.keys(builtInErrorClasses).find((name) => extendsErrorClass(error, name)) ??
  'Error';

const errorTypeOf = (error: Error): string =>
  Object.getPrototypeOf(error) === Error.prototype ? 'Error' : findErrorType(error);

/** One failure copies its stack several times, for its state, its dead letter and its caller. */
let lastRedactedStack = { text: '', redactedText: '' };

const redactStack = (text: string): string => {
  if (text !== lastRedactedStack.text) lastRedactedStack = { text, redactedText: withoutSecrets(text) };
  return lastRedactedStack.redactedText;
};

/** Whether this is a `Date`, `Map` or `Set` of any realm. A subclass would lose its methods in the store. */
export const isBuiltInContainer = (value: object): value is Date | Map<unknown, unknown> | Set<unknown> => {
  const className = value.constructor?.name;
  if (isDate(value)) return className === 'Date' || value.constructor === Date;
  return (isMap(value) && className === 'Map') || (isSet(value) && className === 'Set');
};

/** Lists the own fields, and those that a library's class provides, such as a getter for `status`. */
const fieldNamesOf = (thrown: object): ReadonlySet<string> => {
  const names = new Set(Object.getOwnPropertyNames(thrown));
  if (Object.getPrototypeOf(thrown) === Error.prototype) return names;
  const isBuiltIn = (prototype: object): boolean =>
    isObjectPrototype(prototype) || Object.hasOwn(builtInErrorClasses, prototype.constructor?.name);
  for (let from = Object.getPrototypeOf(thrown); from !== null && !isBuiltIn(from); from = Object.getPrototypeOf(from))
    for (const name of Object.getOwnPropertyNames(from)) if (name !== 'name') names.add(name);
  return names;
};

/** The fields that hold further thrown values. */
const isThrownField = (name: string): boolean => name === 'cause' || name === 'errors';

/** What is kept of an HTTP client's response object, whose other fields lead to sockets and agents. */
const responseFields = ['status', 'statusCode', 'statusText', 'statusMessage', 'url', 'headers', 'body', 'text'];

/** Describes where a part is. */
interface Position {
  /** The name of the field that holds the part or its list. */
  readonly name: string;
  /** How many more levels of nesting the store allows. */
  readonly levels: number;
  /** How much of the budget must be left for later parts. */
  readonly reservedBytes: number;
}

const omitted = Symbol('omitted');

class ThrownValueCopier {
  isCut = false;
  #remainingBytes: number;
  readonly #redacts: boolean;
  /** If set, no field takes more than half of the remaining budget, so that a large body cannot displace a status. */
  readonly #limitsFieldSize: boolean;
  readonly #ancestors = new Set<unknown>();

  constructor(use: ThrownValueUse, limitsFieldSize: boolean) {
    this.#remainingBytes = bytesMaxByUse[use];
    this.#redacts = use === 'storage';
    this.#limitsFieldSize = limitsFieldSize;
  }

  /** Returns `omitted` for a part that cannot be read, cannot be stored or does not fit. */
  copy(read: () => unknown, position: Position): unknown {
    if (position.levels < 0 || this.#isFull(position)) return omitted;
    this.#remainingBytes -= smallValueBytes + position.name.length;
    try {
      return this.#copyValue(read(), position);
    } catch {
      // A getter or a proxy has thrown.
      return omitted;
    }
  }

  #isFull({ reservedBytes }: Position): boolean {
    const isFull = this.#remainingBytes <= reservedBytes;
    this.isCut ||= isFull;
    return isFull;
  }

  #copyValue(value: unknown, position: Position): unknown {
    if (typeof value === 'function' || typeof value === 'symbol' || this.#ancestors.has(value)) return omitted;
    if (typeof value === 'string' || isBytes(value)) {
      if (this.#redacts && isSecretField(position.name, value)) return redactedText;
      return typeof value === 'string' ? this.#copyText(value, position) : this.#copyBytes(value, position);
    }
    if (typeof value !== 'object' || value === null) return value;
    this.#ancestors.add(value);
    try {
      return this.#copyObject(value, { ...position, levels: position.levels - 1 });
    } finally {
      this.#ancestors.delete(value);
    }
  }

  #copyObject(value: object, position: Position): unknown {
    if (Array.isArray(value)) return this.#copyList(value, position);
    // A type tag takes a level of its own.
    const taggedPosition = { ...position, levels: position.levels - 1 };
    if (isError(value)) return this.#copyError(value, taggedPosition);
    if (isBuiltInContainer(value)) {
      if (isDate(value)) return value;
      const items = this.#copyList([...value], taggedPosition);
      return isSet(value) ? new Set(items) : new Map(items.filter(Array.isArray) as [unknown, unknown][]);
    }
    if (isPlainObject(value)) return Object.fromEntries(this.#copyFields(value, Object.keys(value), position));
    if (position.name === 'headers' && Symbol.iterator in value)
      return this.#copyObject(Object.fromEntries(value as Iterable<[string, unknown]>), position);
    if (position.name === 'response') {
      const names = responseFields.filter((name) => name in value);
      return names.length === 0 ? omitted : Object.fromEntries(this.#copyFields(value, names, position));
    }
    if (!isThrownField(position.name)) return omitted;
    return Object.fromEntries(this.#copyFields(value, fieldNamesOf(value), position));
  }

  #copyError(error: Error, position: Position): ErrorParts {
    const readText = (name: string): string => {
      const text = this.copy(() => String(Reflect.get(error, name)), this.#fieldPosition(name, position, 0));
      return typeof text === 'string' ? text : '';
    };
    const parts = new ErrorParts(errorTypeOf(error), readText('name') || 'Error', readText('message'));
    const names = [...fieldNamesOf(error)].filter((name) => name !== 'message');
    for (const [name, value] of this.#copyFields(error, names, position)) {
      const group = Object.prototype.propertyIsEnumerable.call(error, name) ? parts.fields : parts.hidden;
      group[name] = value;
    }
    return parts;
  }

  #fieldPosition(name: string, { levels, reservedBytes }: Position, levelsMin = levels): Position {
    const bytesForLaterFields = this.#limitsFieldSize ? (this.#remainingBytes - reservedBytes) / 2 : 0;
    return { name, levels: Math.max(levels, levelsMin), reservedBytes: reservedBytes + bytesForLaterFields };
  }

  *#copyFields(source: object, names: Iterable<string>, position: Position): Iterable<[string, unknown]> {
    for (const name of names) {
      if (this.#isFull(position)) return;
      if (name === '__proto__') continue;
      const value = this.copy(() => Reflect.get(source, name), this.#fieldPosition(name, position));
      if (value !== omitted) yield [name, value];
    }
  }

  /** Headers also come as lists in which each name precedes its value, so an item inherits a secret name before it. */
  #copyList(list: readonly unknown[], position: Position): unknown[] {
    const copy: unknown[] = [];
    if (position.levels < 0) return copy;
    for (let index = 0; index < list.length && !this.#isFull(position); index++) {
      const previous = index % 2 === 1 ? list[index - 1] : undefined;
      const name = typeof previous === 'string' && isHeaderWithSecret(previous) ? previous : position.name;
      const item = this.copy(() => list[index], { ...position, name });
      copy.push(item === omitted ? undefined : item);
    }
    return copy;
  }

  #copyText(fullText: string, { name, reservedBytes }: Position): string {
    const lengthMax = Math.max(0, Math.floor(this.#remainingBytes - reservedBytes));
    const start = fullText.slice(0, lengthMax + credentialsLengthMax);
    const redact = name === 'stack' ? redactStack : withoutSecrets;
    const text = this.#redacts ? redact(start) : start;
    const fits = start.length === fullText.length && text.length <= lengthMax;
    this.isCut ||= !fits;
    this.#remainingBytes -= Math.min(text.length, lengthMax);
    return fits ? text : `${text.slice(0, Math.max(0, lengthMax - 1))}…`;
  }

  #copyBytes(bytes: Uint8Array, { reservedBytes }: Position): unknown {
    const fits = bytes.length <= this.#remainingBytes - reservedBytes;
    this.isCut ||= !fits;
    if (!fits) return omitted;
    this.#remainingBytes -= bytes.length;
    // A request's body may be text in a buffer.
    const text = this.#redacts ? Buffer.from(bytes).toString('latin1') : '';
    return withoutSecrets(text) === text ? bytes : redactedText;
  }
}

const isHeaderWithSecret = (text: string): boolean => /^[\w-]{1,64}$/.test(text) && isSecretField(text, '');

/**
 * Returns a copy of a thrown value that holds only storable parts, with `ErrorParts` in place of each error. It never
 * throws.
 * @param levels how deeply the copy may be nested
 */
export const toStorableThrown = (thrown: unknown, use: ThrownValueUse, levels: number): unknown => {
  const position = { name: 'cause', levels, reservedBytes: 0 };
  const copier = new ThrownValueCopier(use, /* limitsFieldSize */ false);
  const fullCopy = copier.copy(() => thrown, position);
  const copy = copier.isCut ? new ThrownValueCopier(use, true).copy(() => thrown, position) : fullCopy;
  return copy === omitted ? undefined : copy;
};
