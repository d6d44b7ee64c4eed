/**
 * Checks whether new streams fit into a NATS account's JetStream limits, and lists the data risks of old server
 * versions.
 */
import type { JetStreamAccountStats, StreamConfig } from '@nats-io/jetstream';
import { hasFix, serverProblems } from '../../bus/nats/versions.ts';

/** An account's JetStream limits. A limit that is not set is `Infinity`. */
export interface AccountLimits {
  readonly streams: number;
  readonly bytes: number;
  readonly bytesPerStream: number;
  readonly requiresMaxBytes: boolean;
  /**
   * An account with tiers has separate limits for each replica count. This is the count to which these limits apply.
   */
  readonly tier: number | undefined;
}

export type StreamSize = Pick<StreamConfig, 'name' | 'max_bytes' | 'num_replicas'>;

const limitOrInfinity = (limit: number): number => (limit > 0 ? limit : Number.POSITIVE_INFINITY);

export const parseAccountLimits = (account: JetStreamAccountStats, replicas: number): AccountLimits => {
  const tiers = new Map(Object.entries(account.tiers ?? {}));
  const tier = [replicas, 1].find((count) => tiers.has(`R${count}`));
  const { limits } = tiers.get(`R${tier}`) ?? account;
  return {
    streams: limitOrInfinity(limits.max_streams),
    bytes: limitOrInfinity(limits.max_storage),
    bytesPerStream: limitOrInfinity(limits.storage_max_stream_bytes),
    requiresMaxBytes: Boolean(limits.max_bytes_required),
    tier,
  };
};

/** The storage that is divided among the streams if the account requires sizes but has no total limit. */
const assumedAccountBytes = 4 * 2 ** 30;
/** The default fraction of the account's storage per stream. It is small, because each singleton has its own streams. */
const defaultStorageFraction = 1 / 40;

/**
 * Chooses `max_bytes` for an account that requires it. The server reserves that much space, so a stream takes only a
 * share and leaves the rest for the streams that are created later.
 */
export const defaultMaxBytes = (limits: AccountLimits, replicas: number, share = defaultStorageFraction): number => {
  const total = Number.isFinite(limits.bytes) ? limits.bytes / (limits.tier ?? replicas) : assumedAccountBytes;
  return Math.floor(Math.min(total * share, limits.bytesPerStream));
};

export interface ExceededLimit {
  readonly resource: 'streams' | 'bytes';
  readonly reason: string;
}

/** Returns the limit that the wanted streams would exceed, if any. */
export const findExceededLimit = (
  limits: AccountLimits,
  accountStreams: readonly StreamSize[],
  plannedStreams: readonly StreamSize[],
): ExceededLimit | undefined => {
  const { tier } = limits;
  const streamsInTier = accountStreams.filter(({ num_replicas }) => tier === undefined || num_replicas === tier);
  // Do not count a planned stream twice if another process has just created it.
  const newStreams = plannedStreams.filter(({ name }) => !accountStreams.some((stream) => stream.name === name));
  if (newStreams.length === 0) return undefined;
  if (streamsInTier.length + newStreams.length > limits.streams) {
    const counts = `the account allows ${limits.streams} streams and has ${streamsInTier.length}, but needs ${newStreams.length} more`;
    return { resource: 'streams', reason: `maximum number of streams reached: ${counts}` };
  }
  const sumReservations = (streams: readonly StreamSize[]): number =>
    streams.reduce(
      (sum, stream) => sum + Math.max(0, stream.max_bytes) * (tier === undefined ? stream.num_replicas : 1),
      0,
    );
  const reservedBytes = sumReservations(streamsInTier);
  const neededBytes = sumReservations(newStreams);
  if (neededBytes === 0 || reservedBytes + neededBytes <= limits.bytes) return undefined;
  const sizes = `the account allows ${limits.bytes} bytes and has reserved ${reservedBytes}, but needs ${neededBytes} more`;
  return { resource: 'bytes', reason: `insufficient storage resources available: ${sizes}` };
};

export interface ServerRisk {
  /** The first version of nats-server without this risk. */
  readonly needs: string;
  readonly risk: string;
}

/** Lists the guarantees that this version of nats-server cannot give. */
export const listServerRisks = (version: string, isClustered: boolean, hasSizeLimit: boolean): readonly ServerRisk[] =>
  [...(isClustered ? [serverProblems.lossyFailover] : []), ...(hasSizeLimit ? [serverProblems.lossyStorageLimit] : [])]
    .filter((problem) => !hasFix(version, problem))
    .map(({ fixedIn, risk }) => ({ needs: fixedIn, risk }));
