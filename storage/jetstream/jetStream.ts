/**
 * JetStream helpers that hide the differences between versions of nats-server: timeouts, error codes and workarounds.
 */
import {
  JetStreamApiCodes,
  JetStreamApiError,
  type JetStreamClient,
  type JetStreamManager,
  jetstreamManager,
  type StreamInfo,
} from '@nats-io/jetstream';
import type { NatsConnection } from 'nats';
import type { Clock } from '../../timing/clock.ts';

/** The timeout of each read or write, in milliseconds. */
export const requestTimeoutMs = 2_000;

/**
 * The timeout for creating a stream, in milliseconds. A slow machine may be creating dozens of replicated streams at
 * once.
 */
export const openTimeoutMs = 30_000;

const createAttemptsMax = 5;
/**
 * Creates a stream or bucket that other processes may be creating at the same moment. nats-server tells some of them
 * that the subjects overlap with an existing stream. That is the same stream, so a retry finds it.
 */
export const createWithRetry = async <T>(create: () => Promise<T>): Promise<T> => {
  for (let attempt = 1; ; attempt++)
    try {
      return await create();
    } catch (error) {
      const isRace = error instanceof JetStreamApiError && error.code === extraErrorCodes.subjectsOverlap;
      if (!isRace || attempt === createAttemptsMax) throw error;
    }
};

/** A stream that has had no leader for this long is deleted. An election takes less time. */
const leaderlessTimeoutMs = 20_000;
/**
 * The longer timeout for a leaderless stream with offline replicas, which may return with their data after maintenance.
 */
const offlineReplicaTimeoutMs = 10 * 60_000;

export const leaderlessTimeoutFor = ({ cluster }: Pick<StreamInfo, 'cluster'>): number =>
  cluster?.replicas?.some(({ offline }) => offline) ? offlineReplicaTimeoutMs : leaderlessTimeoutMs;

/**
 * Watches streams whose content is expendable or also held by the nodes. After all servers were killed at once,
 * nats-server 2.9 sometimes never elects a leader for a stream again. Such a stream is deleted, and its users recreate
 * it.
 */
export class LeaderlessStreamReaper {
  readonly #names: readonly string[];
  readonly #clock: Pick<Clock, 'elapsed'>;
  /** When each stream was first seen without a leader, keyed by its name and creation time. */
  readonly #leaderlessSince = new Map<string, number>();

  constructor(names: readonly string[], clock: Pick<Clock, 'elapsed'>) {
    this.#names = names;
    this.#clock = clock;
  }

