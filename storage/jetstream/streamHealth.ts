/** Finds the streams of Isochron that are stored on fewer servers than they should be, or are nearly full. */
import { type JetStreamManager, jetstreamManager, type StreamInfo } from '@nats-io/jetstream';
import type { NatsConnection } from 'nats';
import { errorText } from '../../protocol/errors.ts';
import { parseAccountLimits } from './accountLimits.ts';
import { type JetStreamSettings, jetStreamOptions } from './connection.ts';
import { isStreamMissing, requestTimeoutMs } from './jetStream.ts';
import { isStandalone } from './leaderInfo.ts';

export interface StreamProblem {
  readonly stream: string;
  readonly problem: string;
}

export interface StreamsHealth {
  readonly streams: number;
  /** The lowest configured replica count, or null without streams. */
  readonly replicas: number | null;
  readonly underReplicated: readonly StreamProblem[];
  readonly nearlyFull: readonly string[];
  readonly isAccountNearlyFull?: true;
  /** Why the account's free space could not be checked. */
  readonly accountError?: string;
}

/** The streams of durable actors, synced folders and deliveries. An account may hold others too. */
const ownStreamPattern = /^(?:KV_|OBJ_)?(?:isochron-|replication-)|^delivery$|^KV_leases/;
const nearlyFullFraction = 0.9;
/** This is lower than for a stream, because `accountSpace.ts` refuses writes to old servers at 90%. */
const accountNearlyFullFraction = 0.85;
/** A follower that lags by more than this many operations is reported as catching up. */
const lagMax = 1_000;

const findReplicationProblem = (
  { cluster, config }: Pick<StreamInfo, 'cluster' | 'config'>,
  expectedReplicas: number,
): string | undefined => {
  const { num_replicas: configuredReplicas } = config;
  if (cluster?.replicas !== undefined && !cluster.leader) return 'no leader; start the missing NATS servers';
  if (configuredReplicas < expectedReplicas && !isStandalone({ ...(cluster && { cluster }) }))
    return `only ${configuredReplicas} of ${expectedReplicas} replicas configured; a running process adds the rest once the servers and the account allow it, unless nats.replicas is set`;
  const followers = cluster?.replicas ?? [];
  const laggingServers = followers.filter(({ offline, lag = 0 }) => offline || lag > lagMax).map(({ name }) => name);
  if (laggingServers.length > 0)
    return `the replica on ${laggingServers.sort().join(' and ')} is offline or catching up`;
  return followers.length + 1 < configuredReplicas
    ? `${configuredReplicas - followers.length - 1} replicas have no server`
    : undefined;
};

const isAccountNearlyFull = async (manager: JetStreamManager, replicas: number): Promise<boolean> => {
  const account = await manager.getAccountInfo();
  const { tier, bytes } = parseAccountLimits(account, replicas);
  const { storage } = new Map(Object.entries(account.tiers ?? {})).get(`R${tier}`) ?? account;
  return storage > accountNearlyFullFraction * bytes;
};

/** @throws the server's error if the streams cannot be listed */
export const inspectStreams = async (
  connection: NatsConnection,
  settings: JetStreamSettings,
): Promise<StreamsHealth> => {
  const manager = await jetstreamManager(connection, jetStreamOptions(settings, requestTimeoutMs));
  const names: string[] = [];
  // List only the names, because a listing with details silently omits the streams that have no leader.
  for await (const name of manager.streams.names()) if (ownStreamPattern.test(name)) names.push(name);
  const infos: StreamInfo[] = [];
  const inspect = async (stream: string): Promise<readonly StreamProblem[]> => {
    try {
      const info = await manager.streams.info(stream);
      infos.push(info);
      const problem = findReplicationProblem(info, settings.replicas);
      return problem === undefined ? [] : [{ stream, problem }];
    } catch (error) {
      return isStreamMissing(error) ? [] : [{ stream, problem: `unavailable (${errorText(error)})` }];
    }
  };
  const underReplicated = (await Promise.all(names.map(inspect))).flat();
  const isNearlyFull = ({ config, state }: StreamInfo): boolean =>
    config.discard === 'new' && config.max_bytes > 0 && state.bytes > nearlyFullFraction * config.max_bytes;
  // A user may be allowed to inspect the streams but not the account, which must not hide the streams' problems.
  const accountHealth = await isAccountNearlyFull(manager, settings.replicas).then(
    (isFull) => isFull && { isAccountNearlyFull: true as const },
    (error: unknown) => ({ accountError: errorText(error) }),
  );
  return {
    streams: names.length,
    replicas: infos.length === 0 ? null : Math.min(...infos.map(({ config }) => config.num_replicas)),
    underReplicated,
    nearlyFull: infos.filter(isNearlyFull).map(({ config }) => config.name),
    ...accountHealth,
  };
};
