/**
 * Serialises errors, calls and values between an isolated actor's thread or process (the guest) and its supervisor's
 * thread (the host). Parts that structured clone cannot copy, such as functions, promises and symbols, are omitted. The
 * rest arrives, and reading an omitted part throws an error that identifies it.
 */
import { serialize } from 'node:v8';
import type { Transferable } from 'node:worker_threads';
import { IsochronError } from '../../protocol/errors.ts';
import { isError, isMap, isSet } from '../../protocol/valueTypes.ts';
import { StoreError } from '../../storage/errors.ts';
import type { MachineView } from '../core/machine/view.ts';
import { withoutLiveRefs } from '../core/state/actorRefs.ts';
import { copyThrown, decodeValue, encodeThrown } from '../core/state/values.ts';
import { toPlainData } from '../observability/plain.ts';
import { collectTypeHints, restoreTypes, type TypeHint } from './clonedTypes.ts';
import type { CallResult, MessageToGuest, MessageToHost, SerializedError, SerializedView } from './messages.ts';
import { getTransferList } from './transfer.ts';

// ── Errors and calls ────────────────────────────────────────────────────────

export const serializeError = (error: unknown): SerializedError => encodeThrown(error, 'transport');

/** A store error regains its class, because actors check for that class. */
export const deserializeError = (serialized: SerializedError): unknown => {
  const error = decodeValue(serialized);
  const isStoreError = error instanceof IsochronError && error.name === StoreError.name;
  return isStoreError ? Object.setPrototypeOf(error, StoreError.prototype) : error;
};

/** Captures the result or the error of `run`. */
export const captureResult = (run: () => unknown): CallResult => {
  try {
    return { value: run() };
  } catch (error) {
    return { error: serializeError(error) };
  }
};

export const captureAsyncResult = (promise: Promise<unknown>): Promise<CallResult> =>
  promise.then(
    (value) => ({ value }),
    (error: unknown) => ({ error: serializeError(error) }),
  );

/**
 * Returns the result of a remote call.
 * @throws the error that the call threw
 */
export const unwrapResult = (outcome: CallResult): unknown => {
  if ('error' in outcome) throw deserializeError(outcome.error);
  return outcome.value;
};

/** Tracks the calls to the other side that are awaiting a reply. */
export class PendingCalls {
  readonly #pending = new Map<number, { resolve(value: unknown): void; reject(error: unknown): void }>();
  #lastId = 0;

  /** Returns an unused call id. */
  nextId(): number {
    return ++this.#lastId;
  }

