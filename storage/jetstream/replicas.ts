/**
 * Creates streams with the right number of replicas, and raises the count of existing ones. Nothing here lowers a
 * count.
 *
 * A client learns from `INFO` whether its server is part of a cluster, but not how many servers run JetStream. So it
 * asks for three replicas and lets the server's refusal decide whether fewer have to do.
 */
import { JetStreamApiError, type JetStreamManager } from '@nats-io/jetstream';
import { errorText } from '../../protocol/errors.ts';
import type { JetStreamSettings } from './connection.ts';
import { createWithRetry, isStreamMissing } from './jetStream.ts';
import { isStandalone } from './leaderInfo.ts';

/**
 * `JSClusterNoPeersErrF`, `JSStreamReplicasNotSupportedErr` and `JSNoLimitsErr` in `server/errors.json` of nats-server.
 */
const noPeersCode = 10_005;
const notClusteredCode = 10_074;
const noTierCode = 10_120;

const hasCode = (error: unknown, code: number): boolean => error instanceof JetStreamApiError && error.code === code;

/** The count to try after the server refused `replicas`; undefined if the error has another cause. */
const fallbackReplicaCount = (error: unknown, replicas: number): number | undefined => {
  if (replicas === 1) return undefined;
  // While one of three servers is down, two replicas still protect the data against the loss of a disk.
  if (hasCode(error, noPeersCode)) return /peer offline/.test(errorText(error)) ? replicas - 1 : 1;
  return hasCode(error, notClusteredCode) || hasCode(error, noTierCode) ? 1 : undefined;
};

/** "Insufficient resources", which older servers report instead of `noPeersCode`. */
const insufficientResourcesCode = 10_023;

/** Returns one less than `replicas`, if servers were lacking and that count is still a majority of `configured`. */
const smallerMajority = (error: unknown, replicas: number, configured: number): number | undefined => {
  const lacksServers = hasCode(error, noPeersCode) || hasCode(error, insufficientResourcesCode);
  return lacksServers && replicas - 1 > configured / 2 ? replicas - 1 : undefined;
};

/**
 * Creates a stream or bucket that other processes may create at the same time.
 * @param acceptsMajority whether a majority of a configured replica count suffices
 * @throws the server's refusal
 */
export const createReplicated = async <T>(
  access: JetStreamSettings,
  create: (replicas: number) => Promise<T>,
  acceptsMajority = false,
): Promise<T> => {
  const fallBack = (error: unknown, replicas: number): number | undefined => {
    if (access.isPlacementManaged) return smallerMajority(error, replicas, access.replicas);
    if (!access.isReplicasConfigured) return fallbackReplicaCount(error, replicas);
    return acceptsMajority ? smallerMajority(error, replicas, access.replicas) : undefined;
  };
  let refusal: unknown;
  for (let { replicas } = access; ; )
    try {
      const created = await createWithRetry(() => create(replicas));
      if (refusal !== undefined) access.onUnderReplicated?.(replicas, errorText(refusal));
      return created;
    } catch (error) {
      const fallbackCount = fallBack(error, replicas);
      if (fallbackCount === undefined) throw error;
      // Do not report under-replication if the remote domain turns out to be a single server, for which one replica is
      // right.
      if (!hasCode(error, notClusteredCode)) refusal = error;
      replicas = fallbackCount;
    }
};

/**
 * Raises an existing stream to the current replica count. A stream that cannot be raised is still usable, so the
 * server's refusal is only reported.
 * @returns false if the caller should try again later
 */
export const raiseReplicas = async (
  { streams }: Pick<JetStreamManager, 'streams'>,
  name: string,
  { replicas, isPlacementManaged, isReplicasConfigured, onUnderReplicated }: JetStreamSettings,
): Promise<boolean> => {
  if (isPlacementManaged) return true;
  let currentReplicas: number | undefined;
  try {
    const info = await streams.info(name);
    currentReplicas = info.config.num_replicas;
    if (currentReplicas >= replicas) return true;
    // Skip the update on a standalone server, because nats-server 2.9 would accept it and report replicas that do not
    // exist.
    if (isStandalone(info)) {
      if (isReplicasConfigured) onUnderReplicated?.(currentReplicas, 'the JetStream server is not part of a cluster');
      return false;
    }
    await streams.update(name, { num_replicas: replicas });
    return true;
  } catch (error) {
    if (currentReplicas !== undefined) onUnderReplicated?.(currentReplicas, errorText(error));
    return isStreamMissing(error);
  }
};
