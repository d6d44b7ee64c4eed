/**
 * Decides when deleted shares are erased from JetStream. The change log still contains every share that the tables have
 * deleted, and so does the Raft log of its stream, which neither a purge nor a message deletion clears. Only deleting
 * the stream removes both, so `primary.ts` replaces the stream with a new one that begins with a snapshot of the
 * tables.
 *
 * Trade-off: requests wait while the snapshot is written. Deletions are therefore batched, and large tables are
 * snapshotted less often.
 */
import type { CommandName } from './commands.ts';

/** Commands that delete or overwrite a share, a part of a share, or an encrypted secret. */
const erasingCommands: ReadonlySet<string> = new Set<CommandName>([
  'delivery.confirm',
  'delivery.reseal',
  'delivery.forget',
  'delivery.delete',
  'dealing.forget',
  'arriving.trim',
  'part.deliver',
  'part.refuse',
  'part.end',
  'repair.confirmed',
]);

export const erasesShare = (command: string): boolean => erasingCommands.has(command);

/** Erasure is debounced by this interval, because holders often confirm at about the same time. */
export const erasureDebounceMs = 2_000;
/** Maximum time for which debouncing can delay an erasure. */
const debounceMaxMs = 60_000;
/** Minimum interval between erasures, proportional to the table size (10 seconds per MB). */
export const erasureIntervalMsPerByte = 0.01;
/** Backoff after a failed erasure. */
const retryMs = 5_000;

export class ErasureSchedule {
  /** Times of the first and last deletion that the log still contains. */
  #pendingDeletions: { readonly firstMs: number; readonly lastMs: number } | undefined;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  recordDeletion(nowMs: number): void {
    this.#pendingDeletions = { firstMs: this.#pendingDeletions?.firstMs ?? nowMs, lastMs: nowMs };
  }

  isDue(nowMs: number): boolean {
    if (this.#pendingDeletions === undefined || nowMs < this.#notBeforeMs) return false;
    return (
      nowMs >=
      Math.min(this.#pendingDeletions.lastMs + erasureDebounceMs, this.#pendingDeletions.firstMs + debounceMaxMs)
    );
  }

  recordErasure(nowMs: number, tableBytes: number): void {
    this.#pendingDeletions = undefined;
    this.#notBeforeMs = nowMs + tableBytes * erasureIntervalMsPerByte;
  }

  recordFailure(nowMs: number): void {
    this.#notBeforeMs = nowMs + retryMs;
  }
}
