/**
 * Converts an actor's data to plain data for display, because JSON and CBOR have no bigints, functions, maps or cycles.
 * Secrets are redacted from every string, because many actors store error messages. This file also runs in the browser.
 */

import { toHex } from '../../protocol/bytes.ts';
import { functionText } from '../../protocol/supervisor/withoutSchemas.ts';
import { withoutSecrets } from './log/redact.ts';

/** Maximum depth of a displayed value. The limit also terminates cycles. */
const depthMax = 12;

/**
 * Returns plain data of the same shape. Bigints become strings, functions become `{type: name}`, maps and sets become
 * arrays, and values beyond the depth limit become `'…'`. Bytes are unchanged, because the codec writes them as hex.
 */
export const toPlainData = (value: unknown, depth = 0): unknown => {
  if (typeof value === 'string') return withoutSecrets(value);
  if (typeof value === 'bigint') return value.toString();
  const inner = (one: unknown): unknown => toPlainData(one, depth + 1);
  if (typeof value === 'function') {
    // XState's `and`, `or` and `not` hold the guards that they combine.
    const guards = 'guards' in value && Array.isArray(value.guards) && depth < depthMax ? value.guards : undefined;
    return { type: functionText(value), ...(guards === undefined ? {} : { guards: guards.map(inner) }) };
  }
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return value;
  if (depth === depthMax) return '…';
  // An invoked machine is shown by its id only.
  if ('__xstatenode' in value && 'id' in value) return { type: value.id };
  if (value instanceof Error) return { name: value.name, message: withoutSecrets(value.message) };
  if (value instanceof Date) return value.toJSON();
  if (Array.isArray(value)) return Array.from(value.keys(), (index) => inner(readField(value, String(index))));
  if (value instanceof Map || value instanceof Set) return [...value].map(inner);
  return Object.fromEntries(Object.keys(value).map((key) => [key, inner(readField(value, key))]));
};

/**
 * Reads a field, or returns the error if its getter throws, as it does for a part that could not be copied from a
 * thread.
 */
const readField = (value: object, key: string): unknown => {
  try {
    return (value as Readonly<Record<string, unknown>>)[key];
  } catch (error) {
    return error;
  }
};

// ── Size-limited copies ────────────────────────────────────────────────────────

/** Marks omitted content. */
const ellipsis = '…';
const unreadable = '(unreadable)';
const credentialsLengthMax = 1_024;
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
const definitionDepthMax = 100;

/** Converts a machine's `config` to plain data, replacing functions and invoked actors with their names. */
export const toPlainDefinition = (config: unknown): unknown =>
  toBoundedPlainData(config, definitionBytesMax, definitionDepthMax).value;

/**
 * Like `plainData`, but replaces cycles and anything beyond `bytesMax` with `'…'`. Bytes become hex, DOM elements
 * become their tag, and `toJSON` methods are called. It never throws, even if a getter or proxy does.
 */
export const toBoundedPlainData = (value: unknown, bytesMax: number, depthLimit = depthMax): BoundedCopy => {
  const whole = new BoundedCopier(bytesMax, depthLimit, false);
  const found = whole.of(value, 0);
  if (!whole.isCut) return { value: found, bytes: bytesMax - whole.left, isCut: false };
  const shared = new BoundedCopier(bytesMax, depthLimit, true);
  return { value: shared.of(value, 0), bytes: bytesMax - shared.left, isCut: true };
};

class BoundedCopier {
  left: number;
  isCut = false;
  readonly #depthMax: number;
  /** If set, no field takes more than half of the remaining budget, so that later fields are visible too. */
  readonly #splitsBudget: boolean;
  /** The containers that enclose the current value. */
  readonly #ancestors: object[] = [];

  constructor(bytesMax: number, depthMax: number, isShared: boolean) {
    this.left = bytesMax;
    this.#depthMax = depthMax;
    this.#splitsBudget = isShared;
  }

  /** Copies a value, leaving at least `floor` bytes of the budget unused. */
  of(value: unknown, floor: number): unknown {
    const depth = this.#ancestors.length;
    try {
      return this.#copyValue(value, floor);
    } catch {
      this.#ancestors.length = depth;
      return unreadable;
    }
  }

