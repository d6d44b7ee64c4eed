/**
 * The mass-deletion guard. An unmounted disk looks like an empty folder, so when most files vanish at once, the
 * deletions are held until the user confirms them.
 */

/** Minimum number of files in a folder whose loss counts as a mass deletion. */
export const massDeletionCountMin = 10;
/**
 * With at least this many deletions, losing more than half of the files counts as a mass deletion. Below this number,
 * only losing all files does.
 */
const majorityCheckDeletionsMin = 100;
/**
 * Deletions within this window are counted together. A large directory is deleted in many steps, each of which may look
 * small.
 */
export const deletionWindowMs = 60_000;

/**
 * The deletions in the current window: its monotonic start time, the peak file count, and the number of files deleted.
 */
interface DeletionWindow {
  readonly sinceMs: number;
  readonly peakFileCount: number;
  readonly deletedCount: number;
}
const emptyWindow: DeletionWindow = { sinceMs: Number.NEGATIVE_INFINITY, peakFileCount: 0, deletedCount: 0 };

/** The result of a scan. */
interface ScanResult {
  /** Number of files that are missing. */
  readonly missingCount: number;
  /** Number of files known before the scan. New files found by the scan are not counted. */
  readonly fileCount: number;
  /** When these deletions began, on the monotonic clock. */
  readonly nowMs: number;
  /** Counts the missing files whose content exists nowhere else in the folder, which excludes moved files. */
  readonly countVanished: () => Promise<number>;
}

export class DeletionGuard {
  /** Number of deletions awaiting confirmation. */
  heldCount = 0;
  /** Selects the paths whose deletion the user has confirmed. The next scan uses it up. */
  confirmation: ((path: string) => boolean) | undefined;
  runningUndoCount = 0;
  readonly #isDisabled: boolean;
  #window = emptyWindow;

  /** @param isDisabled whether the user has confirmed all deletions in advance */
  constructor(isDisabled: boolean) {
    this.#isDisabled = isDisabled;
  }

  /** Keeps confirmed deletions and moves from being counted with later deletions. */
  forgetRecentDeletions(): void {
    this.#window = emptyWindow;
  }

  /** Returns the number of vanished files if the deletions must be held, or 0 if they may be propagated. */
  async evaluate({ fileCount, countVanished, missingCount, nowMs }: ScanResult): Promise<number> {
    const recentCount = missingCount === 0 ? 0 : this.#countRecentDeletions(fileCount, nowMs);
    const isMassDeletion = (count: number, total: number): boolean => {
      if (count === 0) return false;
      // Deletions that already await confirmation stay blocked, even if new files have raised the total.
      if (this.heldCount > 0) return count >= Math.min(this.heldCount, massDeletionCountMin);
      if (count >= total && count >= massDeletionCountMin) return true;
      const countInWindow = count + recentCount;
      return countInWindow >= majorityCheckDeletionsMin && countInWindow > (total + recentCount) / 2;
    };
    if (!isMassDeletion(missingCount, fileCount)) {
      this.#window = { ...this.#window, deletedCount: this.#window.deletedCount + missingCount };
      return 0;
    }
    const vanishedCount = this.#isDisabled ? 0 : await countVanished();
    if (isMassDeletion(vanishedCount, fileCount - (missingCount - vanishedCount))) return vanishedCount;
    this.forgetRecentDeletions();
    return 0;
  }

  /** Returns the number of deletions in the current time window, and starts a new window if that one has expired. */
  #countRecentDeletions(fileCount: number, nowMs: number): number {
    if (nowMs - this.#window.sinceMs > deletionWindowMs)
      this.#window = { sinceMs: nowMs, peakFileCount: fileCount, deletedCount: 0 };
    else if (fileCount > this.#window.peakFileCount) this.#window = { ...this.#window, peakFileCount: fileCount };
    // Files that have been recreated, as after a build, do not count as deleted.
    return Math.max(0, Math.min(this.#window.deletedCount, this.#window.peakFileCount - fileCount));
  }
}
