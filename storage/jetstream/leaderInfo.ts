/**
 * Reads a stream's information from its leader. Unlike other requests, `STREAM.INFO` is also answered by followers: while
 * the stream has no leader, and for ten seconds after the stream's preferred server has restarted
 * (`jsStreamInfoRequest` in nats-server). A follower reports its own state, which may be far behind.
 */
import type { JetStreamManager, StreamInfo } from '@nats-io/jetstream';
import type { NatsConnection } from 'nats';
import { BrokerError } from '../broker.ts';

const nanosPerMs = 1e6;

/** Whether the stream is on a server without a cluster. A leaf node without one gives its own name as the cluster's. */
export const isStandalone = ({ cluster }: Pick<StreamInfo, 'cluster'>): boolean =>
  cluster?.replicas === undefined && (!cluster?.name || cluster.name === cluster.leader);

/** The responder lists the other replicas, so only the leader's reply omits the leader from them. */
const isFromLeader = (info: StreamInfo): boolean => {
  const { config, cluster } = info;
  if (cluster?.replicas === undefined) return config.num_replicas <= 1 || isStandalone(info);
  return Boolean(cluster.leader) && cluster.replicas.every(({ name }) => name !== cluster.leader);
};

/** Returns how long ago the leader last had contact with a majority of the replicas. */
export const quorumAgeMs = ({ cluster }: StreamInfo): number => {
  const followers = cluster?.replicas ?? [];
  // The time is 0 for a follower that has never responded.
  const ages = followers.map(({ active }) => (active > 0 ? active / nanosPerMs : Number.POSITIVE_INFINITY));
  return ages.sort((a, b) => a - b)[Math.ceil(followers.length / 2) - 1] ?? 0;
};

/** A follower answers the leader's heartbeat every second. */
const absentMs = 1_500;

export const hasAbsentReplica = ({ cluster }: StreamInfo): boolean =>
  cluster?.replicas?.some(({ active }) => active <= 0 || active / nanosPerMs > absentMs) === true;

/** @throws BrokerError `unavailable` if only followers reply, or the errors of the JetStream client */
export const fetchLeaderInfo = async (
  connection: NatsConnection,
  manager: JetStreamManager,
  name: string,
  options: { readonly subjects_filter?: string; readonly deleted_details?: boolean } = {},
): Promise<StreamInfo> => {
  const first = await manager.streams.info(name, options);
  if (isFromLeader(first)) return first;
  // A nearby follower would always reply first, so all replies are collected.
  const { apiPrefix, timeout: maxWait = 0 } = manager.getOptions();
  const request = JSON.stringify(options);
  for await (const reply of await connection.requestMany(`${apiPrefix}.STREAM.INFO.${name}`, request, { maxWait })) {
    const info = reply.json<StreamInfo & { readonly error?: object; readonly total?: number }>();
    if (info.error !== undefined || !isFromLeader(info)) continue;
    // A long list of subjects comes in several pages.
    if (Object.keys(info.state.subjects ?? {}).length >= (info.total ?? 0)) return info;
  }
  throw new BrokerError('unavailable', `the stream ${name} has no reachable leader`);
};
