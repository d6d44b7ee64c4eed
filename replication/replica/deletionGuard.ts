/**
 * The mass-deletion guard. An unmounted disk looks like an empty folder, so when most files vanish at once, the
 * deletions are held until the user confirms them.
 */
import { join } from 'node:path';
import { commandText } from '../../cluster/commandText.ts';
import { commonAncestorOf } from '../messages/paths.ts';
import type { Replica } from './replica.ts';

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
const windowMs = 60_000;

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
  /** Whether the scan covered the whole folder. */
  readonly isFullScan: boolean;
  /** Counts the missing files whose content exists nowhere else in the folder, which excludes moved files. */
  readonly countVanished: () => Promise<number>;
}

export class DeletionGuard {
  /** Number of deletions awaiting confirmation. */
  heldCount = 0;
  readonly #isDisabled: boolean;
  #isConfirmed = false;
  #window = emptyWindow;

  /** @param isDisabled whether the user has confirmed all deletions in advance */
  constructor(isDisabled: boolean) {
    this.#isDisabled = isDisabled;
  }

  /** Records the user's approval of a mass deletion. The approval expires when used, or after the next full scan. */
  confirm(): void {
    this.#isConfirmed = true;
  }

  /** Returns the number of vanished files if the deletions must be held, or 0 if they may be propagated. */
  async evaluate({ fileCount, countVanished, missingCount, isFullScan, nowMs }: ScanResult): Promise<number> {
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
      if (isFullScan) this.#isConfirmed = false;
      this.#window = { ...this.#window, deletedCount: this.#window.deletedCount + missingCount };
      return 0;
    }
    const isConfirmed = this.#isDisabled || this.#isConfirmed;
    this.#isConfirmed = false;
    const vanishedCount = isConfirmed ? 0 : await countVanished();
    if (isMassDeletion(vanishedCount, fileCount - (missingCount - vanishedCount))) return vanishedCount;
    // Reset the window, so that confirmed deletions and moves are not counted with later deletions.
    this.#window = emptyWindow;
    return 0;
  }

  /** Returns the number of deletions in the current time window, and starts a new window if that one has expired. */
  #countRecentDeletions(fileCount: number, nowMs: number): number {
    if (nowMs - this.#window.sinceMs > windowMs)
      this.#window = { sinceMs: nowMs, peakFileCount: fileCount, deletedCount: 0 };
    else if (fileCount > this.#window.peakFileCount) this.#window = { ...this.#window, peakFileCount: fileCount };
    // Files that have been recreated, as after a build, do not count as deleted.
    return Math.max(0, Math.min(this.#window.deletedCount, this.#window.peakFileCount - fileCount));
  }
}

/** Metadata key for `DeletionGuard.heldCount`. It includes directories, and omits files whose content exists elsewhere. */
export const heldDeletionsKey = 'doubted';
/** Metadata key for `HeldFiles`. */
export const heldFilesKey = 'heldFiles';

export interface HeldFiles {
  /** The number of files that a confirmation deletes. */
  readonly count: number;
  /** When the first of them disappeared, in Unix ms. */
  readonly sinceMs: number;
}

/** Returns the number of deleted files that await confirmation, even while the replica is stopped. */
export const countHeldFiles = ({ records }: Replica): number => {
  const heldCount = Number(records.metadata(heldDeletionsKey) ?? 0);
  return heldCount === 0 ? 0 : ((records.metadata(heldFilesKey) as HeldFiles | undefined)?.count ?? heldCount);
};

/**
 * Describes the part of a slow deletion that was synced before the guard held the rest, or returns '' if there is none.
 * @param heldSinceMs when the first of the held paths disappeared, in Unix ms
 */
export const describeSyncedDeletions = (
  root: string,
  { history, records, region }: Replica,
  heldPaths: ReadonlySet<string>,
  heldSinceMs: number,
): string => {
  const paths = new Set<string>();
  let sinceMs = heldSinceMs;
  for (const { file, untilMs } of history.listDeletedBy(region)) {
    if (untilMs < sinceMs - windowMs) break;
    if (records.file(file.path)?.disk !== undefined) continue;
    paths.add(file.path);
    sinceMs = Math.min(sinceMs, untilMs);
  }
  if (paths.size === 0) return '';
  const folder = join(root, [...paths, ...heldPaths].reduce(commonAncestorOf));
  const command = commandText([
    'replicate',
    'restore',
    folder,
    '--deleted',
    '--at',
    new Date(sinceMs - 1).toISOString(),
  ]);
  const subject = paths.size === 1 ? '1 more file was' : `${paths.size} more files were`;
  return `. ${subject} deleted just before and not held back, so other computers lose ${paths.size === 1 ? 'it' : 'them'} too. To restore all deleted files, run: ${command}`;
};
