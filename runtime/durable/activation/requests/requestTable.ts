/**
 * The table that makes requests with an id idempotent. A caller may retry a request hours later and after a restart, so
 * its outcome and reply are committed with the state. The table is two queues: fixed-size rows, and their replies.
 *
 * A *row* describes one request (requestRow.ts). Requests are looked up by their *sender id*, which consists of the
 * hash of the request id and a *tag*. The tag identifies the caller, whose ids are kept apart from those of others.
 */
import type { CompactOutcome } from '../../../core/messaging/envelope.ts';
import { isStoredReason } from '../failedEvents.ts';
import { expiredReply, idHashOf, scopeTagOf } from '../outcomes.ts';
import { hasIdentifiedCaller } from '../requestScopes.ts';
import { decodeInline, encodeInline, type InlineTable } from './inlineFormat.ts';
import { requestLimits } from './limits.ts';
import { PagedQueue, type PageReader, type PageSlotRing, type StoredQueue } from './pagedQueue.ts';
import {
  bytesMatch,
  copyBytes,
  fingerprintBytes,
  fingerprintOffset,
  hashBytes,
  outcomeOffset,
  readNumber,
  replyLengthBytes,
  replyLengthOffset,
  rowBytes,
  tagBytes,
  tagOffset,
} from './requestRow.ts';

export const rowSlots: PageSlotRing = [0, 1, 2, 3];
export const replySlots: PageSlotRing = [4, 5, 6, 7, 8];

/** An outcome is stored as its index in this list, so new values must be appended. */
const outcomesByCode: readonly CompactOutcome[] = [
  false,
  true,
  'crashed',
  'hung',
  'deadly',
  'stopped',
  'invalid',
  'unsendable',
  'overflow',
];

export interface RequestDetails {
  /** The fingerprint of the event, if it is known. */
  readonly fingerprint?: number | undefined;
  /** The encoded reply or error, if there was one. */
  readonly reply?: Uint8Array | undefined;
}

/**
 * The part of a paged table that is in the record. It is a type alias, because an interface is not assignable to
 * `StoreValue`.
 */
export type PagedTable = { readonly rows: StoredQueue; readonly replies: StoredQueue };

/**
 * The kind of data on a damaged page. If `ids` are lost, a retried request would be handled twice. If `replies` are
 * lost, the retry is recognised but gets no reply.
 */
export type LostDataKind = 'ids' | 'replies';

const unknownTag = new Uint8Array(tagBytes);

/** A request is looked up several times in a row, so the last sender id stays parsed. */
const lastParsedSender = {
  sender: '',
  hash: Buffer.alloc(hashBytes),
  tag: Buffer.alloc(tagBytes),
  /** An alternative hash, stored if another caller has already used the same request id. */
  displacedHash: Buffer.alloc(hashBytes),
};

const parseSender = (sender: string): Readonly<typeof lastParsedSender> => {
  if (lastParsedSender.sender === sender) return lastParsedSender;
  const { hash, tag, displacedHash } = lastParsedSender;
  lastParsedSender.sender = sender;
  hash.write(idHashOf(sender), 'hex');
  tag.write(scopeTagOf(sender), 'hex');
  for (let i = 0; i < hashBytes; i++) displacedHash[i] = (hash[i] ?? 0) ^ (tag[i] ?? 0);
  return lastParsedSender;
};

const scratchRow = Buffer.alloc(rowBytes);

/** A power of two that leaves the index of a full table half empty. */
const bucketCount = 2_048;
const firstBucketOf = (bytes: Uint8Array, offset: number): number => readNumber(bytes, offset, 2) % bucketCount;

