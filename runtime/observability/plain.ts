/**
 * Converts an actor's data to plain data for display, because JSON and CBOR have no bigints, functions, maps or cycles.
 * This is the only copier for what operators see. It redacts the credentials in every string, and the text or bytes in
 * fields with names such as `password`. This file also runs in the browser.
 */

import { toHex } from '../../protocol/hex.ts';
import { describeFunction } from '../../protocol/supervisor/withoutSchemas.ts';
import { isBytes, isError, isMap, isSet } from '../../protocol/valueTypes.ts';
import { isSecretField, withoutSecrets } from './log/redact.ts';

/** Maximum depth of a displayed value. The limit also terminates cycles. */
const depthMax = 12;

interface CopyOptions {
  readonly depthMax?: number;
  /** How byte arrays are shown. Default: `hex`. */
  readonly bytes?: 'hex' | 'length' | 'unchanged';
  /** How errors are shown: in `full` (the default), as name and message fields (`brief`), or as one string (`text`). */
  readonly errors?: 'full' | 'brief' | 'text';
  /** Whether the value is a machine definition, where `password` may be the name of a state or an event. */
  readonly isDefinition?: boolean;
}

/** The fields of a machine definition that hold data. */
const definitionDataFields = ['context', 'input', 'params'];

/** Like `toBoundedPlainData`, without a size limit. Bytes are unchanged, because the codec writes them as hex. */
export const toPlainData = (value: unknown, options: CopyOptions = {}): unknown =>
  toBoundedPlainData(value, Number.MAX_SAFE_INTEGER, { bytes: 'unchanged', errors: 'brief', ...options }).value;

const redactedText = '[redacted]';
/** Marks omitted content. */
const ellipsis = '…';
const unreadableText = '(unreadable)';
/**
 * How far beyond the visible part of a text to search, so that a credential that straddles the cut is still redacted.
 */
const credentialsLengthMax = 1_024;
const shortNameLengthMax = 48;
/** The approximate JSON size of a number, a boolean or a container's brackets. */
const smallValueBytes = 8;

interface BoundedCopy {
  readonly value: unknown;
  /** The approximate size as JSON. */
  readonly bytes: number;
  /** Whether parts were omitted because the value was too large. */
  readonly isCut: boolean;
}

/** Maximum size of a machine definition. It must fit into a NATS message, even with some multi-byte characters. */
const definitionBytesMax = 700_000;
/** Maximum depth of a machine definition. Each level of nested states counts as two levels. */
export const definitionDepthMax = 100;

/** Converts a machine's `config` to plain data, replacing functions and invoked actors with their names. */
export const toPlainDefinition = (config: unknown): unknown =>
  toBoundedPlainData(config, definitionBytesMax, { depthMax: definitionDepthMax, isDefinition: true }).value;

/**
 * Returns plain data of the same shape, with `'…'` for cycles and anything beyond `bytesMax`. Bigints become strings,
 * functions become `{type: name}`, maps and sets become arrays, DOM elements become their tag, and `toJSON` methods are
 * called. It never throws, even if a getter or proxy does.
 */
export const toBoundedPlainData = (value: unknown, bytesMax: number, options: CopyOptions = {}): BoundedCopy => {
  const copier = new BoundedCopier(bytesMax, options, { splitsBudget: false });
  const copy = copier.copy(value, 0);
  if (!copier.isCut) return { value: copy, bytes: bytesMax - copier.remainingBytes, isCut: false };
  // The value is too large. Copy it again, limiting each field to half of the remaining bytes, so that one large field
  // does not crowd out the later ones.
  const fairShareCopier = new BoundedCopier(bytesMax, options, { splitsBudget: true });
  return { value: fairShareCopier.copy(value, 0), bytes: bytesMax - fairShareCopier.remainingBytes, isCut: true };
};

/** V8 joins the pieces of a concatenated string before it takes any part, which could fill the heap. */
const sliceableLengthMax = 32_000_000;
const startOf = (text: string, length: number): string =>
  text.length > sliceableLengthMax ? '' : text.slice(0, length);

class BoundedCopier {
  remainingBytes: number;
  isCut = false;
  readonly #depthMax: number;
  readonly #options: CopyOptions;
  /** The name of the data field being copied, which determines whether it is redacted. Definitions have none. */
  #fieldName: string | undefined;
  /** If set, no field takes more than half of the remaining budget, so that later fields are visible too. */
  readonly #limitsFieldSize: boolean;
  /** The containers that enclose the current value. */
  readonly #ancestors: object[] = [];

