/**
 * Returns the free pages of a SQLite file to the file system (incremental vacuum). Each step moves a bounded number of
 * pages away from the end of the file, and shares the next commit. The file shrinks at the following checkpoint.
 */
import type Database from 'libsql';
import type { Clock, Timer } from '../../timing/clock.ts';
import { isStoreError } from '../errors.ts';
import type { CommitQueue } from '../store.ts';
import { getRow, queryValues } from './database.ts';
import type { Transactions } from './transactions.ts';

/** Later writes reuse free pages, so a file keeps up to this many of them, or this share of its size if that is more. */
const keptPagesMax = 1_024;
const keptShareMax = 0.25;
const pagesPerStep = 128;
const stepIntervalMs = 5;
/** A value that shrinks frees pages too, but only deletions are worth a check each time. */
const writesPerCheck = 64;
/** The value of `PRAGMA auto_vacuum` for a file with the back pointers that moving a page needs. */
const incrementalMode = 2;

export const enableShrinkingSql = `PRAGMA auto_vacuum = ${incrementalMode}`;

export const canShrink = (db: Database.Database): boolean =>
  queryValues(db, 'PRAGMA auto_vacuum')[0] === incrementalMode;

export const isWorthShrinking = (freePages: number, allPages: number): boolean =>
  freePages > Math.max(keptPagesMax, keptShareMax * allPages);

export interface FreeSpaceOptions {
  readonly db: Database.Database;
  readonly transactions: Transactions;
  readonly commitQueue: CommitQueue;
  readonly clock: Clock;
  readonly onFailure: (error: unknown) => void;
}

const readCount = (statement: Database.Statement): number => Number((getRow(statement, []) as readonly unknown[])[0]);

export class FreeSpace {
  readonly #options: FreeSpaceOptions;
  readonly #countFreePages: Database.Statement;
  readonly #countAllPages: Database.Statement;
  readonly #vacuum: Database.Statement;
  /** `failed` lasts until the next deletion, which may have made space for the write-ahead log. */
  #phase: 'idle' | 'shrinking' | 'failed' | 'stopped' = 'idle';
  #writeCount = 0;
  #timer: Timer | undefined;

  constructor(options: FreeSpaceOptions) {
    const { db } = options;
    this.#options = options;
    this.#countFreePages = db.prepare('PRAGMA freelist_count').raw();
    this.#countAllPages = db.prepare('PRAGMA page_count').raw();
    this.#vacuum = db.prepare(`PRAGMA incremental_vacuum(${pagesPerStep})`);
    this.#startIfWorthwhile();
  }

  /** Must be called inside the write's transaction. */
  onWritten(hasDeleted: boolean): void {
    if (this.#phase === 'failed' && hasDeleted) this.#phase = 'idle';
    if (this.#phase === 'idle' && (hasDeleted || ++this.#writeCount % writesPerCheck === 0)) this.#startIfWorthwhile();
  }

  stop(): void {
    this.#phase = 'stopped';
    if (this.#timer !== undefined) this.#options.clock.cancel(this.#timer);
  }

  #startIfWorthwhile(): void {
    const freePages = readCount(this.#countFreePages);
    if (freePages <= keptPagesMax || !isWorthShrinking(freePages, readCount(this.#countAllPages))) return;
    this.#phase = 'shrinking';
    this.#scheduleStep();
  }

  #scheduleStep(): void {
    this.#timer = this.#options.clock.after(stepIntervalMs, () => void this.#step());
  }

  async #step(): Promise<void> {
    const { transactions, commitQueue, onFailure } = this.#options;
    let isFinished = false;
    const releasePages = (): number => {
      // While a backup postpones the checkpoints, moving pages would only make the write-ahead log grow. Waiting for it
      // could keep the process alive forever, because a killed backup leaves its request behind.
      isFinished = transactions.isPaused || this.#phase !== 'shrinking';
      if (isFinished) return 0;
      // The statement yields one row for each page, and stops unless the row is fetched.
      const pageCount = this.#vacuum.all([]).length;
      isFinished = readCount(this.#countFreePages) === 0;
      if (isFinished) transactions.requestCheckpoint();
      return pageCount;
    };
    try {
      await commitQueue.add(() => transactions.write(releasePages));
      if (this.#phase !== 'shrinking') return;
      if (isFinished) this.#phase = 'idle';
      else this.#scheduleStep();
    } catch (error) {
      if (this.#phase !== 'shrinking') return;
      // Every further attempt would run into the same damaged page.
      this.#phase = isStoreError(error, 'STORE_UNREADABLE') ? 'stopped' : 'failed';
      onFailure(error);
    }
  }
}