  #copyValue(value: unknown, floor: number): unknown {
    if (typeof value === 'string') return this.#copyText(value, floor);
    this.left -= smallValueBytes;
    if (typeof value === 'function') {
      // XState's `and`, `or` and `not` hold the guards that they combine.
      const guards: unknown = Reflect.get(value, 'guards');
      return { type: functionText(value), ...(Array.isArray(guards) && { guards: this.#copyList(guards, floor) }) };
    }
    if (typeof value === 'bigint' || typeof value === 'symbol' || value instanceof RegExp) return String(value);
    if (typeof value === 'number') return Number.isFinite(value) ? value : String(value);
    if (typeof value !== 'object' || value === null) return value;
    if (value instanceof Uint8Array) return this.#copyAsHex(value, floor);
    if (value instanceof Error) return this.#copyError(value, floor);
    return elementText(value) ?? this.#copyContainer(value, floor);
  }

  /** Copies an error. The stack comes last, so that it is the first part to be truncated. */
  #copyError(error: Error, floor: number): unknown {
    if (this.#ancestors.length === this.#depthMax || this.#ancestors.includes(error)) return ellipsis;
    const { name, cause, stack } = error;
    const message = this.#copyText(error.message, floor);
    this.#ancestors.push(error);
    const causeField = cause === undefined ? {} : { cause: this.of(cause, floor) };
    this.#ancestors.pop();
    return { name, message, ...causeField, ...(typeof stack === 'string' && { stack: this.#copyText(stack, floor) }) };
  }

  #copyContainer(value: object, floor: number): unknown {
    // Like a function, an invoked actor is shown by its name.
    if ('getInitialSnapshot' in value) return { type: String((value as { readonly id?: unknown }).id ?? 'inline') };
    const { toJSON } = value as { readonly toJSON?: unknown };
    const source: unknown = typeof toJSON === 'function' ? toJSON.call(value) : value;
    if (typeof source !== 'object' || source === null) return this.of(source, floor);
    if (this.#ancestors.length === this.#depthMax || this.#ancestors.includes(source)) return ellipsis;
    this.#ancestors.push(source);
    const copy = isList(source)
      ? this.#copyList(source, floor)
      : this.#copyRecord(source as Record<string, unknown>, floor);
    this.#ancestors.pop();
    return copy;
  }

  #copyList(source: Iterable<unknown>, floor: number): unknown[] {
    const copy: unknown[] = [];
    for (const one of source) {
      if (this.#isFull(floor)) return [...copy, ellipsis];
      copy.push(this.of(one, floor));
    }
    return copy;
  }

  #copyRecord(source: Readonly<Record<string, unknown>>, floor: number): Record<string, unknown> {
    const copy: Record<string, unknown> = {};
    const keys = Object.keys(source);
    for (const [at, key] of keys.entries()) {
      if (this.#isFull(floor)) return { ...copy, [ellipsis]: ellipsis };
      this.left -= key.length;
      const reserve = this.#splitsBudget && at + 1 < keys.length ? (this.left - floor) / 2 : 0;
      const value = this.#copyField(source, key, floor + reserve);
      // An assignment to `__proto__` would change the prototype.
      if (key === '__proto__') Object.defineProperty(copy, key, { value, enumerable: true });
      else copy[key] = value;
    }
    return copy;
  }

  /** Copies one field. If its getter throws, only this field is marked as unreadable. */
  #copyField(source: Readonly<Record<string, unknown>>, key: string, floor: number): unknown {
    try {
      return this.of(source[key], floor);
    } catch {
      return unreadable;
    }
  }

  #isFull(floor: number): boolean {
    if (this.left > floor) return false;
    this.isCut = true;
    return true;
  }

  #copyText(whole: string, floor: number): string {
    const available = Math.max(Math.floor(this.left - floor), 0);
    // Redact before truncating, because half a credential would not be recognised. Only the visible part and a margin
    // are searched.
    const isLong = whole.length > available + credentialsLengthMax;
    const text = withoutSecrets(isLong ? whole.slice(0, available + credentialsLengthMax) : whole);
    if (!isLong && text.length <= available) {
      this.left -= text.length + 2;
      return text;
    }
    this.isCut = true;
    this.left -= available;
    return text.slice(0, available) + ellipsis;
  }

  #copyAsHex(bytes: Uint8Array, floor: number): string {
    const available = Math.max((this.left - floor) >> 1, 0);
    if (bytes.length <= available) return this.#copyText(toHex(bytes), floor);
    this.isCut = true;
    this.left -= 2 * available;
    return toHex(bytes.subarray(0, available)) + ellipsis;
  }
}

const isList = (value: object): value is Iterable<unknown> =>
  Array.isArray(value) ||
  value instanceof Set ||
  value instanceof Map ||
  (ArrayBuffer.isView(value) && Symbol.iterator in value);

/** Formats a DOM element as `<button#save>`. Copying it would pull in the whole document. */
const elementText = (value: object): string | undefined => {
  const { nodeType, nodeName, id } = value as { nodeType?: unknown; nodeName?: unknown; id?: unknown };
  if (typeof nodeType !== 'number' || typeof nodeName !== 'string') return undefined;
  return `<${nodeName.toLowerCase()}${typeof id === 'string' && id !== '' ? `#${id}` : ''}>`;
};
