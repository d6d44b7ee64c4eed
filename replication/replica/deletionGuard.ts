/**
 * The mass-deletion guard. An unmounted disk looks like an empty folder, so when most files vanish at once, the
 * deletions are held until the user confirms them.
 */

/** Minimum number of deletions that can trigger the guard. */
const guardedDeletionsMin = 10;
/**
 * From this many deletions on, the guard triggers if more than half of the files are deleted. With fewer deletions, it
 * triggers only if all files are deleted.
 */
const majorityRuleThreshold = 100;
/**
 * Deletions within this window are counted together. A large directory is deleted in many steps, each of which may look
 * small.
 */
const windowMs = 60_000;

/**
 * The deletions in the current window: its monotonic start time, the peak file count, and the number of files deleted.
 */
interface DeletionWindow {
  readonly sinceMs: number;
  readonly all: number;
  readonly gone: number;
}
const emptyWindow: DeletionWindow = { sinceMs: Number.NEGATIVE_INFINITY, all: 0, gone: 0 };

/** The result of a scan. */
interface ScanResult {
  /** Number of files that are missing. */
  readonly gone: number;
  /** Number of files known before the scan. New files found by the scan are not counted. */
  readonly all: number;
  readonly nowMs: number;
  /** Whether the scan covered the whole folder. */
  readonly isWhole: boolean;
  /** Counts the missing files whose content exists nowhere else in the folder. The others were moved. */
  readonly countVanished: () => Promise<number>;
}

export class DeletionGuard {
  /** Number of deletions awaiting confirmation. */
  heldCount = 0;
  readonly #allowsAll: boolean;
  #isAllowed = false;
  #window = emptyWindow;

  /** @param allowsAll whether the user has confirmed all deletions in advance */
  constructor(allowsAll: boolean) {
    this.#allowsAll = allowsAll;
  }

  /** Confirms the deletions up to and including the next full scan. */
  allow(): void {
    this.#isAllowed = true;
  }

  /** Returns the number of vanished files if the deletions must be held, or 0 if they may be propagated. */
  async evaluate({ all, countVanished, gone, isWhole, nowMs }: ScanResult): Promise<number> {
    const recent = this.#recentDeletions(all, nowMs);
    const isMassDeletion = (count: number, total: number): boolean =>
      // While deletions are held, newly added files do not lift the hold.
      count >= guardedDeletionsMin &&
      (this.heldCount > 0 ||
        count >= total ||
        (count + recent >= majorityRuleThreshold && count + recent > (total + recent) / 2));
    if (!isMassDeletion(gone, all)) {
      if (isWhole) this.#isAllowed = false;
      this.#window = { ...this.#window, gone: this.#window.gone + gone };
      return 0;
    }
    const isConfirmed = this.#allowsAll || this.#isAllowed;
    this.#isAllowed = false;
    const vanished = isConfirmed ? 0 : await countVanished();
    if (isMassDeletion(vanished, all - (gone - vanished))) return vanished;
    // Reset the window, so that confirmed deletions and moves are not counted with later deletions.
    this.#window = emptyWindow;
    return 0;
  }

  #recentDeletions(all: number, nowMs: number): number {
    if (nowMs - this.#window.sinceMs > windowMs) this.#window = { sinceMs: nowMs, all, gone: 0 };
    else if (all > this.#window.all) this.#window = { ...this.#window, all };
    // Files that have been recreated, as after a build, do not count as deleted.
    return Math.max(0, Math.min(this.#window.gone, this.#window.all - all));
  }
}
