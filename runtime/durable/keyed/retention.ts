/**
 * Computes when a finished keyed actor's final state expires, which is `keepMs` after it finished.
 *
 * A changed `keepMs` also applies to actors that finished earlier. Each activation corrects the expiry time in its
 * record. That suffices if `keepMs` has grown, because the actor is activated at its old expiry time. If `keepMs` has
 * shrunk, a background scan finds the actors that now expire sooner. Once a scan finds none, later starts skip it.
 */
import type { RecordVisitor, ScanMarker } from '../../../storage/actorStorage.ts';
import { CborItem } from '../../../storage/cborItem.ts';
import type { FailureReporter } from '../../../storage/retry.ts';
import { isPageToken } from '../../../storage/tokens.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { wasClockSetSince } from '../../../timing/unsetClock.ts';

/** However short `keepMs` is, a caller that awaits a result needs time to read it. */
export const resultLifetimeMinMs = 1_000;

export interface Retention {
  /** When the actor finished. Releases up to 0.5 did not store it. */
  readonly atMs?: number | undefined;
  /** When the final state expires. */
  readonly untilMs?: number | undefined;
}

/**
 * Returns when an actor finished, and when its state expires under `keepMs`. If the finishing time was not stored, it
 * is estimated in a way that never shortens an unchanged retention period. If the clock was not set when the actor
 * finished, the period starts now.
 */
export const retentionOf = (
  stored: Retention,
  keepMs: number | undefined,
  nowMs: number,
  lastEventMs = 0,
): Retention => {
  if (keepMs === undefined || !Number.isFinite(nowMs + keepMs)) return { atMs: stored.atMs, untilMs: undefined };
  const { untilMs = Number.POSITIVE_INFINITY } = stored;
  const finishedMs = stored.atMs ?? Math.min(nowMs, Math.max(lastEventMs, untilMs - keepMs));
  const atMs = wasClockSetSince(finishedMs, nowMs) ? nowMs : finishedMs;
  return { atMs, untilMs: atMs + keepMs };
};

/**
 * The delay before a scan, so that partitions acquired together share it. It doubles, so that frequent takeovers cause
 * few scans.
 */
const scanBackoff = { minMs: 1_000, maxMs: 300_000 };

export interface SweepOptions {
  readonly keepMs: number;
  readonly clock: Clock;
  readonly reporter: FailureReporter;
  /**
   * Returns the stored flag that says whether `keepMs` has been applied to the partitions that this process now owns.
   */
  readonly getRetention?: () => ScanMarker | undefined;
  readonly scan: (visitor: RecordVisitor) => Promise<void>;
  /** Receives the escaped key (token) of each finished actor that must be activated before its stored expiry. */
  readonly onDue: (token: string, dueMs: number) => void;
}

export class RetentionSweep {
  readonly #options: SweepOptions;
  #scanCount = 0;
  readonly #nextScan: Timeout;
  #isActive = false;
  #isScanning = false;
  /** Whether the running scan covers all owned partitions, and has found no expiry to shorten. */
  #isRetentionUpToDate = false;

  constructor(options: SweepOptions) {
    this.#options = options;
    this.#nextScan = new Timeout(options.clock);
  }

  scheduleScan(): void {
    this.#isActive = true;
    this.#isRetentionUpToDate = false;
    if (!this.#nextScan.isPending)
      this.#nextScan.start(backoffMs(this.#scanCount, scanBackoff), () => void this.#run());
  }

  cancel(): void {
    this.#nextScan.cancel();
    this.#isActive = false;
  }

  async #run(): Promise<void> {
    this.#scanCount++;
    // Schedule another scan, because the running one may already have passed the records of a newly acquired partition.
    if (this.#isScanning) return this.scheduleScan();
    const { getRetention, scan } = this.#options;
    const retention = getRetention?.();
    if (retention?.isApplied === true) return;
    this.#isScanning = true;
    this.#isRetentionUpToDate = true;
    try {
      await scan({ set: (token, data) => this.#checkRecord(token, data), remove: () => {} });
      if (this.#isRetentionUpToDate && this.#isActive) retention?.markApplied();
    } catch (error) {
      if (!this.#isActive) return;
      this.#options.reporter.failed('scan', error);
      this.scheduleScan();
    } finally {
      this.#isScanning = false;
    }
  }

  /** Calls `onDue` if the record is that of a finished actor whose stored expiry is later than `keepMs` allows. */
  #checkRecord(token: string, data: Uint8Array): void {
    const { keepMs, clock, onDue } = this.#options;
    const stored = isPageToken(token) ? undefined : readRetention(data);
    const untilMs = stored && retentionOf(stored, keepMs, clock.now()).untilMs;
    if (untilMs === undefined || untilMs >= (stored?.untilMs ?? Number.POSITIVE_INFINITY)) return;
    this.#isRetentionUpToDate = false;
    // If the finishing time is only an estimate, activate the actor now to store it. Otherwise, every restart would
    // postpone the expiry.
    onDue(token, stored?.atMs === undefined ? 0 : untilMs);
  }
}

const readRetention = (data: Uint8Array): Retention | undefined => {
  try {
    const done = new CborItem(data).field('done');
    const readTime = (name: string): number | undefined => {
      const value = done?.field(name)?.decode();
      return Number.isFinite(value) ? Number(value) : undefined;
    };
    return done && { atMs: readTime('atMs'), untilMs: readTime('untilMs') };
  } catch {
    // A damaged record is preserved, and queries list it as unreadable.
    return undefined;
  }
};
