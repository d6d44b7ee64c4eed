/** The metrics of ledger sync, and the class that records them. */
import type { MetricTable } from '../../../runtime/observability/metrics/metricsTable.ts';
import type { Metrics } from '../../../runtime/world/world.ts';
import type { PeerId } from '../chain.ts';
import type { BlacklistReason } from '../errors.ts';

const msPerSecond = 1_000;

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

/** A ban reason, `away` (the peer refused the request), `useless` (an unusable reply) or `silent` (no reply). */
export type PeerFailureType = BlacklistReason | 'away' | 'useless' | 'silent';

export class SyncPerformanceMonitor {
  readonly #metrics: Pick<Metrics, 'count' | 'histogram' | 'gauge'> | undefined;

  /** Without `metrics`, nothing is recorded. */
  constructor(metrics: Pick<Metrics, 'count' | 'histogram' | 'gauge'> | undefined) {
    this.#metrics = metrics;
  }

  /** Records the download time per block in `ledger_block_seconds`. */
  recordBlockDownloadTime(blocks: number, durationMs: number): void {
    this.#observe('download', blocks, durationMs);
  }

  /** Records the validation time per block in `ledger_block_seconds`. */
  recordBlockValidationTime(blocks: number, durationMs: number): void {
    this.#observe('validation', blocks, durationMs);
  }

  /** Records the execution time per block in `ledger_block_seconds`. */
  recordStateApplicationTime(blocks: number, durationMs: number): void {
    this.#observe('application', blocks, durationMs);
  }

  /** Adds the bytes to `ledger_downloaded_bytes_total`. */
  recordBandwidthUsage(bytes: number, peer: PeerId = ''): void {
    this.#metrics?.count('ledger_downloaded_bytes_total', { peer }, bytes);
  }

  /** Records a peer's response time in `ledger_peer_latency_seconds`. */
  recordPeerLatency(durationMs: number, peer: PeerId = ''): void {
    this.#metrics?.histogram('ledger_peer_latency_seconds', { peer }).observe(durationMs / msPerSecond);
  }

  /** Counts an error in `ledger_sync_errors_total`. */
  recordSyncError(code: string): void {
    this.#metrics?.count('ledger_sync_errors_total', { code });
  }

  /** Counts a peer's failure in `ledger_peer_failures_total`. */
  recordPeerFailure(peer: PeerId, failure: PeerFailureType): void {
    this.#metrics?.count('ledger_peer_failures_total', { peer, failure });
  }

  /** Sets the gauges `ledger_height` and `ledger_blocks_behind`. */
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
