/**
 * The record of a keyed actor, and the token under which it is stored. The token is the key with unsafe characters
 * escaped, or a hash if that is too long. `storage/README.md` describes the stored format.
 */
import { z } from 'zod';
import { decodeCborKeepingBigints, encodeCbor } from '../../bus/codec.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';
import { IsochronError } from '../../protocol/errors.ts';
import type { PageChanges } from '../../storage/actorStorage.ts';
import { encodePlain } from '../../storage/cborWriter.ts';
import { shortLivedSlabs } from '../../storage/slabs.ts';
import { StateTooLargeError } from '../core/errors.ts';
import { encodeWithSizeEstimate, OversizedError } from '../core/state/values.ts';
import { DefinitionError } from '../options/definitionError.ts';
import type { World } from '../world/world.ts';
import type { EncodedOutcomes } from './activation/outcomes.ts';
import { escapeKey, isValidKey, keyLengthMax, tokenLengthMax, unescapeToken } from './keyEscaping.ts';

/** In a token, each UTF-8 byte of an unsafe character is escaped as `=` and two hex digits. */
const tokenPattern = /^(?:[\w:@+~!-]|=[0-9A-F]{2})+$/;
/** A hashed token is this prefix, followed by the key's SHA-256 in base64url. */
export const hashPrefix = '==';
const hashedTokenPattern = /^==[\w-]{43}$/;
/** In an id, this marks a long key that would otherwise be read as a token. No token contains a space. */
const literalPrefix = '== ';
const safeKeyPattern = /^[\w:@+~!-]+$/;

/** Whether a key can be used as a token without escaping, which is true of most keys. */
const isTokenSafe = (key: string): boolean =>
  typeof key === 'string' && key.length <= tokenLengthMax && safeKeyPattern.test(key);

/**
 * Returns the form of a key that is safe in subjects and store keys.
 * @param field the name under which the caller has passed the key
 * @throws DefinitionError if the key is invalid
 */
export const tokenOf = (actor: string, key: string, field = 'key'): string => {
  if (isTokenSafe(key)) return key;
  if (!isValidKey(key)) throw new DefinitionError(actor, field, `must be a string of 1 to ${keyLengthMax} characters`);
  const token = escapeKey(key);
  if (token.length <= tokenLengthMax) return token;
  return isLegacyToken(key) ? key : hashPrefix + Buffer.from(sha256(utf8(key))).toString('base64url');
};

const looksLikeToken = (text: string): boolean =>
  hashedTokenPattern.test(text) || (text.length <= tokenLengthMax && tokenPattern.test(text));

/**
 * Releases up to 0.5 mistook some long keys for tokens, and stored their actors under the key itself. Those actors stay
 * where they are, unless that token belongs to another key or is not valid in a subject (keyed/legacyTokens.ts).
 */
const isLegacyToken = (key: string): boolean => {
  if (escapeKey(key).length <= tokenLengthMax) return false;
  if (key.startsWith(hashPrefix)) return key.split('.').every(isLiteralSubjectPart);
  return looksLikeToken(key) && escapeKey(unescapeToken(key)) !== key;
};

const isLiteralSubjectPart = (part: string): boolean => /^[\x21-\x7e]+$/.test(part) && part !== '*' && part !== '>';

/**
 * Encodes a key for use in an actor id. Long keys are not hashed here, so that the key can be recovered from the id.
 * @throws DefinitionError if the key is invalid
 */
export const idPartOf = (actor: string, key: string): string => {
  const token = tokenOf(actor, key);
  if (token === key || !token.startsWith(hashPrefix)) return token;
  return looksLikeToken(key) || key.startsWith(literalPrefix) ? literalPrefix + key : key;
};

/**
 * The inverse of `idPartOf`. It also accepts a hashed token, and an unescaped key that a user typed into an id.
 * @throws DefinitionError if the key is invalid
 */
export const resolveIdPart = (actor: string, part: string): { readonly token: string; readonly key: string } => {
  if (isTokenSafe(part)) return { token: part, key: part };
  const isLiteral = part.startsWith(literalPrefix);
  if (!isLiteral && looksLikeToken(part)) return { token: part, key: keyOf(part) };
  const key = isLiteral ? part.slice(literalPrefix.length) : part;
  return { token: tokenOf(actor, key), key };
};

/** The inverse of `tokenOf`. A hashed token is returned unchanged, because only the record holds its key. */
export const keyOf = (token: string): string =>
  token.startsWith(hashPrefix) || !token.includes('=') || isLegacyToken(token) ? token : unescapeToken(token);