export class RequestTable {
  readonly #rowQueue = new PagedQueue(rowSlots);
  /** The concatenated replies of the newest requests. The first one may be incomplete. */
  readonly #replyQueue = new PagedQueue(replySlots);
  /** The content of `#rowQueue`, oldest row first. A row is addressed by its offset. */
  #rows = this.#rowQueue.bytes;
  /** The total length of the replies of all rows, including those that are no longer stored. */
  #replyBytes = 0;
  /**
   * For archived rows, a hash table with linear probing, because an actor has too many of them to scan. A bucket holds
   * the offset at which a row ends, or 0.
   */
  #index: Uint16Array | undefined;

  /** Returns a table for looking up archived rows (requestArchive.ts). Their replies count as expired. */
  static ofArchivedRows(rows: Uint8Array): RequestTable {
    const index = new Uint16Array(bucketCount);
    // The newest rows go first, so that a search finds them first.
    for (let end = rows.length; end > 0; end -= rowBytes) {
      let bucket = firstBucketOf(rows, end - rowBytes);
      while (index[bucket] !== 0) bucket = (bucket + 1) % bucketCount;
      index[bucket] = end;
    }
    const table = new RequestTable();
    table.#rows = rows;
    table.#index = index;
    return table;
  }

  constructor(stored?: InlineTable) {
    if (stored === undefined) return;
    const { rows, replies } = decodeInline(stored);
    this.#rowQueue.append(rows);
    this.#replyQueue.append(replies);
    this.#onLoaded();
  }

  /**
   * Loads the stored pages into an empty table. If a page is missing or damaged, returns the kind of data that was
   * lost.
   */
  loadPages({ rows, replies }: PagedTable, readPage: PageReader): LostDataKind | undefined {
    const hasAllRows = this.#rowQueue.load(rows, readPage);
    const hasAllReplies = this.#replyQueue.load(replies, readPage);
    this.#onLoaded();
    if (!hasAllRows) return 'ids';
    return hasAllReplies ? undefined : 'replies';
  }

