/**
 * The transactions of a store's connection. A commit either blocks the thread or runs on one of libsql's threads.
 *
 * Either way, SQLite itself flushes (synchronous=FULL), checkpoints when its log is full, and rolls back if the flush
 * fails. Any use of the connection first waits for a running commit, so it never sees data that is not on disk.
 */
import type Database from 'libsql';
import type { Clock } from '../../timing/clock.ts';
import { StoreError } from '../errors.ts';
import { monitorCheckpoints } from './checkpointMonitor.ts';
import { checkpointPages, followPauseRequests } from './checkpointPause.ts';
import { canExecInBackground, closedError, execInBackground, toStoreError } from './database.ts';
import { checkFileClaim, findFileOwnershipError } from './fileClaim.ts';

/** Handing a commit to another thread takes about a tenth of this time, which a faster commit does not justify. */
const slowCommitMs = 1;
/** A large commit takes longer on any disk, and still less time than the handlers that have filled it. */
const allowanceMsPerChange = 0.005;
/**
 * A slow commit raises a score, and a fast one lowers it. The disk counts as slow in the upper half of the range, so
 * that an occasional checkpoint changes nothing.
 */
const slownessMax = 8;

/** The write-ahead log shrinks to this size after a large transaction or a backup. */
const retainedWalBytes = 16_000_000;

/**
 * A check of the store's files need not be repeated before a transaction that begins this soon. Another process takes
 * longer to open the file, a backup notices a checkpoint and starts again, and each commit is still checked afterwards.
 */
const fileCheckValidMs = 1;

/** A clock that has not advanced at all may be a test's, which says nothing about real time. */
const isRecent = (ageMs: number): boolean => ageMs > 0 && ageMs < fileCheckValidMs;

const threadStartPollMs = 0.02;
/** About half a minute of polling. A commit that has begun is awaited without a limit. */
const threadStartPollsMax = 400_000;

interface OpenTransaction {
  changeCount: number;
  needsCheckpoint: boolean;
  /** After an error, SQLite may have rolled back, and would then commit each further statement by itself. */
  error?: StoreError;
}

export class Transactions {
  /** The error of the last write, until a later write changes something. */
  failure: StoreError | undefined;
  /** Whether a backup is copying the file, and has asked for checkpoints to be postponed. */
  isPaused = false;
  readonly #file: string;
  readonly #db: Database.Database;
  readonly #clock: Clock | undefined;
  readonly #isPauseRequested: () => boolean;
  readonly #checkCheckpoints: () => void;
  #open: OpenTransaction | undefined;
  #isCommitting = false;
  #checkpointThreshold = checkpointPages;
  #slowness = 0;
  #claimCheckedMs = Number.NEGATIVE_INFINITY;
  #pauseCheckedMs = Number.NEGATIVE_INFINITY;
  #isClosed = false;
  /** The claim ends with the connection, but the last commit is acknowledged only afterwards. */
  #lossAtClose: StoreError | undefined;

  /** @param clock measures the disk. Without it, the disk never counts as slow. */
  constructor(
    file: string,
    db: Database.Database,
    clock: Clock | undefined,
    onCheckpointFailed: (error: unknown) => void,
  ) {
    this.#file = file;
    this.#db = db;
    this.#clock = clock;
    this.#isPauseRequested = followPauseRequests(file, clock);
    this.#checkCheckpoints = monitorCheckpoints(file, db, onCheckpointFailed);
    db.pragma(`journal_size_limit = ${retainedWalBytes}`);
  }

  get isDiskSlow(): boolean {
    return canExecInBackground && this.#slowness >= slownessMax / 2;
  }

