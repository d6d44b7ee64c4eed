/**
 * Encodes what a record stores about handled events: their outcomes, the sender ids of requests, and event
 * fingerprints.
 *
 * A request with an id, or a resent dead letter, counts as a sender of its own. Its sender id consists of a prefix, the
 * hash of its id and an optional suffix, such as the caller's scope (requestScopes.ts).
 */
import { sha256Hex } from '../../../protocol/crypto.ts';
import { isBytes } from '../../../protocol/valueTypes.ts';
import type { StoredDeadLetter } from '../../core/messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../../core/messaging/deadLetters.ts';
import {
  type CompactOutcome,
  type EventOutcome,
  failed,
  handled,
  ignored,
  isHandled,
} from '../../core/messaging/envelope.ts';
import { decodeValue, isEncodedCollection, isExactTypeWrapper } from '../../core/state/values.ts';
import { parseScopeTag } from './requestScopes.ts';
import { fingerprintBytes, hashBytes } from './requests/requestRow.ts';

/** The stored form of a batch's outcomes. */
export interface EncodedOutcomes {
  /** Whether each event was handled. */
  readonly answer: readonly boolean[];
  /** The dead-letter reasons, by event index, and their error codes under `<index>.code`. Releases up to 0.3 omit them. */
  readonly why?: Readonly<Record<string, string>> | undefined;
}

export const compactOutcome = (outcome: EventOutcome): CompactOutcome => outcome.reason ?? isHandled(outcome);

export const expandOutcome = (outcome: CompactOutcome, code?: string): EventOutcome => {
  if (typeof outcome === 'string') return failed(outcome, code);
  return outcome ? handled : ignored;
};

export const encodeOutcomes = (outcomes: readonly EventOutcome[]): EncodedOutcomes => {
  const answer = outcomes.map(isHandled);
  if (outcomes.every(({ type }) => type !== 'failed')) return { answer };
  const why: Record<string, string> = {};
  for (const [i, { reason, code }] of outcomes.entries()) {
    if (reason !== undefined) why[i] = reason;
    if (code !== undefined) why[`${i}.code`] = code;
  }
  return { answer, why };
};

export const decodeOutcomes = ({ answer, why: reasons }: EncodedOutcomes): readonly EventOutcome[] =>
  answer.map((wasHandled, i) =>
    expandOutcome((reasons?.[i] as DeadLetterReason | undefined) ?? wasHandled, reasons?.[`${i}.code`]),
  );

/** The first character of a sender id marks it as a request or as a resent dead letter. */
const senderPrefixes = { request: '#', letter: '!' } as const;

/** Derives a unique sender id from the id of a request or a resent dead letter. */
export const syntheticSenderId = (kind: keyof typeof senderPrefixes, id: string): string =>
  senderPrefixes[kind] + sha256Hex(`${kind}/${id}`).slice(0, 2 * hashBytes);

export const isResentDeadLetter = (sender: string): boolean => sender[0] === senderPrefixes.letter;

/** Appended to the sender id when the dead letter of a timer or task is resent. */
const internalEventSuffix = '!!';

/**
 * Returns the sender id for resending a dead letter. The id also carries `StoredDeadLetter.isInternal`, because it is
 * the only part of a resent event that a caller cannot forge.
 */
export const deadLetterSenderId = ({ number, atMs, isInternal, eventId }: StoredDeadLetter): string =>
  syntheticSenderId('letter', eventId ?? `${number}/${atMs}`) + (isInternal === true ? internalEventSuffix : '');

/** Returns a sender id whose event is delivered like the resent dead letter of a timer or task. */
export const internalSenderId = (id: string): string => syntheticSenderId('letter', id) + internalEventSuffix;

/** Whether an event is the resent dead letter of a timer or task. `eventId` must begin with the sender id. */
export const isResentInternalEvent = (eventId: string): boolean =>
  isResentDeadLetter(eventId) && eventId.includes(internalEventSuffix);

/** Whether a sender id stands for one request with an id, or for one resent dead letter, instead of a process. */
export const isRequestSender = (sender: string): boolean =>
  sender[0] === senderPrefixes.request || isResentDeadLetter(sender);

/** The size limit of one reply, and also of all replies that an actor stores for deduplication. */
export const repliesBytesMax = 32_000;
/**
 * A sentinel for a reply that is no longer stored. It cannot be mistaken for a real reply, because CBOR is never empty.
 */
export const expiredReply = new Uint8Array();

/** Returns a checksum of an encoded event that does not depend on the order of its fields. It is never 0. */
export const fingerprintOf = (event: unknown): number => hashValue(event) >>> (32 - 8 * fingerprintBytes) || 1;

/** Like `fingerprintOf`, for the input of a job. It is longer, and also ignores the order within maps and sets. */
export const hashJobInput = (encoded: unknown): number => hashValue(encoded, true) >>> 0 || 1;

/**
 * One round of a non-cryptographic hash. That suffices, because fingerprints only detect accidental reuse of a request
 * id.
 */
const mixHash = (hash: number, word: number): number => {
  const product = Math.imul(hash ^ word, 0x9e3779b1);
  return Math.imul(product ^ (product >>> 15), 0x85ebca6b) + 1;
};

const hashText = (seed: number, text: string): number => {
  let hash = seed;
  for (let i = 0; i < text.length; i++) hash = mixHash(hash, text.charCodeAt(i));
  return hash;
};

/**
 * Hashes a value recursively. Each type has its own seed (1 to 8), and fields are summed so that their order is
 * irrelevant.
 */
const hashValue = (value: unknown, ignoresOrder = false): number => {
  if (typeof value !== 'object' || value === null) return hashText(typeof value === 'string' ? 1 : 2, String(value));
  if (isBytes(value)) return value.reduce(mixHash, 3);
  if (Array.isArray(value)) return value.reduce((hash, item) => mixHash(hash, hashValue(item, ignoresOrder)), 4);
  // Hash a `Buffer`, a negative zero or ill-formed text without its type tag, to match the fingerprints of release 0.5.
  if (isExactTypeWrapper(value)) return hashValue(decodeValue(value));
  if (ignoresOrder && isEncodedCollection(value))
    return value.value.reduce<number>((sum, item) => (sum + mixHash(8, hashValue(item, true))) | 0, 8);
  let sum = 5;
  for (const [name, field] of Object.entries(value))
    if (field !== undefined) sum = (sum + mixHash(hashText(6, name), hashValue(field, ignoresOrder))) | 0;
  return mixHash(7, sum);
};

/** Returns the hash of a request's id, in hex. */
export const idHashOf = (sender: string): string => sender.slice(1, 1 + 2 * hashBytes);

/** Returns the tag that identifies the caller of a request, in hex. */
export const scopeTagOf = (sender: string): string =>
  parseScopeTag(sender.slice(1 + 2 * hashBytes).replace(internalEventSuffix, ''));