  constructor(bytesMax: number, options: CopyOptions, { splitsBudget }: { readonly splitsBudget: boolean }) {
    this.remainingBytes = bytesMax;
    this.#options = options;
    this.#depthMax = options.depthMax ?? depthMax;
    this.#fieldName = options.isDefinition ? undefined : '';
    this.#limitsFieldSize = splitsBudget;
  }

  /** Copies a value, leaving at least `reservedBytes` of the budget unused. */
  copy(value: unknown, reservedBytes: number): unknown {
    const depth = this.#ancestors.length;
    try {
      return this.#copyValue(value, reservedBytes);
    } catch {
      // A getter, a proxy or `toJSON` has thrown. Unwind to this value and mark it as unreadable.
      this.#ancestors.length = depth;
      return unreadableText;
    }
  }

  #copyValue(value: unknown, reservedBytes: number): unknown {
    const isTextOrBytes = typeof value === 'string' || isBytes(value);
    if (isTextOrBytes && isSecretField(this.#fieldName ?? '', value))
      return this.#copyText(redactedText, reservedBytes);
    if (typeof value === 'string') return this.#copyText(value, reservedBytes);
    this.remainingBytes -= smallValueBytes;
    if (typeof value === 'function') {
      // XState's `and`, `or` and `not` guards list their operands in `guards`, which are copied too.
      const guards: unknown = Reflect.get(value, 'guards');
      return {
        type: describeFunction(value),
        ...(Array.isArray(guards) && { guards: this.#copyList(guards, reservedBytes) }),
      };
    }
    if (typeof value === 'bigint' || typeof value === 'symbol' || value instanceof RegExp) return String(value);
    if (typeof value === 'number') return Number.isFinite(value) ? value : String(value);
    if (typeof value !== 'object' || value === null) return value;
    if (this.#options.bytes === 'length' && ArrayBuffer.isView(value)) return `${value.byteLength} bytes`;
    if (isBytes(value)) return this.#copyBytes(value, reservedBytes);
    if (isError(value)) return this.#copyError(value, reservedBytes);
    return formatDomElement(value) ?? this.#copyContainer(value, reservedBytes);
  }

  /** Copies an error. The stack comes last, so that it is the first part to be truncated. */
  #copyError(error: Error, reservedBytes: number): unknown {
    if (this.#ancestors.length === this.#depthMax || this.#ancestors.includes(error)) return ellipsis;
    const { name, cause, stack } = error;
    if (this.#options.errors === 'text') return this.#copyText(`${name}: ${error.message}`, reservedBytes);
    const message = this.#copyText(error.message, reservedBytes);
    if (this.#options.errors === 'brief') return { name, message };
    this.#ancestors.push(error);
    const causeField = cause === undefined ? {} : { cause: this.copy(cause, reservedBytes) };
    this.#ancestors.pop();
    return {
      name,
      message,
      ...causeField,
      ...(typeof stack === 'string' && { stack: this.#copyText(stack, reservedBytes) }),
    };
  }

  #copyContainer(value: object, reservedBytes: number): unknown {
    // Like a function, an invoked actor is shown by its name.
    if ('getInitialSnapshot' in value) return { type: String((value as { readonly id?: unknown }).id ?? 'inline') };
    const { toJSON } = value as { readonly toJSON?: unknown };
    const source: unknown = typeof toJSON === 'function' ? toJSON.call(value) : value;
    if (typeof source !== 'object' || source === null) return this.copy(source, reservedBytes);
    if (this.#ancestors.length === this.#depthMax || this.#ancestors.includes(source)) return ellipsis;
    this.#ancestors.push(source);
    const copy = isList(source)
      ? this.#copyList(source, reservedBytes)
      : this.#copyRecord(source as Record<string, unknown>, reservedBytes);
    this.#ancestors.pop();
    return copy;
  }

  #copyList(source: Iterable<unknown>, reservedBytes: number): unknown[] {
    const copy: unknown[] = [];
    // An item of an array is read by its index, because it may have a getter that throws.
    for (const item of Array.isArray(source) ? source.keys() : source) {
      if (this.#isFull(reservedBytes)) return [...copy, ellipsis];
      if (Array.isArray(source)) copy.push(this.#copyPart(source, item as number, reservedBytes));
      else if (isMap(source)) copy.push(this.#copyEntry(item as [unknown, unknown], reservedBytes));
      else copy.push(this.copy(item, reservedBytes));
    }
    return copy;
  }

  #copyEntry([key, value]: readonly [unknown, unknown], reservedBytes: number): unknown[] {
    const name = typeof key === 'string' ? key : '';
    return [this.copy(key, reservedBytes), this.#copyField({ [name]: value }, name, reservedBytes)];
  }

  #copyRecord(source: Readonly<Record<string, unknown>>, reservedBytes: number): Record<string, unknown> {
    const copy: Record<string, unknown> = {};
    const keys = Object.keys(source);
    for (const [index, key] of keys.entries()) {
      if (this.#isFull(reservedBytes)) return { ...copy, [ellipsis]: ellipsis };
      const name = this.#copyName(key, reservedBytes);
      const bytesForLaterFields =
        this.#limitsFieldSize && index + 1 < keys.length ? (this.remainingBytes - reservedBytes) / 2 : 0;
      const value = this.#copyField(source, key, reservedBytes + bytesForLaterFields);
      // An assignment to `__proto__` would change the prototype.
      if (key === '__proto__') Object.defineProperty(copy, key, { value, enumerable: true });
      else copy[name] = value;
    }
    return copy;
  }

  /**
   * Copies a field name. A name that is long, or could be a URL with credentials, is truncated and redacted like any
   * text.
   */
  #copyName(key: string, reservedBytes: number): string {
    if (key.length > shortNameLengthMax || key.includes('@')) return this.#copyText(key, reservedBytes);
    this.remainingBytes -= key.length;
    return key;
  }

  #copyField(source: Readonly<Record<string, unknown>>, key: string, reservedBytes: number): unknown {
    const outerFieldName = this.#fieldName;
    if (outerFieldName !== undefined || definitionDataFields.includes(key)) this.#fieldName = key;
    const copy = this.#copyPart(source, key, reservedBytes);
    this.#fieldName = outerFieldName;
    return copy;
  }

  /** Copies one field or item. If its getter throws, only this part is marked as unreadable. */
  #copyPart(source: object, key: string | number, reservedBytes: number): unknown {
    try {
      return this.copy(Reflect.get(source, key), reservedBytes);
    } catch (error) {
      // In `brief` mode, show the getter's error. It may explain why the value could not be copied from a thread.
      return this.#options.errors === 'brief' ? this.copy(error, reservedBytes) : unreadableText;
    }
  }

  #isFull(reservedBytes: number): boolean {
    if (this.remainingBytes > reservedBytes) return false;
    this.isCut = true;
    return true;
  }

  #copyText(fullText: string, reservedBytes: number): string {
    const availableBytes = Math.max(Math.floor(this.remainingBytes - reservedBytes), 0);
    // Redact before truncating, because half a credential would not be recognised. Only the visible part and a margin
    // are searched.
    const isLong = fullText.length > availableBytes + credentialsLengthMax;
    const text = withoutSecrets(isLong ? startOf(fullText, availableBytes + credentialsLengthMax) : fullText);
    if (!isLong && text.length <= availableBytes) {
      // JSON adds two quotation marks.
      this.remainingBytes -= text.length + 2;
      return text;
    }
    this.isCut = true;
    this.remainingBytes -= availableBytes;
    return text.slice(0, availableBytes) + ellipsis;
  }

  #copyBytes(bytes: Uint8Array, reservedBytes: number): unknown {
    if (this.#options.bytes === 'unchanged') return bytes;
    // Each byte takes two hex digits.
    const availableBytes = Math.max((this.remainingBytes - reservedBytes) >> 1, 0);
    if (bytes.length <= availableBytes) return this.#copyText(toHex(bytes), reservedBytes);
    this.isCut = true;
    this.remainingBytes -= 2 * availableBytes;
    return toHex(bytes.subarray(0, availableBytes)) + ellipsis;
  }
}

const isList = (value: object): value is Iterable<unknown> =>
  Array.isArray(value) || isSet(value) || isMap(value) || (ArrayBuffer.isView(value) && Symbol.iterator in value);

/** Formats a DOM element as `<button#save>`. Copying it would pull in the whole document. */
const formatDomElement = (value: object): string | undefined => {
  const { nodeType, nodeName, id } = value as { nodeType?: unknown; nodeName?: unknown; id?: unknown };
  if (typeof nodeType !== 'number' || typeof nodeName !== 'string') return undefined;
  return `<${nodeName.toLowerCase()}${typeof id === 'string' && id !== '' ? `#${id}` : ''}>`;
};
