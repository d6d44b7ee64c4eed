import { sha256Hex } from '../../../protocol/crypto.ts';
import type { EventOutcome, StoredDeadLetter } from '../../core/messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../../system/deadLetters.ts';
import { decodeValue, isRefinement } from '../state/values.ts';
import { tagOf } from './requestScopes.ts';
import { fingerprintBytes, hashBytes } from './requests/requestRow.ts';

/** The stored form of a batch's outcomes. `why` holds the reasons by event index, and releases up to 0.3 omit it. */
export interface EncodedOutcomes {
  readonly answer: readonly boolean[];
  readonly why?: Readonly<Record<string, string>> | undefined;
}

export const encodeOutcomes = (outcomes: readonly EventOutcome[]): EncodedOutcomes => {
  if (outcomes.every((answer) => typeof answer === 'boolean')) return { answer: outcomes };
  const reasons = outcomes.flatMap((answer, i) => (typeof answer === 'string' ? [[String(i), answer] as const] : []));
  return { answer: outcomes.map((answer) => answer === true), why: Object.fromEntries(reasons) };
};

export const decodeOutcomes = ({ answer, why: reasons }: EncodedOutcomes): readonly EventOutcome[] =>
  reasons === undefined
    ? answer
    : answer.map((isHandled, i) => (reasons[i] as DeadLetterReason | undefined) ?? isHandled);

/** The first character of the sender id. */
const senderPrefixes = { request: '#', letter: '!' } as const;

/**
 * Returns the sender id of a request or a resent dead letter. Each is a sender of its own, so that releases up to 0.3
 * deduplicate it too.
 */
export const syntheticSenderId = (kind: keyof typeof senderPrefixes, id: string): string =>
  senderPrefixes[kind] + sha256Hex(`${kind}/${id}`).slice(0, 2 * hashBytes);

export const isResentDeadLetter = (sender: string): boolean => sender[0] === senderPrefixes.letter;

/** Follows the hash in the sender id. It is no hex digit, so releases up to 0.5 ignore it. */
const internalMark = '!!';

/** The sender id is the one part of a resent event that no caller can choose, so it carries `StoredDeadLetter.isInternal`. */
export const resendingSenderId = ({ number, atMs, isInternal }: StoredDeadLetter): string =>
  syntheticSenderId('letter', `${number}/${atMs}`) + (isInternal === true ? internalMark : '');

/** @param eventId an id that begins with the sender id */
export const isResentInternalEvent = (eventId: string): boolean =>
  isResentDeadLetter(eventId) && eventId.includes(internalMark);

export const isRequest = (sender: string): boolean =>
  sender[0] === senderPrefixes.request || isResentDeadLetter(sender);

/** The size limit of one reply, and of all replies in the table. */
export const repliesBytesMax = 32_000;
/** Stands for a reply that is no longer stored. No CBOR item is empty. */
export const expiredReply = new Uint8Array();

/** Returns a checksum of an encoded event that does not depend on the order of its fields. It is never 0. */
export const fingerprintOf = (event: unknown): number => hashValue(event) >>> (32 - 8 * fingerprintBytes) || 1;

/** One round of a multiplicative hash. It detects mistakes, and need not resist an attacker, who could also pick a new id. */
const mix = (hash: number, word: number): number => {
  const product = Math.imul(hash ^ word, 0x9e3779b1);
  return Math.imul(product ^ (product >>> 15), 0x85ebca6b) + 1;
};

const hashText = (seed: number, text: string): number => {
  let hash = seed;
  for (let i = 0; i < text.length; i++) hash = mix(hash, text.charCodeAt(i));
  return hash;
};

const hashValue = (value: unknown): number => {
  if (typeof value !== 'object' || value === null) return hashText(typeof value === 'string' ? 1 : 2, String(value));
  if (value instanceof Uint8Array) return value.reduce(mix, 3);
  if (Array.isArray(value)) return value.map(hashValue).reduce(mix, 4);
  // Release 0.5 has stored the fingerprints of these values without their tags.
  if (isRefinement(value)) return hashValue(decodeValue(value));
  let sum = 5;
  for (const [name, field] of Object.entries(value))
    if (field !== undefined) sum = (sum + mix(hashText(6, name), hashValue(field))) | 0;
  return mix(7, sum);
};

/** Returns the hash of a request's id, in hex. */
export const idHashOf = (sender: string): string => sender.slice(1, 1 + 2 * hashBytes);

export const scopeTagOf = (sender: string): string => tagOf(sender.slice(1 + 2 * hashBytes).replace(internalMark, ''));