/** The stored form of one actor. */
export interface KeyedRecord {
  readonly key: string;
  /** The actor's store entries: its state, and whatever its effects have written. */
  readonly entries: Readonly<Record<string, Uint8Array>>;
  /** The last batch of each sender, for deduplicating retries. */
  readonly senders: Readonly<Record<string, HandledBatch>>;
  /** The final state, once the actor has reached it. */
  readonly done?: FinalState | undefined;
  /** A counter that increases with each stored state. Releases up to 0.4 drop it. */
  readonly version?: number | undefined;
  /**
   * The number of the actor's life (life.ts), or in a remnant, of the next life. Releases up to 0.11 drop it, and it is
   * never given to an existing actor, whose dead letters may name the dropped one. Jobs have none.
   */
  readonly life?: number | undefined;
  /** When the actor last handled an event or changed its state, in Unix milliseconds. Releases up to 0.10 drop it. */
  readonly atMs?: number | undefined;
  /**
   * Marks a *remnant*: a record without an actor, which holds only undelivered events and the entries that detect
   * retries. `erases` says that its key must be erased from disk when it is deleted. Releases up to 0.6 drop this field.
   */
  readonly remnant?: { readonly erases: boolean } | undefined;
  /** Set in a local store if the record has a due time. Releases up to 0.7 drop this field. */
  readonly clock?: WriterClock | undefined;
}

/**
 * The process that wrote a record, and its wall clock minus its monotonic clock. If the same process later sees another
 * difference, its wall clock has jumped, and it corrects the record's timers.
 */
export type WriterClock = readonly [processId: string, offsetMs: number];

/** A record on its way to storage. Maps are much cheaper to build than objects whose field names differ for every actor. */
export interface RecordSnapshot extends Omit<KeyedRecord, 'entries' | 'senders'> {
  readonly entries: ReadonlyMap<string, Uint8Array>;
  readonly senders: ReadonlyMap<string, HandledBatch>;
}

export const toKeyedRecord = (snapshot: RecordSnapshot): KeyedRecord => ({
  ...snapshot,
  entries: Object.fromEntries(snapshot.entries),
  senders: Object.fromEntries(snapshot.senders),
});

interface FinalState {
  readonly value: unknown;
  readonly context: unknown;
  readonly output?: unknown;
  /** When the final state expires, in Unix milliseconds. */
  readonly untilMs?: number | undefined;
  /** When the actor finished. Releases up to 0.5 drop this and the following fields. */
  readonly atMs?: number | undefined;
  /** Added context fields whose computed values a read has stored. Releases up to 0.10 drop this field. */
  readonly computed?: unknown;
  /** The version of the definition. */
  readonly version?: number | undefined;
  /** The signature of the machine's context fields (see `PersistedState.fields`). */
  readonly fields?: string | undefined;
}

/** A sender's last batch. `answer` says whether each event was handled, and `why` holds the dead-letter reasons. */
export interface HandledBatch extends EncodedOutcomes {
  /** The sender's sequence number for the batch. */
  readonly number: number;
  readonly atMs: number;
  /** The encoded replies to requests without an id, by event index. */
  readonly replies?: Readonly<Record<string, Uint8Array>> | undefined;
}

const handledBatchSchema = z.object({
  number: z.number(),
  atMs: z.number(),
  answer: z.array(z.boolean()),
  why: z.record(z.string(), z.string()).optional(),
  replies: z.record(z.string(), z.instanceof(Uint8Array)).optional(),
});
const recordSchema = z.object({
  key: z.string(),
  entries: z.record(z.string(), z.instanceof(Uint8Array)),
  senders: z.record(z.string(), handledBatchSchema),
  version: z.number().optional(),
  life: z.number().optional(),
  atMs: z.number().optional(),
  remnant: z.object({ erases: z.boolean() }).optional(),
  clock: z.tuple([z.string(), z.number()]).optional(),
  done: z
    .object({
      value: z.unknown(),
      context: z.unknown(),
      output: z.unknown().optional(),
      // Releases up to 0.5 stored an invalid expiry time if `keepMs` was invalid. Treat such a state as never expiring.
      untilMs: z.number().optional().catch(undefined),
      atMs: z.number().optional(),
      version: z.number().optional(),
      fields: z.string().optional(),
      computed: z.unknown().optional(),
    })
    .optional(),
});

/** The entry of a durable job that lists the processes that have attempted it. */
export const attemptingProcessesKey = 'triedBy';

/** The size limit of a record. It leaves space for headers within the default NATS message limit of 1 MiB. */
export const recordBytesMax = 1_000_000;

/**
 * Each event's state is checked against the record's limit. The deduplication tables grow afterwards, so a commit may
 * exceed that limit by this much.
 */
const tableGrowthBytesMax = 24_000;

/** The space in a message for its headers and for the framing of a record. */
const framingBytes = 2_048;
/** The space in a message for a page's token, which is also in a header. */
const pageFramingBytes = 300;
const defaultMaxPayload = 2 ** 20;

