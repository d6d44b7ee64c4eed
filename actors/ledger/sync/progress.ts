/** The progress and speed of a sync, for its status and for the `ledger_…` metrics (docs/metrics.md). */
import type { StrategyName, SyncConfig } from '../../../protocol/ledger/config.ts';
import { replyBytesMax } from '../../../protocol/ledger/verbs.ts';
import type { MetricTable } from '../../../runtime/observability/metrics/metricsTable.ts';
import type { Metrics } from '../../../runtime/world/world.ts';
import type { Clock } from '../../../timing/clock.ts';
import type { PeerId } from '../chain.ts';
import type { BlacklistReason } from '../errors.ts';

export type ProgressTrend = 'faster' | 'steady' | 'slower' | 'stalled';

export interface SyncProgress {
  readonly currentHeight: number;
  readonly targetHeight: number;
  readonly syncedBlocks: number;
  readonly remainingBlocks: number;
  /** The progress as a percentage, from 0 to 100. */
  readonly syncPercentage: number;
  /** Estimated time remaining in ms, or null while no blocks are arriving. */
  readonly estimatedCompletionMs: number | null;
  /** The download rate in blocks per second. */
  readonly downloadRate: number;
  readonly currentStrategy: StrategyName | null;
  readonly trend: ProgressTrend;
}

interface ProgressReports {
  readonly everyMs: number;
  readonly to: (progress: SyncProgress) => void;
}

interface HeightSample {
  readonly atMs: number;
  readonly height: number;
}

/** The rate is measured over this window rather than over the whole run. */
const windowMs = 10_000;
const msPerSecond = 1_000;
/** A change in rate of up to this fraction is treated as noise. */
const noiseFraction = 0.2;

export class SyncProgressTracker {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #reports: ProgressReports | undefined;
  #reportedMs = Number.NEGATIVE_INFINITY;
  #history: HeightSample[] = [];
  #startHeight = 0;
  #current = 0;
  #target = 0;
  strategy: StrategyName | null = null;

  constructor(clock: Pick<Clock, 'elapsed'>, reports?: ProgressReports) {
    this.#clock = clock;
    this.#reports = reports;
  }

  start(currentHeight: number, targetHeight: number): void {
    this.#startHeight = currentHeight;
    this.#history = [];
    this.updateProgress(currentHeight, targetHeight);
  }

