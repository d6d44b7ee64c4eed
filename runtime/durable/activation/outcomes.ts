/**
 * The outcomes of events, and the table that makes requests with an id idempotent.
 *
 * A caller may retry a request hours later and after a restart, so its outcome is stored with the state. An entry takes
 * only 14 bytes and its reply, because every commit of the actor writes the whole table.
 */
import { toHex } from '../../../protocol/bytes.ts';
import { sha256Hex } from '../../../protocol/crypto.ts';
import type { StoreValue } from '../../../storage/store.ts';
import type { EventOutcome, KeptLetter } from '../../core/deadLetterQueue.ts';
import type { DeadReason } from '../../system/deadLetters.ts';
import { decodeValue, isRefinement } from '../state/values.ts';
import { isIdentified, ScopeRuns, tagOf, unknownTag } from './requestScopes.ts';

/** The stored form of a batch's outcomes. `why` holds the reasons by event index, and older releases omit it. */
export interface EncodedOutcomes {
  readonly answer: readonly boolean[];
  readonly why?: Readonly<Record<string, string>> | undefined;
}

export const encodeOutcomes = (answers: readonly EventOutcome[]): EncodedOutcomes => {
  if (answers.every((answer) => typeof answer === 'boolean')) return { answer: answers };
  const why = answers.flatMap((answer, i) => (typeof answer === 'string' ? [[String(i), answer] as const] : []));
  return { answer: answers.map((answer) => answer === true), why: Object.fromEntries(why) };
};

export const decodeOutcomes = ({ answer, why }: EncodedOutcomes): readonly EventOutcome[] =>
  why === undefined ? answer : answer.map((one, i) => (why[i] as DeadReason | undefined) ?? one);

/** The first character of the sender id. */
const senderPrefixes = { request: '#', letter: '!' } as const;
const hashBytes = 8;

/**
 * Returns the sender id of a request or a resent dead letter. Each is a sender of its own, so that older releases
 * deduplicate it too.
 */
export const syntheticSenderId = (kind: keyof typeof senderPrefixes, id: string): string =>
  senderPrefixes[kind] + sha256Hex(`${kind}/${id}`).slice(0, 2 * hashBytes);

export const isResentDeadLetter = (sender: string): boolean => sender.startsWith(senderPrefixes.letter);

/** Follows the hash in the sender id. It is no hex digit, so releases up to 0.5 ignore it. */
const internalMark = '!!';

/** The sender id is the one part of a resent event that no caller can choose, so it carries `KeptLetter.isInternal`. */
export const resendingSenderId = ({ number, atMs, isInternal }: KeptLetter): string =>
  syntheticSenderId('letter', `${number}/${atMs}`) + (isInternal === true ? internalMark : '');

/** @param eventId an id that begins with the sender id */
export const isResentInternalEvent = (eventId: string): boolean =>
  isResentDeadLetter(eventId) && eventId.includes(internalMark);

export const isRequest = (sender: string): boolean =>
  sender.startsWith(senderPrefixes.request) || isResentDeadLetter(sender);

/** An actor remembers the outcomes of this many recent requests. */
const requestsMax = 1_000;
const entryBytes = hashBytes + 1;
/** An outcome is stored as its index in this list, so new values must be appended. */
const outcomesByCode: readonly EventOutcome[] = [
  false,
  true,
  'crashed',
  'hung',
  'deadly',
  'stopped',
  'invalid',
  'unsendable',
];

/** The size limit of one reply, and of all replies in the table. */
export const repliesBytesMax = 32_000;
/** Stands for a reply that is no longer stored. No CBOR item is empty. */
export const expiredReply = new Uint8Array();

const fingerprintBytes = 3;
const lengthBytes = 2;
const detailBytes = fingerprintBytes + lengthBytes;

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

export interface RequestDetails {
  /** The fingerprint of the event, if it is known. */
  readonly fingerprint?: number | undefined;
  /** The encoded reply or error, if there was one. */
  readonly reply?: Uint8Array | undefined;
}

/**
 * The stored details are separate from the outcomes, whose format releases up to 0.4 still use. Such a release appends
 * outcomes without details, so `last` names the request at which the details end. Release 0.5 drops `scopes`.
 */
type SerializedDetails = readonly [last: Uint8Array, details: Uint8Array, replies: Uint8Array, scopes: Uint8Array];

export class RequestTable {
  /** The hash and the outcome code of each request, oldest first. */
  #entries: Buffer;
  /** The fingerprint and the reply length of the newest requests. They are aligned with the end of `#entries`. */
  #details: Buffer = Buffer.alloc(0);
  /** The concatenated replies of the newest requests. */
  #replies: Buffer = Buffer.alloc(0);
  #scopes = new ScopeRuns();

  /** The parameters are values that `image` and `detailsImage` returned. */
  constructor(stored?: StoreValue, storedDetails?: StoreValue) {
    this.#entries = unpooled((stored ?? []) as Uint8Array);
    if (storedDetails === undefined) return;
    const [last, details, replies, scopes] = storedDetails as SerializedDetails;
    const later = this.#countNewerThan(toHex(last));
    if (later === undefined) return;
    this.#details = unpooled(details, details.length + later * detailBytes);
    this.#replies = Buffer.from(replies);
    if (later === 0) this.#scopes = new ScopeRuns(scopes);
  }