  /**
   * Sends a call with a new id and resolves with its reply.
   * @throws synchronously, any error thrown by `send`
   */
  request(send: (callId: number) => void): Promise<unknown> {
    const call = this.nextId();
    send(call);
    return new Promise((resolve, reject) => void this.#pending.set(call, { resolve, reject }));
  }

  settle(callId: number, outcome: CallResult): void {
    const pendingCall = this.#pending.get(callId);
    this.#pending.delete(callId);
    if ('error' in outcome) pendingCall?.reject(deserializeError(outcome.error));
    else pendingCall?.resolve(outcome.value);
  }

  /** Rejects all pending calls, because the other side has exited. */
  rejectAll(error: Error): void {
    for (const { reject } of this.#pending.values()) reject(error);
    this.#pending.clear();
  }
}

export const serializeView = ({ status, value, context, tags, output }: MachineView): SerializedView => ({
  status,
  value,
  ...withoutLiveRefs({ context, ...(output !== undefined && { output }) }),
  tags: new Set(tags),
});

export const deserializeView = (view: SerializedView): MachineView => ({ ...view, error: undefined });

// ── Messages ────────────────────────────────────────────────────────────────

/** Returns the buffers to transfer with a message instead of copying them. */
export const transferListOf = (message: MessageToGuest | MessageToHost): readonly Transferable[] =>
  message.type === 'event' || message.type === 'send' ? getTransferList(message.event) : [];

/** Message types that must arrive intact, because an actor would mistake a partial event or state for the real one. */
const losslessMessageTypes: ReadonlySet<string> = new Set<(MessageToGuest | MessageToHost)['type']>([
  'start',
  'event',
  'send',
  'kept',
]);
/** Message types that end up as text, where a function can be replaced by its name. */
const textMessageTypes: ReadonlySet<string> = new Set<(MessageToGuest | MessageToHost)['type']>(['log', 'metrics']);

/** Message types that carry the application's events, inputs or states. */
const userDataMessageTypes: ReadonlySet<string> = new Set([
  ...losslessMessageTypes,
  'inspected',
  'observed',
  'returned',
  'undelivered',
]);

type ReceivedMessage<T> = T & { readonly missing?: readonly MissingPart[]; readonly types?: readonly TypeHint[] };

const withTypeHints = <T extends MessageToGuest | MessageToHost>(message: T): T => {
  const types = userDataMessageTypes.has(message.type) ? collectTypeHints(message) : [];
  return types.length === 0 ? message : { ...message, types };
};

/**
 * Sends a message. If structured clone cannot copy a part of it, the rest is sent, and reading that part throws.
 * @throws TypeError naming the part, if the message must arrive intact
 */
export const sendMessage = <T extends MessageToGuest | MessageToHost>(message: T, send: (message: T) => void): void => {
  try {
    send(withTypeHints(message));
  } catch (error) {
    const { copy, missing: missingParts } = copyCloneable(message);
    const [firstMissingPart] = missingParts;
    // Only an error could not be cloned. If the failure has another cause, such as a closed port, this throws again.
    if (firstMissingPart === undefined) send(withTypeHints(copy));
    else if (textMessageTypes.has(message.type)) send(toPlainData(message) as T);
    // Silently drop the uncloneable parts of a bus message, because the bus's encoder would omit them anyway.
    else if (message.type === 'bus') send(copy);
    else if (mayBePartial(message, missingParts)) send({ ...withTypeHints(copy), missing: missingParts });
    else
      throw new TypeError(`${firstMissingPart.text}: it cannot be sent to another thread or process`, { cause: error });
  }
};

/**
 * Returns whether a message may be sent with parts missing. A guest can start without a fact that cannot be copied, but
 * it needs its input and state.
 */
const mayBePartial = ({ type }: MessageToGuest | MessageToHost, missingParts: readonly MissingPart[]): boolean =>
  !losslessMessageTypes.has(type) || (type === 'start' && missingParts.every(({ path }) => path[1] === 'facts'));

/** Prepares a received message by restoring its types, and installing a throwing getter for each missing part. */
export const prepareReceivedMessage = <T extends MessageToGuest | MessageToHost>(message: ReceivedMessage<T>): T => {
  if (message.types !== undefined) restoreTypes(message.types);
  for (const part of message.missing ?? []) installThrowingGetter(message, part);
  return message;
};

// ── Missing parts ───────────────────────────────────────────────────────────

interface MissingPart {
  readonly path: readonly string[];
  /** A description such as `context.url is a function`. */
  readonly text: string;
}

/** A part of a state or a fact could not be copied out of its actor's thread or process. */
class NotCarriedError extends IsochronError {
  readonly text: string;

  constructor(text: string) {
    super('NOT_CARRIED', 500, `${text}: it cannot be copied out of the actor's thread or process`);
    this.text = text;
  }
}

/** Returns a cloneable copy and a list of the omitted parts. */
const copyCloneable = <T>(value: T): { readonly copy: T; readonly missing: readonly MissingPart[] } => {
  const copier = new CloneableCopier();
  return { copy: copier.copyOf(value, []) as T, missing: copier.missing };
};

class CloneableCopier {
  readonly missing: MissingPart[] = [];
  readonly #copies = new Map<object, unknown>();

  copyOf(value: unknown, path: readonly string[]): unknown {
    if (typeof value === 'function' || typeof value === 'symbol') return this.#omit(path, describeType(value));
    if (typeof value !== 'object' || value === null) return value;
    const existingCopy = this.#copies.get(value);
    if (existingCopy !== undefined) return existingCopy;
    // Structured clone fails on an error whose cause has an uncloneable part.
    if (isError(value)) return copyThrown(value, 'transport');
    const isRecord = Object.prototype.toString.call(value) === '[object Object]';
    if (!isRecord && !Array.isArray(value)) return isCloneable(value) ? value : this.#omit(path, describeType(value));
    const copy: Record<string, unknown> | unknown[] = Array.isArray(value) ? [] : {};
    this.#copies.set(value, copy);
    for (const key of Object.keys(value)) this.#copyField(copy as Record<string, unknown>, value, key, [...path, key]);
    return copy;
  }

  #copyField(copy: Record<string, unknown>, value: object, key: string, path: readonly string[]): void {
    try {
      copy[key] = this.copyOf((value as Readonly<Record<string, unknown>>)[key], path);
    } catch (error) {
      if (error instanceof NotCarriedError) this.missing.push({ path, text: error.text });
      else this.#omit(path, 'not readable');
    }
  }

  #omit(path: readonly string[], description: string): undefined {
    this.missing.push({ path, text: `${path.join('.').replace(envelopePattern, '') || 'it'} is ${description}` });
  }
}

/** Matches the internal prefix of a property path, such as `snapshot.`, which is stripped from error messages. */
const envelopePattern = /^(?:outcome\.value|snapshot|value|order)\.?/;

const isCloneable = (value: object): boolean => {
  try {
    serialize(value);
    return true;
  } catch {
    // Serialisation throws exactly when structured clone cannot copy the value.
    return false;
  }
};

const describeType = (value: unknown): string => {
  if (typeof value !== 'object' || value === null) return `a ${typeof value}`;
  const name = value.constructor?.name ?? 'object';
  return isMap(value) || isSet(value) ? `a ${name} containing a value that cannot be copied` : `a ${name}`;
};

/** The objects that have a missing part at any depth. */
const incompleteObjects = new WeakMap<object, NotCarriedError>();

/** @throws the error for the first missing part of this value */
export const assertNoMissingParts = (value: unknown): void => {
  const error = typeof value === 'object' && value !== null ? incompleteObjects.get(value) : undefined;
  if (error !== undefined) throw error;
};

/** Installs a getter that throws when the missing part of `value` is read. */
const installThrowingGetter = (value: object, { path, text }: MissingPart): void => {
  const error = new NotCarriedError(text);
  let parent = value as Record<string, unknown>;
  for (const key of path.slice(0, -1)) {
    parent = parent[key] as Record<string, unknown>;
    if (!incompleteObjects.has(parent)) incompleteObjects.set(parent, error);
  }
  const get = (): never => {
    throw error;
  };
  Object.defineProperty(parent, path.at(-1) ?? '', { get, enumerable: true, configurable: true });
};