  updateProgress(currentHeight: number, targetHeight = this.#target): void {
    this.#current = currentHeight;
    this.#target = Math.max(targetHeight, currentHeight);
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
    const [first] = this.#history;
    if (first === undefined) return 0;
    const heightAt = (atMs: number): number => (this.#history.findLast((point) => point.atMs <= atMs) ?? first).height;
    const start = Math.max(first.atMs, now - fromMs);
    const end = now - toMs;
    return end <= start ? 0 : ((heightAt(end) - heightAt(start)) * msPerSecond) / (end - start);
  }

  /** Returns the estimated time remaining in ms, or undefined while no blocks are arriving. */
  estimateCompletionTime(): number | undefined {
    if (this.#target === this.#current) return 0;
    const rate = this.calculateDownloadRate();
    return rate > 0 ? ((this.#target - this.#current) * msPerSecond) / rate : undefined;
  }

  getProgressTrend(): ProgressTrend {
    const before = this.#rate(windowMs, windowMs / 2);
    const now = this.#rate(windowMs / 2, 0);
    if (now === 0) return this.#target > this.#current ? 'stalled' : 'steady';
    if (before === 0 || Math.abs(now / before - 1) <= noiseFraction) return 'steady';
    return now > before ? 'faster' : 'slower';
  }

  get progress(): SyncProgress {
    const syncedBlocks = this.#current - this.#startHeight;
    const remainingBlocks = this.#target - this.#current;
    const all = syncedBlocks + remainingBlocks;
    return {
      currentHeight: this.#current,
      targetHeight: this.#target,
      syncedBlocks,
      remainingBlocks,
      syncPercentage: all === 0 ? 100 : (100 * syncedBlocks) / all,
      estimatedCompletionMs: this.estimateCompletionTime() ?? null,
      downloadRate: this.calculateDownloadRate(),
      currentStrategy: this.strategy,
      trend: this.getProgressTrend(),
    };
  }
}

// ── Downloads ─────────────────────────────────────────────────────────────────

export class BandwidthLimiter {
  readonly #clock: Pick<Clock, 'elapsed'>;
  readonly #bytesPerMs: number;
  readonly #burstMs: number;
  /** The earliest time at which all bytes charged so far are within the rate limit. */
  #withinRateAtMs = Number.NEGATIVE_INFINITY;

  /**
   * @param bytesPerSecond the rate limit, or 0 for none
   * @param creditMs the burst allowed after a pause, expressed as time at the full rate
   */
  constructor(clock: Pick<Clock, 'elapsed'>, bytesPerSecond: number, creditMs = 0) {
    this.#clock = clock;
    this.#bytesPerMs = bytesPerSecond / msPerSecond;
    this.#burstMs = creditMs;
  }

  /** Charges bytes against the limit. A negative number refunds bytes that did not arrive. */
  take(bytes: number): void {
    if (this.#bytesPerMs === 0) return;
    this.#withinRateAtMs =
      Math.max(this.#withinRateAtMs, this.#clock.elapsed() - this.#burstMs) + bytes / this.#bytesPerMs;
  }

  /** Returns how long to wait until the bytes charged so far are within the rate limit. */
  waitMs(): number {
    return Math.max(0, this.#withinRateAtMs - this.#clock.elapsed());
  }
}

export class PeerLimiters {
  readonly #make: () => BandwidthLimiter;
  readonly #limiters = new Map<PeerId, BandwidthLimiter>();

  constructor(...limit: ConstructorParameters<typeof BandwidthLimiter>) {
    this.#make = () => new BandwidthLimiter(...limit);
  }

  of(peer: PeerId): BandwidthLimiter {
    const meter = this.#limiters.get(peer) ?? this.#make();
    this.#limiters.set(peer, meter);
    return meter;
  }
}

export interface DownloadProgress {
  readonly active: number;
  readonly doneBlocks: number;
  readonly doneBytes: number;
}

export interface DownloadStatistics extends DownloadProgress {
  /** Bytes wasted on failed or repeated downloads. */
  readonly wastedBytes: number;
  /** Number of downloads that had to be repeated with another peer. */
  readonly reassigned: number;
  readonly bytesPerSecond: number;
  readonly blocksPerPeer: ReadonlyMap<PeerId, number>;
}

const requestFractionMin = 1 / 64;
/** If a reply takes less than this fraction of its timeout, the next one may be twice as large. */
const fastFraction = 0.25;

/** Counts downloads, and enforces the total and per-peer bandwidth limits. */
export class Downloads {
  readonly bandwidth: BandwidthLimiter;
  readonly #peerLimiters: PeerLimiters;
  protected readonly clock: Pick<Clock, 'elapsed'>;
  #startedAtMs: number;
  #totalBlocks = 0;
  #lastMs = Number.NEGATIVE_INFINITY;
  #active = 0;
  #reassigned = 0;
  #doneBlocks = 0;
  #doneBytes = 0;
  #wastedBytes = 0;
  #requestFraction = 1;
  readonly #blocksPerPeer = new Map<PeerId, number>();

  constructor(
    clock: Pick<Clock, 'elapsed'>,
    config: Pick<SyncConfig, 'maxDownloadBandwidth'> & Partial<Pick<SyncConfig, 'maxPeerBandwidth'>>,
  ) {
    this.clock = clock;
    this.#startedAtMs = clock.elapsed();
    this.bandwidth = new BandwidthLimiter(clock, config.maxDownloadBandwidth);
    this.#peerLimiters = new PeerLimiters(clock, config.maxPeerBandwidth ?? 0);
  }

  /** Charges the bytes that a peer will send, and returns how long to wait before requesting them. */
  take(peer: PeerId, bytes: number): number {
    const meters = [this.bandwidth, this.#peerLimiters.of(peer)];
    for (const meter of meters) meter.take(bytes);
    return Math.max(...meters.map((meter) => meter.waitMs()));
  }

  /** Resets the counters for a sync of the given number of blocks. */
  begin(totalBlocks: number): void {
    this.#totalBlocks = totalBlocks;
    this.#doneBlocks = 0;
    this.#startedAtMs = this.clock.elapsed();
  }

  /** The fraction of a full reply to request at once. It is reduced on a slow link, so that replies arrive in time. */
  get share(): number {
    return this.#requestFraction;
  }

  /**
   * Adapts the request size.
   * @param elapsedFraction the fraction of the timeout that had passed when the reply arrived or failed
   */
  notePace(elapsedFraction: number, bytes: number): void {
    const isFull = 2 * bytes >= replyBytesMax * this.#requestFraction;
    if (elapsedFraction >= 1) this.#requestFraction = Math.max(requestFractionMin, this.#requestFraction / 2);
    else if (elapsedFraction < fastFraction && isFull) this.#requestFraction = Math.min(1, this.#requestFraction * 2);
  }

  begun(isRepeated: boolean): void {
    this.#active++;
    if (isRepeated) this.#reassigned++;
  }

  get lastMs(): number {
    return this.#lastMs;
  }

  endRequest(): void {
    this.#active--;
  }

  /** Ends a request whose reply was valid. */
  done(peer: PeerId, blocks: number, bytes: number): void {
    this.endRequest();
    this.countVerified(peer, blocks, bytes);
  }

  countVerified(peer: PeerId, blocks: number, bytes: number): void {
    this.#lastMs = this.clock.elapsed();
    this.#doneBlocks += blocks;
    this.#doneBytes += bytes;
    this.#blocksPerPeer.set(peer, (this.#blocksPerPeer.get(peer) ?? 0) + blocks);
  }

  /** Ends a request whose reply was missing or invalid. */
  failed(bytes: number): void {
    this.endRequest();
    this.waste(bytes);
  }

  waste(bytes: number): void {
    this.#wastedBytes += bytes;
  }

  getDownloadProgress(): DownloadProgress {
    return { active: this.#active, doneBlocks: this.#doneBlocks, doneBytes: this.#doneBytes };
  }

  /** Returns the estimated time remaining in ms, or undefined before the first range has arrived. */
  estimateCompletionTime(): number | undefined {
    if (this.#doneBlocks === 0) return undefined;
    const perBlock = (this.clock.elapsed() - this.#startedAtMs) / this.#doneBlocks;
    return Math.max(0, this.#totalBlocks - this.#doneBlocks) * perBlock;
  }

  getDownloadStatistics(): DownloadStatistics {
    const seconds = Math.max(1, this.clock.elapsed() - this.#startedAtMs) / msPerSecond;
    return {
      ...this.getDownloadProgress(),
      wastedBytes: this.#wastedBytes,
      reassigned: this.#reassigned,
      bytesPerSecond: this.#doneBytes / seconds,
      blocksPerPeer: new Map(this.#blocksPerPeer),
    };
  }
}

// ── Metrics ─────────────────────────────────────────────────────────────────

export const ledgerMetrics = {
  ledger_height: { kind: 'gauge', help: "Height of this node's last block.", labels: {} },
  ledger_blocks_behind: { kind: 'gauge', help: 'Blocks that are proven final but missing on this node.', labels: {} },
  ledger_block_seconds: {
    kind: 'histogram',
    help: 'Time per block, averaged over the blocks of one range.',
    labels: { stage: '`download`, `validation` or `application`' },
    buckets: [1e-6, 3e-6, 1e-5, 3e-5, 1e-4, 3e-4, 1e-3, 3e-3, 0.01, 0.1, 1],
  },
  ledger_downloaded_bytes_total: {
    kind: 'counter',
    help: 'Bytes of verified block data received from peers.',
    labels: { peer: 'peer name' },
  },
  ledger_peer_latency_seconds: {
    kind: 'histogram',
    help: 'Time taken by a peer to report its chain tip.',
    labels: { peer: 'peer name' },
    buckets: [1e-3, 3e-3, 0.01, 0.03, 0.1, 0.3, 1, 3],
  },
  ledger_sync_errors_total: {
    kind: 'counter',
    help: 'Sync attempts that failed. The node retries.',
    labels: { code: 'error code' },
  },
  ledger_peer_failures_total: {
    kind: 'counter',
    help: 'Requests to peers that failed or returned nothing useful.',
    labels: { peer: 'peer name', failure: '`away`, `silent`, `useless`, or the reason the peer was banned' },
  },
} as const satisfies MetricTable;

export type PeerFailureType = BlacklistReason | 'away' | 'useless' | 'silent';

export class SyncPerformanceMonitor {
  readonly #metrics: Pick<Metrics, 'count' | 'histogram' | 'gauge'> | undefined;

  /** Without `metrics`, nothing is recorded. */
  constructor(metrics: Pick<Metrics, 'count' | 'histogram' | 'gauge'> | undefined) {
    this.#metrics = metrics;
  }

  recordBlockDownloadTime(blocks: number, durationMs: number): void {
    this.#observe('download', blocks, durationMs);
  }

  recordBlockValidationTime(blocks: number, durationMs: number): void {
    this.#observe('validation', blocks, durationMs);
  }

  recordStateApplicationTime(blocks: number, durationMs: number): void {
    this.#observe('application', blocks, durationMs);
  }

  recordBandwidthUsage(bytes: number, peer: PeerId = ''): void {
    this.#metrics?.count('ledger_downloaded_bytes_total', { peer }, bytes);
  }

  recordPeerLatency(durationMs: number, peer: PeerId = ''): void {
    this.#metrics?.histogram('ledger_peer_latency_seconds', { peer }).observe(durationMs / msPerSecond);
  }

  recordSyncError(code: string): void {
    this.#metrics?.count('ledger_sync_errors_total', { code });
  }

  recordPeerFailure(peer: PeerId, failure: PeerFailureType): void {
    this.#metrics?.count('ledger_peer_failures_total', { peer, failure });
  }

  recordHeight(height: number, target: number): void {
    this.#metrics?.gauge('ledger_height', height);
    this.#metrics?.gauge('ledger_blocks_behind', Math.max(0, target - height));
  }

  /** Records the time per block, because ranges differ in length. */
  #observe(stage: string, blocks: number, durationMs: number): void {
    if (blocks > 0)
      this.#metrics?.histogram('ledger_block_seconds', { stage }).observe(durationMs / msPerSecond / blocks);
  }
}