  /** Deletes the streams that have been leaderless for too long, and returns their names. Call it every few seconds. */
  async deleteLeaderless(connection: NatsConnection): Promise<readonly string[]> {
    const { streams } = await jetstreamManager(connection, { checkAPI: false });
    // A stream that is missing or does not answer is not known to be leaderless, so it is left alone.
    const streamInfos = await Promise.all(this.#names.map((name) => streams.info(name).catch(() => undefined)));
    const leaderless = streamInfos.flatMap((info) => (info?.cluster && !info.cluster.leader ? [info] : []));
    const nowMs = this.#clock.elapsed();
    const previousSince = new Map(this.#leaderlessSince);
    this.#leaderlessSince.clear();
    const expiredNames = leaderless.flatMap((info) => {
      const { config, created } = info;
      const streamId = `${config.name} ${created}`;
      const sinceMs = previousSince.get(streamId) ?? nowMs;
      this.#leaderlessSince.set(streamId, sinceMs);
      return nowMs - sinceMs < leaderlessTimeoutFor(info) ? [] : [config.name];
    });
    // Without a leader, no server replies to the request, but the stream is still deleted.
    await Promise.all(expiredNames.map((name) => streams.delete(name).catch(() => undefined)));
    return expiredNames;
  }
}

/** Error codes for which the JetStream client has no constant. */
const extraErrorCodes = {
  accountResourcesExceeded: 10_002,
  insufficientResources: 10_023,
  sequenceMissing: 10_043,
  storageResourcesExceeded: 10_047,
  deleteFailed: 10_057,
  streamDiffers: 10_058,
  subjectsOverlap: 10_065,
  storeFailed: 10_077,
  idInProcess: 10_158,
} as const;

const outOfSpaceCodes: ReadonlySet<number> = new Set([
  extraErrorCodes.accountResourcesExceeded,
  extraErrorCodes.insufficientResources,
  extraErrorCodes.storageResourcesExceeded,
  extraErrorCodes.storeFailed,
]);

/** Whether the server, the account or the stream is out of space, or the disk has failed. */
export const isOutOfSpace = (error: unknown): error is JetStreamApiError =>
  error instanceof JetStreamApiError && outOfSpaceCodes.has(error.code);

/**
 * Stores a message and resolves with its sequence number. For two minutes, the server deduplicates messages with the
 * same id.
 */
export const publishIdempotent = async (
  js: JetStreamClient,
  subject: string,
  data: Uint8Array,
  id: string,
): Promise<number> => {
  const { seq } = await js.publish(subject, data, { msgID: id });
  // While the first message with this id is in flight and may still be lost, nats-server 2.10.14 to 2.10.29
  // acknowledge the second one with the sequence number 0. Later versions reject it.
  if (seq === 0)
    throw new JetStreamApiError({
      code: 400,
      err_code: extraErrorCodes.idInProcess,
      description: 'a message with the same id is still in flight',
    });
  return seq;
};

/** Whether the stream has reached its message limit. */
export const isMessageLimitReached = (error: unknown): boolean =>
  error instanceof JetStreamApiError &&
  error.code === extraErrorCodes.storeFailed &&
  error.message.startsWith('maximum messages');

const writeConflictCodes: ReadonlySet<number> = new Set([
  JetStreamApiCodes.StreamWrongLastSequence,
  JetStreamApiCodes.StreamWrongLastSequenceUnknown,
]);
/** Whether a compare-and-set failed because another writer was first. */
export const isWriteConflict = (error: unknown): boolean =>
  error instanceof JetStreamApiError && writeConflictCodes.has(error.code);

export const isStreamMissing = (error: unknown): boolean =>
  error instanceof JetStreamApiError && error.code === JetStreamApiCodes.StreamNotFound;
/** Whether the stream exists with a different configuration, such as fewer replicas. */
export const isConfigMismatch = (error: unknown): boolean =>
  error instanceof JetStreamApiError && error.code === extraErrorCodes.streamDiffers;

const missingCodes: ReadonlySet<number> = new Set([JetStreamApiCodes.NoMessageFound, extraErrorCodes.sequenceMissing]);
/** The server uses one code for every failed deletion, so only the text tells a missing message from a refusal. */
const missingMessagePattern = /no message found|store EOF/;

/** A rejection handler for deletions: a message that is already gone is not an error. */
export const ignoreMissing = (error: unknown): false => {
  if (!(error instanceof JetStreamApiError)) throw error;
  if (
    missingCodes.has(error.code) ||
    (error.code === extraErrorCodes.deleteFailed && missingMessagePattern.test(error.message))
  )
    return false;
  throw error;
};

const removalBatchSize = 16;
/**
 * Deletes messages individually, in small batches. A purge would be cheaper, but a replicated nats-server before 2.9.18
 * that restarts soon after a partial purge deletes everything that preceded it.
 */
export const deleteMessages = async (
  { streams }: JetStreamManager,
  stream: string,
  sequences: readonly number[],
): Promise<void> => {
  for (let offset = 0; offset < sequences.length; offset += removalBatchSize) {
    const batch = sequences.slice(offset, offset + removalBatchSize);
    await Promise.all(batch.map((seq) => streams.deleteMessage(stream, seq, false).catch(ignoreMissing)));
  }
};