  /** Uses the connection, and converts any error to a `StoreError`. */
  use<T>(work: () => T): T {
    if (this.#isClosed) throw closedError(this.#file);
    if (this.#open?.error !== undefined) throw this.#open.error;
    try {
      if (this.#isCommitting) this.#blockUntilCommitted();
      return work();
    } catch (cause) {
      const error = toStoreError(this.#file, cause);
      if (this.#open !== undefined) this.#open.error = error;
      throw error;
    }
  }

  /**
   * Runs modifying statements in the open transaction, or else in a new one that is on disk when this returns.
   * @param run returns the number of changes
   */
  write(run: () => number): void {
    const open = this.#open;
    if (open === undefined) this.#commitNow(this.#fill(() => this.write(run)));
    else open.changeCount += this.use(run);
  }

  /**
   * Runs several writes in one transaction. On a slow disk, it returns a promise that resolves once they are on disk.
   * The next call must wait for that promise.
   * @throws the error of `writes` or of the commit, after a rollback
   */
  writeTogether(writes: () => void): Promise<void> | undefined {
    const transaction = this.#fill(writes);
    if (transaction.changeCount > 0 && this.isDiskSlow) return this.#commitInBackground(transaction);
    this.#commitNow(transaction);
    return undefined;
  }

  /** Makes the open transaction end with a checkpoint, unless a backup is copying the file. */
  requestCheckpoint(): void {
    if (this.#open !== undefined) this.#open.needsCheckpoint = true;
  }

  /** Waits for a running commit, and refuses any later use. Returns false if the connection is still busy. */
  close(): boolean {
    this.#isClosed = true;
    if (this.#isCommitting && !this.#pollUntilCommitted()) return false;
    this.#lossAtClose = findFileOwnershipError(this.#db);
    return true;
  }

  /** Begins a transaction and runs the writes. It is left open unless this throws. */
  #fill(writes: () => void): OpenTransaction {
    const transaction: OpenTransaction = { changeCount: 0, needsCheckpoint: false };
    try {
      this.use(() => {
        this.#checkFiles();
        if (!this.isPaused && this.#checkpointThreshold > 0) this.#checkCheckpoints();
        this.#db.exec('BEGIN IMMEDIATE');
      });
      this.#open = transaction;
      writes();
      this.use(() => this.#setCheckpointThreshold(transaction));
      return transaction;
    } catch (error) {
      this.#rollBack();
      throw this.#noteFailure(error);
    } finally {
      this.#open = undefined;
    }
  }

  #checkFiles(): void {
    const nowMs = this.#clock?.elapsed() ?? 0;
    if (this.failure !== undefined || !isRecent(nowMs - this.#claimCheckedMs)) checkFileClaim(this.#db);
    if (isRecent(nowMs - this.#pauseCheckedMs)) return;
    this.isPaused = this.#isPauseRequested();
    this.#pauseCheckedMs = nowMs;
  }

  #setCheckpointThreshold({ needsCheckpoint }: OpenTransaction): void {
    const activeThreshold = needsCheckpoint ? 1 : checkpointPages;
    const threshold = this.isPaused ? 0 : activeThreshold;
    if (threshold !== this.#checkpointThreshold) this.#db.pragma(`wal_autocheckpoint = ${threshold}`);
    this.#checkpointThreshold = threshold;
  }

  #commitNow(transaction: OpenTransaction): void {
    const startMs = this.#clock?.elapsed();
    try {
      this.use(() => this.#db.exec('COMMIT'));
      this.#onCommitted(transaction, startMs);
    } catch (error) {
      this.#rollBack();
      throw this.#noteFailure(error);
    }
  }

  async #commitInBackground(transaction: OpenTransaction): Promise<void> {
    const startMs = this.#clock?.elapsed();
    try {
      const commit = execInBackground(this.#db, 'COMMIT');
      this.#isCommitting = true;
      await commit.finally(() => {
        this.#isCommitting = false;
      });
      this.#onCommitted(transaction, startMs);
    } catch (error) {
      this.#rollBack();
      throw this.#noteFailure(toStoreError(this.#file, error));
    }
  }

  /**
   * A busy event loop makes a background commit look slower than it was. That does no harm, because the loop then has
   * other work to do during the handover.
   */
  #onCommitted({ changeCount }: OpenTransaction, startMs = 0): void {
    const endMs = this.#clock?.elapsed() ?? 0;
    const isSlow = endMs - startMs >= slowCommitMs + allowanceMsPerChange * changeCount;
    checkFileClaim(this.#db);
    this.#claimCheckedMs = endMs;
    if (this.#lossAtClose !== undefined) throw this.#lossAtClose;
    // Only a real write says anything about the disk.
    if (changeCount === 0) return;
    this.failure = undefined;
    this.#slowness = Math.max(0, Math.min(this.#slowness + (isSlow ? 1 : -1), slownessMax));
  }

  /** SQLite rolls back by itself after some errors. A transaction that another thread is committing is left to it. */
  #rollBack(): void {
    if (!this.#isClosed && !this.#isCommitting && this.#db.inTransaction) this.#db.exec('ROLLBACK');
  }

  #noteFailure(error: unknown): unknown {
    const isAboutDisk = error instanceof StoreError && error.code !== 'STORE_CLOSED' && error.code !== 'STORE_INVALID';
    if (isAboutDisk) this.failure = error;
    return error;
  }

  #blockUntilCommitted(): void {
    if (!this.#pollUntilCommitted()) throw new StoreError('STORE_FAILED', this.#file, 'a commit did not start in time');
  }

  /** `inTransaction` blocks while the other thread has the connection, so this polls only until that thread starts. */
  #pollUntilCommitted(): boolean {
    for (let polls = 0; this.#db.inTransaction; polls++) {
      if (polls === threadStartPollsMax) return false;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, threadStartPollMs);
    }
    this.#isCommitting = false;
    return true;
  }
}