  /** Returns how many requests are newer than this one, or undefined if it is not in the table. */
  #countNewerThan(hash: string): number | undefined {
    const entries = this.#entries;
    for (let at = entries.indexOf(hash, 0, 'hex'); at >= 0; at = entries.indexOf(hash, at + 1, 'hex'))
      if (at % entryBytes === 0) return (entries.length - at) / entryBytes - 1;
    return undefined;
  }

  /** Like `#countNewerThan`, for the request with this id in this scope. */
  #find(sender: string): number | undefined {
    const displaced = this.#countNewerThan(displacedHashOf(sender));
    if (displaced !== undefined) return displaced;
    const later = this.#countNewerThan(hashOf(sender));
    if (later === undefined) return undefined;
    const tag = this.#scopes.tagAt(later);
    return tag === unknownTag || tag === scopeTagOf(sender) ? later : undefined;
  }

  outcomeOf(sender: string): EventOutcome | undefined {
    const later = this.#find(sender);
    return later === undefined ? undefined : outcomesByCode[this.#entries.at(-1 - later * entryBytes) ?? 0];
  }

  detailsOf(sender: string): RequestDetails {
    const details = this.#details;
    const later = this.#find(sender) ?? details.length;
    const at = details.length - (later + 1) * detailBytes;
    if (at < 0) return {};
    const lengthAt = (entry: number): number => details.readUIntBE(entry + fingerprintBytes, lengthBytes);
    const fingerprint = details.readUIntBE(at, fingerprintBytes) || undefined;
    const length = lengthAt(at);
    if (length === 0) return { fingerprint };
    // The reply may belong to another caller.
    if (isIdentified(sender) && this.#scopes.tagAt(later) === unknownTag) return { fingerprint, reply: expiredReply };
    let start = this.#replies.length;
    for (let entry = at; entry < details.length; entry += detailBytes) start -= lengthAt(entry);
    return { fingerprint, reply: start < 0 ? expiredReply : this.#replies.subarray(start, start + length) };
  }

  note(sender: string, answer: EventOutcome, { fingerprint = 0, reply }: RequestDetails = {}): void {
    const isTaken = this.#countNewerThan(hashOf(sender)) !== undefined;
    const hash = isTaken ? displacedHashOf(sender) : hashOf(sender);
    this.#scopes.add(scopeTagOf(sender), requestsMax);
    const entries = slide(this.#entries, entryBytes);
    entries.write(hash, entries.length - entryBytes, hashBytes, 'hex');
    entries[entries.length - 1] = Math.max(0, outcomesByCode.indexOf(answer));
    const details = slide(this.#details, detailBytes);
    details.writeUIntBE(fingerprint, details.length - detailBytes, fingerprintBytes);
    details.writeUIntBE(reply?.length ?? 0, details.length - lengthBytes, lengthBytes);
    this.#entries = entries;
    this.#details = details;
    if (reply !== undefined) this.#replies = Buffer.concat([this.#replies, reply]);
    if (this.#replies.length > 0) this.#trimReplies();
  }

  /** Keeps the newest replies that fit and whose requests are still in the table. */
  #trimReplies(): void {
    let bytes = 0;
    for (let at = this.#details.length - lengthBytes; at > 0; at -= detailBytes) {
      const next = bytes + this.#details.readUInt16BE(at);
      if (next > Math.min(repliesBytesMax, this.#replies.length)) break;
      bytes = next;
    }
    this.#replies = this.#replies.subarray(this.#replies.length - bytes);
  }

  /** Returns the outcomes to store, or undefined if the table is empty. Their bytes never change. */
  image(): Uint8Array | undefined {
    return this.#entries.length === 0 ? undefined : this.#entries;
  }

  detailsImage(): SerializedDetails | undefined {
    if (this.#details.length === 0) return undefined;
    const last = this.#entries.subarray(-entryBytes, -1);
    return [last, this.#details, this.#replies, this.#scopes.image()];
  }
}

/** Returns a copy that is padded with zeros, and shares its memory with no other buffer. */
const unpooled = (bytes: Uint8Array, length = bytes.length): Buffer => {
  const copy = Buffer.alloc(length);
  copy.set(bytes);
  return copy;
};

/**
 * Returns a list of fixed-size items with room for one more, and without the oldest if it is full. It uses the spare memory
 * behind the list, which must be unpooled, because copying the table for each request would cost more than handling it.
 */
const slide = (list: Buffer, itemBytes: number): Buffer => {
  const length = Math.min(list.length + itemBytes, requestsMax * itemBytes);
  const start = list.byteOffset + list.length + itemBytes - length;
  if (start + length <= list.buffer.byteLength) return Buffer.from(list.buffer, start, length);
  return unpooled(list.subarray(start - list.byteOffset), 2 * length).subarray(0, length);
};

/** Returns the hash in hex. */
const hashOf = (sender: string): string => sender.slice(1, 1 + 2 * hashBytes);
const scopeTagOf = (sender: string): string => tagOf(sender.slice(1 + 2 * hashBytes).replace(internalMark, ''));

/**
 * Returns the hash that is stored if another scope already uses the id, because every release needs unique hashes. For a
 * request of unknown scope, it equals the plain hash.
 */
const displacedHashOf = (sender: string): string =>
  (BigInt(`0x${hashOf(sender)}`) ^ BigInt(`0x${scopeTagOf(sender)}`)).toString(16).padStart(2 * hashBytes, '0');