  #onLoaded(): void {
    this.#rows = this.#rowQueue.bytes;
    this.#replyBytes = this.#sumReplyBytesFrom(0);
  }

  get rows(): Uint8Array {
    return this.#rows;
  }

  /** Whether the next request evicts the oldest row. */
  get isFull(): boolean {
    return this.#rows.length >= requestLimits.rows * rowBytes;
  }

  includesRow(row: Uint8Array): boolean {
    const { buffer, byteOffset, length } = this.#rows;
    return row.length > 0 && Buffer.from(buffer, byteOffset, length).indexOf(row) >= 0;
  }

  /** Returns true if the request was handled, false if it was refused, its dead-letter reason, or undefined if new. */
  outcomeOf(sender: string): CompactOutcome | undefined {
    const row = this.#findRow(sender);
    return row === undefined ? undefined : outcomesByCode[readNumber(this.#rows, row + outcomeOffset, 1)];
  }

  /** Returns what is stored about a request. A reply that was evicted or must be withheld is `expiredReply`. */
  detailsOf(sender: string): RequestDetails {
    const row = this.#findRow(sender);
    if (row === undefined) return {};
    const fingerprint = readNumber(this.#rows, row + fingerprintOffset, fingerprintBytes) || undefined;
    const length = this.#replyLength(row);
    if (length === 0) return { fingerprint };
    const start = this.#replyQueue.length - this.#sumReplyBytesFrom(row);
    const mayBelongToAnotherCaller = hasIdentifiedCaller(sender) && this.#hasTag(row, unknownTag);
    if (start < 0 || mayBelongToAnotherCaller) return { fingerprint, reply: expiredReply };
    return { fingerprint, reply: this.#replyQueue.bytes.subarray(start, start + length) };
  }

  /** Whether a request has failed in a way that leaves a dead letter. */
  get hasFailures(): boolean {
    for (let row = 0; row < this.#rows.length; row += rowBytes) {
      const outcome = outcomesByCode[readNumber(this.#rows, row + outcomeOffset, 1)];
      if (typeof outcome === 'string' && isStoredReason(outcome)) return true;
    }
    return false;
  }

  /**
   * Records a request, and evicts the oldest rows and replies beyond the limits. The new row hides an earlier row of the
   * same request, because rows are searched from the end.
   */
  add(sender: string, outcome: CompactOutcome, { fingerprint = 0, reply }: RequestDetails = {}): void {
    const { hash, displacedHash, tag } = parseSender(sender);
    const row = this.#findHash(hash);
    copyBytes(row === undefined || this.#hasTag(row, tag) ? hash : displacedHash, 0, scratchRow, 0, hashBytes);
    scratchRow[outcomeOffset] = Math.max(0, outcomesByCode.indexOf(outcome));
    scratchRow.writeUIntBE(fingerprint, fingerprintOffset, fingerprintBytes);
    scratchRow.writeUIntBE(reply?.length ?? 0, replyLengthOffset, replyLengthBytes);
    copyBytes(tag, 0, scratchRow, tagOffset, tagBytes);
    if (this.isFull) this.#replyBytes -= this.#replyLength(0);
    this.#rowQueue.append(scratchRow);
    this.#rowQueue.truncate(requestLimits.rows * rowBytes);
    this.#rows = this.#rowQueue.bytes;
    if (reply !== undefined) {
      this.#replyQueue.append(reply);
      this.#replyBytes += reply.length;
    }
    this.#replyQueue.truncate(Math.min(this.#replyBytes, requestLimits.replyBytes));
  }

  /** Whether a queue's tail, which is the part inside the record, has grown long enough to move to a page. */
  get hasLongTail(): boolean {
    return this.#rowQueue.hasLongTail || this.#replyQueue.hasLongTail;
  }

  /** Moves each queue's tail to `pages` if it has grown too long for the record (see `PagedQueue.flushTail`). */
  flushLongTails(pages: Map<number, Uint8Array | undefined>): void {
    for (const queue of [this.#rowQueue, this.#replyQueue]) if (queue.hasLongTail) queue.flushTail(pages);
  }

  toPaged(): PagedTable {
    return { rows: this.#rowQueue.serialize(), replies: this.#replyQueue.serialize() };
  }

  toInline(): InlineTable {
    return encodeInline({ rows: this.#rows, replies: this.#replyQueue.bytes });
  }

  /** Returns the offset of the request's row. A row of an unknown caller matches any caller with the same id. */
  #findRow(sender: string): number | undefined {
    const { hash, displacedHash, tag } = parseSender(sender);
    const row = this.#findHash(hash);
    if (row !== undefined && this.#hasTag(row, tag)) return row;
    const unscopedRow = row !== undefined && this.#hasTag(row, unknownTag) ? row : undefined;
    return this.#findHash(displacedHash) ?? unscopedRow;
  }

  #findHash(hash: Uint8Array): number | undefined {
    if (this.#index !== undefined) return this.#findInIndex(this.#index, hash);
    const rows = this.#rows;
    const firstByte = hash[0];
    for (let row = rows.length - rowBytes; row >= 0; row -= rowBytes)
      if (rows[row] === firstByte && bytesMatch(rows, row, hash, 0, hashBytes)) return row;
    return undefined;
  }

  #findInIndex(index: Uint16Array, hash: Uint8Array): number | undefined {
    for (let bucket = firstBucketOf(hash, 0); index[bucket] !== 0; bucket = (bucket + 1) % bucketCount) {
      const row = (index[bucket] ?? 0) - rowBytes;
      if (bytesMatch(this.#rows, row, hash, 0, hashBytes)) return row;
    }
    return undefined;
  }

  #hasTag(row: number, tag: Uint8Array): boolean {
    return bytesMatch(this.#rows, row + tagOffset, tag, 0, tagBytes);
  }

  #replyLength(row: number): number {
    return readNumber(this.#rows, row + replyLengthOffset, replyLengthBytes);
  }

  #sumReplyBytesFrom(firstRow: number): number {
    let bytes = 0;
    for (let row = firstRow; row < this.#rows.length; row += rowBytes) bytes += this.#replyLength(row);
    return bytes;
  }
}
