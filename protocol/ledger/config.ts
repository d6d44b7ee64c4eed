/**
 * Settings for ledger synchronisation, in which a lagging node downloads missing blocks from its peers
 * (docs/ledger.md). Each description explains the effect of changing the value.
 */

import { IsochronError } from '../errors.ts';
import * as z from '../lazyZod.ts';
import { strategies } from './syncStrategies.ts';

export type StrategyName = (typeof strategies)[number];

const integerSetting = (defaultValue: number, min: number, max: number, description: string) =>
  z.int().min(min).max(max).default(defaultValue).describe(description);
const byteRateSetting = (description: string) => integerSetting(0, 0, Number.MAX_SAFE_INTEGER, description);
const blockCountSetting = (defaultValue: number, description: string) =>
  integerSetting(defaultValue, 0, Number.MAX_SAFE_INTEGER, description);
const dayMs = 86_400_000;
const requestTimeoutMsMax = 55_000;

export const snapshotIntervalDefault = 1_000;

export const syncConfigSchema = z.strictObject({
  defaultStrategy: z
    .enum(strategies)
    .default('parallel')
    .describe(
      'Strategy for a node that is far behind. `parallel` downloads the whole history, and `fast` starts from a state snapshot.',
    ),
  strategySwitchThreshold: blockCountSetting(
    32,
    'Maximum lag, in blocks, at which a node syncs incrementally. Higher values use less memory but sync more slowly.',
  ),
  snapshotInterval: integerSetting(
    snapshotIntervalDefault,
    1,
    Number.MAX_SAFE_INTEGER,
    'Number of blocks between state snapshots. Lower values leave fewer blocks to fetch after a snapshot, but fewer peers offer the same snapshot.',
  ),
  maxBehindBlocks: blockCountSetting(
    0,
    'Maximum lag, in blocks, at which a validator still votes. Higher values cause fewer pauses but more failed proposals.',
  ),
  maxSyncPeers: integerSetting(
    8,
    1,
    256,
    'Maximum number of peers to download from concurrently. Each poll for new blocks queries a third of all peers. Higher values help with slow peers but add traffic.',
  ),
  peerRotationIntervalMs: integerSetting(
    60_000,
    1,
    dayMs,
    'Interval at which the slowest active peer is replaced. Lower values find better peers sooner but spend more time trying them.',
  ),
  peerTimeoutMs: integerSetting(
    10_000,
    1,
    requestTimeoutMsMax,
    'Timeout for a block request. Lower values drop slow peers sooner.',
  ),
  parallelDownloadLimit: integerSetting(
    6,
    1,
    64,
    'Maximum number of concurrent range requests, each up to 640 KiB. Higher values help on high-latency links but use more memory.',
  ),
  blockBatchSize: integerSetting(
    512,
    1,
    4_096,
    'Number of blocks per range. Higher values mean fewer requests and writes, but a bad peer wastes more work.',
  ),
  validationPipelineSize: integerSetting(
    8,
    1,
    64,
    'Maximum number of downloaded ranges waiting to be applied. Higher values smooth out slow disks but use more memory.',
  ),
  maxDownloadBandwidth: byteRateSetting(
    'Total download limit in bytes per second, or 0 for no limit. Lower values leave bandwidth for other traffic.',
  ),
  maxPeerBandwidth: byteRateSetting(
    'Download limit per peer in bytes per second, or 0 for no limit. Lower values protect peers on slow links.',
  ),
  connectionTimeoutMs: integerSetting(
    2_000,
    1,
    requestTimeoutMsMax,
    'Timeout for a peer to report its chain tip. Raise it for slow links.',
  ),
  retryAttempts: integerSetting(5, 1, 100, 'Number of peers to try for one range before the sync backs off.'),
  progressReportIntervalMs: integerSetting(
    1_000,
    1,
    dayMs,
    'Interval between polls for new blocks and between progress reports. Lower values detect blocks sooner but add traffic.',
  ),
  performanceMonitoring: z
    .boolean()
    .default(true)
    .describe('Whether to measure the time spent downloading, validating and applying blocks.'),
});
export type SyncConfig = z.infer<typeof syncConfigSchema>;
export type SyncConfigInput = z.input<typeof syncConfigSchema>;

/** The settings for a cluster's ledger, which polls for blocks once per epoch instead of at a fixed interval. */
export const ledgerParametersSchema = syncConfigSchema.omit({
  progressReportIntervalMs: true,
  performanceMonitoring: true,
});

/** A setting is invalid. `details.field` identifies it. */
class SyncConfigError extends IsochronError {
  constructor(field: string, message: string) {
    super('SYNC_CONFIG_INVALID', 400, `${field}: ${message}`, { details: { field } });
  }
}

/**
 * Validates settings and fills in defaults.
 * @throws SyncConfigError for the first invalid field
 */
export const parseSyncConfig = (input: unknown = {}): SyncConfig => {
  const parsed = syncConfigSchema.safeParse(input);
  if (parsed.success) return parsed.data;
  const issue = parsed.error.issues[0];
  const unknownKeys = issue?.code === 'unrecognized_keys' ? issue.keys.slice(0, 1) : [];
  throw new SyncConfigError([...(issue?.path ?? []), ...unknownKeys].join('.'), issue?.message ?? 'invalid');
};

/** Maximum backoff after a failed sync. */
export const syncRetryMsMax = 60_000;
