/**
 * Group commit for one kind of actor in a local store: all records (actor states) and history segments (batches of past
 * steps) that are written in one event-loop turn share one transaction. If the store has a commit queue, that
 * transaction is shared with all of its other writers too.
 */

import type { Clock } from '../../timing/clock.ts';
import { atEndOfTurn } from '../../timing/waiting.ts';
import type { RecordChange } from '../actorStorage.ts';
import { isStoreError } from '../errors.ts';
import { writeAlone } from '../queuedWrites.ts';
import type { QueuedWrite, Store, StoreValue, WriteOutcome } from '../store.ts';

type Entries = Readonly<Record<string, StoreValue>>;

/** Stores the changes and the other entries in one transaction. */
type WriteRecords = (changes: readonly RecordChange[], otherEntries: Entries, outcome: WriteOutcome) => void;

interface Transaction {
  /** The last change of each record, by its token (the encoded actor key). */
  readonly changes: Map<string, RecordChange>;
  readonly committed: Promise<void>;
  writeRecords?: WriteRecords;
  segments?: Record<string, StoreValue>;
  /** The error that forced the records to be stored without the history segments, if any. */
  segmentFailure?: unknown;
}

/**
 * The errors that a history segment alone can cause: a full disk, a damaged part of the file, or a key that is too
 * long.
 */
const segmentErrorCodes = ['STORE_FULL', 'STORE_UNREADABLE', 'STORE_INVALID'] as const;

export class GroupCommit {
  readonly #store: Store;
  readonly #clock: Clock;
  #transaction: Transaction | undefined;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  addChange(change: RecordChange, writeRecords: WriteRecords): Promise<void> {
    const transaction = this.#openTransaction();
    transaction.changes.set(change.token, change);
    transaction.writeRecords = writeRecords;
    return transaction.committed;
  }

  async addSegment(key: string, segment: Uint8Array): Promise<void> {
    const transaction = this.#openTransaction();
    transaction.segments ??= {};
    transaction.segments[key] = segment;
    await transaction.committed;
    if (transaction.segmentFailure !== undefined) throw transaction.segmentFailure;
  }

  /** Leaves segments out of the open transaction, because their actor has been deleted. */
  discardSegments(isDiscarded: (key: string) => boolean): void {
    const segments = this.#transaction?.segments ?? {};
    for (const key of Object.keys(segments)) if (isDiscarded(key)) delete segments[key];
  }

  #openTransaction(): Transaction {
    if (this.#transaction !== undefined) return this.#transaction;
    const committed = this.#schedule((outcome) => this.#commit(transaction, outcome));
    const transaction: Transaction = { changes: new Map(), committed };
    this.#transaction = transaction;
    return transaction;
  }

  #schedule(write: QueuedWrite): Promise<void> {
    const { commitQueue } = this.#store;
    if (commitQueue !== undefined) return commitQueue.add(write);
    return new Promise<void>((resolve) => atEndOfTurn(this.#clock, resolve)).then(() => writeAlone(write));
  }

  #commit(transaction: Transaction, outcome: WriteOutcome): void {
    // If the write is being repeated, the next transaction may already be open.
    if (this.#transaction === transaction) this.#transaction = undefined;
    transaction.segmentFailure = undefined;
    const { writeRecords, segments = {} } = transaction;
    if (writeRecords === undefined) {
      this.#store.putAll(segments);
      return;
    }
    const changes = [...transaction.changes.values()];
    try {
      writeRecords(changes, segments, outcome);
    } catch (error) {
      // Retry without the history segments, so that a failing segment cannot block the commit of any actor's state.
      const mayBeHistorySegmentError = segmentErrorCodes.some((code) => isStoreError(error, code));
      if (transaction.segments === undefined || !mayBeHistorySegmentError) throw error;
      transaction.segmentFailure = error;
      writeRecords(changes, {}, outcome);
    }
  }
}