/** Returns the size limit of a record, which is lower than usual on a server with a small `max_payload`. */
export const recordLimitOf = ({ jetStream }: Pick<World, 'jetStream'>, defaultLimit = recordBytesMax): number => {
  const { maxPayload = Number.POSITIVE_INFINITY } = jetStream ?? {};
  return maxPayload >= defaultMaxPayload ? defaultLimit : Math.min(defaultLimit, maxPayload - framingBytes);
};

/**
 * Returns the size limit of the record in a keyed actor's commit.
 * @param pagedBytes the size of the stored pages that count towards the record
 * @param pages the pages that share the commit's message
 */
export const commitLimitOf = (world: Pick<World, 'jetStream'>, pagedBytes = 0, pages?: PageChanges): number => {
  const limit = recordLimitOf(world, recordBytesMax + tableGrowthBytesMax) - pagedBytes;
  if (pages === undefined) return limit;
  const writtenBytes = [...pages.values()].reduce((sum, page) => sum + (page ? page.length + pageFramingBytes : 0), 0);
  return Math.min(limit, recordLimitOf(world, defaultMaxPayload - framingBytes) - writtenBytes);
};

/** One value, such as an event or a reply, exceeds its limit. A whole record gets a `StateTooLargeError`. */
export class RecordTooLargeError extends IsochronError {
  /** @param bytes is undefined for a value that is too large to measure */
  constructor(name: string, bytes: number | undefined, limit: number) {
    const excess =
      bytes === undefined
        ? `it exceeds the limit of ${limit} bytes`
        : `its ${bytes} bytes exceed the limit of ${limit}`;
    super('RECORD_TOO_LARGE', 413, `'${name}' cannot be stored: ${excess}`, {
      details: { what: name, ...(bytes !== undefined && { bytes }), limit },
    });
  }
}

/** Like `encodeWithSizeEstimate`, but an oversized value gets the same error as one that is only a little too large. */
export const encodeUnlessOversized = (value: unknown, name: string, bytesMax: number) => {
  try {
    return encodeWithSizeEstimate(value, name);
  } catch (error) {
    throw error instanceof OversizedError ? new RecordTooLargeError(name, undefined, bytesMax) : error;
  }
};

/** Like `encodeValue`, with a size limit. @throws UnstorableError, RecordTooLargeError */
export const encodeWithSizeLimit = (value: unknown, name: string, bytesMax: number): unknown => {
  const copy = encodeUnlessOversized(value, name, bytesMax);
  const bytes = copy.bytesMax > bytesMax ? encodeCbor(copy.value).length : 0;
  if (bytes > bytesMax) throw new RecordTooLargeError(name, bytes, bytesMax);
  return copy.value;
};

/** @throws StateTooLargeError */
export const encodeRecord = (
  record: KeyedRecord | RecordSnapshot,
  limit = recordBytesMax,
  clock?: WriterClock,
): Uint8Array => {
  const { key, entries, senders, version, life, atMs, done, remnant } = record;
  const stored: Partial<Record<keyof KeyedRecord, unknown>> = { key, entries, senders };
  if (version !== undefined) stored.version = version;
  if (life !== undefined) stored.life = life;
  if (atMs !== undefined) stored.atMs = atMs;
  if (done !== undefined) stored.done = done;
  if (remnant !== undefined) stored.remnant = remnant;
  if (clock !== undefined) stored.clock = clock;
  const data = encodePlain(stored, 0, shortLivedSlabs);
  if (data.length > limit) throw new StateTooLargeError(key, { bytes: data.length, limit });
  return data;
};

/** @throws if the bytes are not a record */
export const decodeRecord = (bytes: Uint8Array): KeyedRecord =>
  recordSchema.parse(decodeCborKeepingBigints(bytes)) as KeyedRecord;

/** Whether an encoded record holds no actor. The search for the field's name saves decoding most records. */
export const isRemnant = (data: Uint8Array): boolean =>
  Buffer.from(data.buffer, data.byteOffset, data.length).includes('remnant') &&
  tryDecodeRecord(data)?.remnant !== undefined;

export const tryDecodeRecord = (data: Uint8Array): KeyedRecord | undefined => {
  try {
    return decodeRecord(data);
  } catch {
    // The caller reports the record as damaged.
    return undefined;
  }
};

/** The state that a supervised child shows while some of its actors are stuck. `waitingStatusPattern` parses it. */
export const waitingStatusText = (count: number, reason: string): string => `events for ${count} wait: ${reason}`;

/** This process cannot resume from an actor's stored state, which therefore stays unchanged. */
export class UnreadableRecordError extends IsochronError {
  /** Whether another process may be able to read the state and take over. */
  readonly isTemporary: boolean;

  constructor(id: string, reason: string, { isTemporary }: { readonly isTemporary: boolean }) {
    super('STATE_UNREADABLE', 409, `'${id}' is waiting for a process that can read its state: ${reason}`, {
      details: { id, why: reason },
    });
    this.isTemporary = isTemporary;
  }
}
