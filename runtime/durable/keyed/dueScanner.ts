/**
 * Reads a partition's stored due times shortly before they arrive, so that the distant ones need no memory. Each scan
 * continues where the previous one ended.
 */
import type { Partition } from '../../../storage/actorStorage.ts';
import { dueLookAheadMs, dueScanIntervalMs } from '../../../storage/dueTimes.ts';
import { type FailureReporter, retry } from '../../../storage/retry.ts';
import { Timeout } from '../../../timing/timeout.ts';

/** Scans overlap by this much, because a store may correct a due time slightly between two of them. */
const overlapMs = 5_000;
const clockJumpMinMs = 1_000;

export class DueScanner {
  readonly #partition: Partition;
  readonly #reporter: FailureReporter;
  readonly #onDue: (token: string, dueMs: number) => void;
  readonly #nextScan: Timeout;
  /** The end of the latest scan, even if it is still running. */
  #untilMs: number | undefined;
  /** The wall clock minus the monotonic clock at that scan. */
  #clockOffsetMs = 0;
  #state: 'idle' | 'scanning' | 'closed' = 'idle';
  /** Whether an actor has been left to a later scan since the latest one began. */
  #isScanRequested = false;

  constructor(partition: Partition, reporter: FailureReporter, onDue: (token: string, dueMs: number) => void) {
    this.#partition = partition;
    this.#reporter = reporter;
    this.#onDue = onDue;
    this.#nextScan = new Timeout(partition.clock);
  }

  scan(): void {
    const partition = this.#partition;
    const { clock } = partition;
    const clockOffsetMs = clock.now() - clock.elapsed();
    // After the clock has been set back, a store may move due times into the range that has already been scanned.
    const isContinued = this.#clockOffsetMs - clockOffsetMs < clockJumpMinMs;
    const afterMs = isContinued && this.#untilMs !== undefined ? this.#untilMs - overlapMs : undefined;
    const range = { afterMs, untilMs: clock.now() + dueLookAheadMs };
    this.#untilMs = range.untilMs;
    this.#clockOffsetMs = clockOffsetMs;
    this.#state = 'scanning';
    this.#isScanRequested = false;
    const isWanted = (): boolean => this.#state !== 'closed';
    const options = { clock, isWanted, isTransient: isWanted, reporter: this.#reporter, operation: 'scan' };
    retry(() => partition.dueTimes(range), options).then(
      (times) => this.#onScanned(times),
      // The retries give up only when this process has lost the partition. Its next owner repeats the scan.
      () => undefined,
    );
  }

  #onScanned(times: ReadonlyMap<string, number>): void {
    if (this.#state === 'closed') return;
    this.#state = 'idle';
    for (const [token, dueMs] of times) this.#onDue(token, dueMs);
    if (this.#isScanRequested || this.#partition.hasUnreadDueTimes === true) this.#scheduleScan();
  }

  /** Returns true if a later scan will report this stored due time in good time, so that the caller may forget it. */
  leaveToScan(token: string, dueMs: number): boolean {
    const partition = this.#partition;
    const nearMs = Math.max(this.#untilMs ?? 0, partition.clock.now() + dueLookAheadMs) + overlapMs;
    if (partition.hasDueIndex !== true || dueMs <= nearMs) return false;
    if (partition.leaveToScan?.(token, dueMs) === false) return false;
    this.#isScanRequested = true;
    this.#scheduleScan();
    return true;
  }

  #scheduleScan(): void {
    if (this.#state === 'idle' && !this.#nextScan.isPending) this.#nextScan.start(dueScanIntervalMs, () => this.scan());
  }

  close(): void {
    this.#state = 'closed';
    this.#nextScan.cancel();
  }
}
