/**
 * Reads a stream's information from its leader. Unlike other requests, `STREAM.INFO` is also answered by followers:
 * while the stream has no leader, and for ten seconds after the stream's preferred server has restarted
 * (`jsStreamInfoRequest` in nats-server). A follower reports its own state, which may be far behind.
 */
import type { JetStreamManager, StreamInfo } from '@nats-io/jetstream';
import type { NatsConnection } from 'nats';
import { BrokerError } from '../broker.ts';

const nanosPerMs = 1e6;

/**
 * Whether the stream is on a server without a cluster. A standalone leaf node reports its own name as the cluster name.
 */
export const isStandalone = ({ cluster }: Pick<StreamInfo, 'cluster'>): boolean =>
  cluster?.replicas === undefined && (!cluster?.name || cluster.name === cluster.leader);

/**
 * Whether the leader sent this reply. A server lists all replicas except itself, so the leader must be absent from the
 * list.
 */
const isFromLeader = (info: StreamInfo): boolean => {
  const { config, cluster } = info;
  if (cluster?.replicas === undefined) return config.num_replicas <= 1 || isStandalone(info);
  return Boolean(cluster.leader) && cluster.replicas.every(({ name }) => name !== cluster.leader);
};

/** `active` is the time since the follower's last response, or 0 if it has never responded. */
const listFollowerSilencesMs = ({ cluster }: StreamInfo): number[] =>
  (cluster?.replicas ?? []).map(({ active }) => (active > 0 ? active / nanosPerMs : Number.POSITIVE_INFINITY));

/** Returns how long ago the leader last had contact with a majority of the replicas. */
export const quorumAgeMs = (info: StreamInfo): number => {
  const silencesMs = listFollowerSilencesMs(info);
  return silencesMs.sort((a, b) => a - b)[Math.ceil(silencesMs.length / 2) - 1] ?? 0;
};

export const longestFollowerSilenceMs = (info: StreamInfo): number => Math.max(0, ...listFollowerSilencesMs(info));

/** A follower counts as absent after this much silence. A healthy follower answers a heartbeat every second. */
const absentAfterMs = 1_500;

export const hasAbsentReplica = (info: StreamInfo): boolean => longestFollowerSilenceMs(info) > absentAfterMs;

/** Counts the leader and the followers that are online and have caught up. */
export const countCurrentReplicas = ({ cluster }: StreamInfo): number =>
  1 + (cluster?.replicas?.filter(({ current, offline }) => current && !offline).length ?? 0);

/** @throws BrokerError `unavailable` if only followers reply, or the errors of the JetStream client */
export const fetchLeaderInfo = async (
  connection: NatsConnection,
  manager: JetStreamManager,
  name: string,
  options: { readonly subjects_filter?: string; readonly deleted_details?: boolean } = {},
): Promise<StreamInfo> => {
  const firstReply = await manager.streams.info(name, options);
  if (isFromLeader(firstReply)) return firstReply;
  // A nearby follower would always reply first, so all replies are collected.
  const { apiPrefix, timeout: maxWait = 0 } = manager.getOptions();
  const request = JSON.stringify(options);
  for await (const reply of await connection.requestMany(`${apiPrefix}.STREAM.INFO.${name}`, request, { maxWait })) {
    const info = reply.json<StreamInfo & { readonly error?: object; readonly total?: number }>();
    if (info.error !== undefined || !isFromLeader(info)) continue;
    // Accept the reply only if it lists all subjects, because the server splits long lists into pages.
    if (Object.keys(info.state.subjects ?? {}).length >= (info.total ?? 0)) return info;
  }
  throw new BrokerError('unavailable', `the stream ${name} has no reachable leader`);
};
