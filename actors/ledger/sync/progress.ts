/** The progress and speed of a sync, as its status reports them. */
import type { StrategyName } from '../../../protocol/ledger/config.ts';
import type { Clock } from '../../../timing/clock.ts';

export type ProgressTrend = 'faster' | 'steady' | 'slower' | 'stalled';

export interface SyncProgress {
  /** The height that this node has reached. */
  readonly currentHeight: number;
  /** The height that the sync is catching up to. */
  readonly targetHeight: number;
  /** The number of blocks gained since the sync started. */
  readonly syncedBlocks: number;
  /** The number of blocks up to the target height. */
  readonly remainingBlocks: number;
  /** The progress as a percentage, from 0 to 100. */
  readonly syncPercentage: number;
  /** Estimated time remaining in ms, or null while no blocks are arriving. */
  readonly estimatedCompletionMs: number | null;
  /** The download rate in blocks per second. */
  readonly downloadRate: number;
  /** The strategy in use, or null if there is none. */
  readonly currentStrategy: StrategyName | null;
  /** How the download rate is changing. */
  readonly trend: ProgressTrend;
}

interface ProgressReports {
  /** Minimum interval between reports. */
  readonly everyMs: number;
  /** The callback that receives the reports. */
  readonly to: (progress: SyncProgress) => void;
}

interface HeightSample {
  readonly atMs: number;
  readonly height: number;
}

/** The sliding window over which the download rate is measured. */
const windowMs = 10_000;
const msPerSecond = 1_000;
/** A change in rate of up to this fraction is treated as noise. */
const trendThresholdFraction = 0.2;

export class SyncProgressTracker {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #reports: ProgressReports | undefined;
  #reportedMs = Number.NEGATIVE_INFINITY;
  #history: HeightSample[] = [];
  #startHeight = 0;
  #currentHeight = 0;
  #targetHeight = 0;
  /** The strategy that `progress` reports. */
  strategy: StrategyName | null = null;

  constructor(clock: Pick<Clock, 'elapsed'>, reports?: ProgressReports) {
    this.#clock = clock;
    this.#reports = reports;
  }

  /** Starts tracking a new sync, and discards the measurements of the previous one. */
  start(currentHeight: number, targetHeight: number): void {
    this.#startHeight = currentHeight;
    this.#history = [];
    this.updateProgress(currentHeight, targetHeight);
  }

  /** Records the current height, and optionally a new target. */
  updateProgress(currentHeight: number, targetHeight = this.#targetHeight): void {
    this.#currentHeight = currentHeight;
    this.#targetHeight = Math.max(targetHeight, currentHeight);
    const atMs = this.#clock.elapsed();
    this.#history.push({ atMs, height: currentHeight });
    // Keep the last point before the window, because it gives the height at the start of the window.
    while ((this.#history[1]?.atMs ?? atMs) < atMs - windowMs) this.#history.shift();
    if (this.#reports === undefined || atMs - this.#reportedMs < this.#reports.everyMs) return;
    this.#reportedMs = atMs;
    this.#reports.to(this.progress);
  }

  /** Returns the recent download rate in blocks per second. */
  calculateDownloadRate(): number {
    return this.#rate(windowMs, 0);
  }

  /** Returns the rate in blocks per second between `fromMs` ago and `toMs` ago. */
  #rate(fromMs: number, toMs: number): number {
    const now = this.#clock.elapsed();
    const [oldestSample] = this.#history;
    if (oldestSample === undefined) return 0;
    const heightAt = (atMs: number): number =>
      (this.#history.findLast((point) => point.atMs <= atMs) ?? oldestSample).height;
    const start = Math.max(oldestSample.atMs, now - fromMs);
    const end = now - toMs;
    return end <= start ? 0 : ((heightAt(end) - heightAt(start)) * msPerSecond) / (end - start);
  }

  /** Returns the estimated time remaining in ms, or undefined while no blocks are arriving. */
  estimateCompletionTime(): number | undefined {
    if (this.#targetHeight === this.#currentHeight) return 0;
    const rate = this.calculateDownloadRate();
    return rate > 0 ? ((this.#targetHeight - this.#currentHeight) * msPerSecond) / rate : undefined;
  }

  /** Compares the recent download rate with the rate before it. */
  getProgressTrend(): ProgressTrend {
    const earlierRate = this.#rate(windowMs, windowMs / 2);
    const recentRate = this.#rate(windowMs / 2, 0);
    if (recentRate === 0) return this.#targetHeight > this.#currentHeight ? 'stalled' : 'steady';
    if (earlierRate === 0 || Math.abs(recentRate / earlierRate - 1) <= trendThresholdFraction) return 'steady';
    return recentRate > earlierRate ? 'faster' : 'slower';
  }

  /** The current progress. */
  get progress(): SyncProgress {
    const syncedBlocks = this.#currentHeight - this.#startHeight;
    const remainingBlocks = this.#targetHeight - this.#currentHeight;
    const totalBlocks = syncedBlocks + remainingBlocks;
    return {
      currentHeight: this.#currentHeight,
      targetHeight: this.#targetHeight,
      syncedBlocks,
      remainingBlocks,
      syncPercentage: totalBlocks === 0 ? 100 : (100 * syncedBlocks) / totalBlocks,
      estimatedCompletionMs: this.estimateCompletionTime() ?? null,
      downloadRate: this.calculateDownloadRate(),
      currentStrategy: this.strategy,
      trend: this.getProgressTrend(),
    };
  }
}
