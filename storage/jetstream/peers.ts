/**
 * Manages JetStream's peers: the servers that vote in its Raft groups and store its replicas. JetStream needs a quorum
 * of them, and a decommissioned server still counts until a user of the system account removes it.
 */

import type { NatsConnection } from 'nats';
import { z } from 'zod';
import { storeAccount } from '../../bus/nats/servers.ts';
import { evacuationVersionMin, isAtLeast } from '../../bus/nats/versions.ts';
import { utf8 } from '../../protocol/bytes.ts';
import { sha256 } from '../../protocol/crypto.ts';

const idLength = 8;
const base62Digits = '0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz';

/**
 * Returns a server's peer id, which nats-server derives from its name (`getHash`). After a restart, the cluster knows
 * absent servers only by their ids.
 */
export const peerIdOf = (server: string): string =>
  Array.from(sha256(utf8(server)).subarray(0, idLength), (byte) => base62Digits[byte % base62Digits.length]).join('');

/** The servers that should hold a replica of one stream. */
export interface StreamReplicas {
  readonly ids: ReadonlySet<string>;
  /** The last sequence number on each server that responded. */
  readonly lastSeqByPeer: ReadonlyMap<string, number>;
  /** The replica count in the stream's configuration. */
  readonly configured: number;
  readonly hasLeader: boolean;
  /** Whether JetStream is changing the stream's servers. Servers before 2.15 do not report that. */
  readonly isMoving: boolean;
}

export interface Peers {
  /** The names of the servers that responded. */
  readonly answering: ReadonlySet<string>;
  /** The names of the servers that responded, but are not running JetStream. */
  readonly disabled: ReadonlySet<string>;
  /** The ids of all peers, or undefined while JetStream has no quorum. */
  readonly ids: ReadonlySet<string> | undefined;
  /** The leader's peers or, without a leader, those that any server lists. Older servers then list none. */
  readonly listedIds: ReadonlySet<string>;
  /** The names of the peers, as far as any server remembers them. */
  readonly namesById: ReadonlyMap<string, string>;
  /** The tags of each server that responded, by name. */
  readonly tags: ReadonlyMap<string, readonly string[]>;
  /** Whether every server that responded supports `evacuatePeer` and `rescueQuorum`. */
  readonly canEvacuate: boolean;
  /** Whether the leader's quorum is lowered. */
  readonly isRescued: boolean;
  readonly leaderId?: string | undefined;
  readonly streams: ReadonlyMap<string, StreamReplicas>;
}

const raftGroupSchema = z.object({
  leader: z.string().default(''),
  replicas: z.array(z.object({ peer: z.string(), name: z.string() })).default([]),
  rescue: z.boolean().default(false),
  desired: z.unknown().optional(),
});
type RaftGroup = z.infer<typeof raftGroupSchema>;
const streamSchema = z.object({
  name: z.string(),
  config: z.object({ num_replicas: z.number() }),
  state: z.object({ last_seq: z.number() }),
  cluster: raftGroupSchema.optional(),
});
const responseSchema = z.object({
  server: z.object({ name: z.string(), ver: z.string(), tags: z.array(z.string()).default([]) }),
  data: z
    .object({
      disabled: z.boolean().default(false),
      meta_cluster: raftGroupSchema.optional(),
      account_details: z.array(z.object({ stream_detail: z.array(streamSchema).default([]) })).default([]),
    })
    .optional(),
});

type Response = z.infer<typeof responseSchema>;

export const apiReplySchema = z.object({ error: z.object({ description: z.string() }).optional() });

/** All servers count as having responded once no further response has arrived for this long. */
const stallMs = 500;
export const timeoutMs = 5_000;

/**
 * Returns the peer ids of a Raft group as one server sees it. A server omits itself from `replicas`, so it is added
 * here.
 */
const listGroupPeerIds = (
  server: string,
  { leader, replicas }: Pick<RaftGroup, 'leader' | 'replicas'>,
): readonly string[] => [
  peerIdOf(server),
  ...(leader === '' ? [] : [peerIdOf(leader)]),
  ...replicas.map(({ peer }) => peer),
];

const collectStreams = (responses: readonly Response[]): Peers['streams'] => {
  const reportsByStream = new Map<string, (z.infer<typeof streamSchema> & { readonly server: string })[]>();
  for (const { data, server } of responses)
    for (const stream of data?.account_details.flatMap((account) => account.stream_detail) ?? [])
      reportsByStream.set(stream.name, [
        ...(reportsByStream.get(stream.name) ?? []),
        { ...stream, server: server.name },
      ]);
  const streams = new Map<string, StreamReplicas>();
  for (const [name, reports] of reportsByStream) {
    const leaderReports = reports.filter(({ cluster, server }) => cluster?.leader === server);
    const bestReports = leaderReports.length > 0 ? leaderReports : reports;
    const ids = bestReports.flatMap(({ cluster = { leader: '', replicas: [] }, server }) =>
      listGroupPeerIds(server, cluster),
    );
    streams.set(name, {
      ids: new Set(ids),
      lastSeqByPeer: new Map(reports.map(({ server, state }) => [peerIdOf(server), state.last_seq])),
      configured: Math.max(...bestReports.map(({ config }) => config.num_replicas)),
      hasLeader: leaderReports.length > 0,
      isMoving: bestReports.some(({ cluster }) => cluster?.desired !== undefined),
    });
  }
  return streams;
};

/**
 * Asks all servers for their JetStream state, and returns the peers and the replicas of each stream.
 * @param systemConnection a connection to the system account
 * @throws if no server responds
 */
export const findPeers = async (systemConnection: NatsConnection): Promise<Peers> => {
  const request = JSON.stringify({ account: storeAccount, streams: true, config: true });
  const options = { strategy: 'stall', stall: stallMs, maxWait: timeoutMs } as const;
  const responses: Response[] = [];
  for await (const message of await systemConnection.requestMany('$SYS.REQ.SERVER.PING.JSZ', request, options))
    responses.push(responseSchema.parse(message.json()));
  if (responses.length === 0) throw new Error('no nats-server has reported its JetStream state');
  const views = responses.flatMap(({ data, server }) =>
    data?.meta_cluster === undefined ? [] : { ...data.meta_cluster, server: server.name },
  );
  const leaderViews = views.filter(({ leader, server }) => leader === server);
  // Of two leaders, one has been deposed, and its list of peers may be outdated.
  const leaderView = leaderViews.length === 1 ? leaderViews[0] : undefined;
  const bestViews = leaderView ? [leaderView] : views.filter(({ replicas }) => replicas.length > 0);
  const listedIds = new Set(bestViews.flatMap((view) => listGroupPeerIds(view.server, view)));
  const answering = new Set(responses.map(({ server }) => server.name));
  const names = [...answering, ...views.flatMap(({ replicas }) => replicas.map(({ name }) => name))];
  return {
    answering,
    disabled: new Set(responses.flatMap(({ data, server }) => (data?.disabled ? server.name : []))),
    ids: leaderView && listedIds,
    listedIds,
    namesById: new Map(names.map((name) => [peerIdOf(name), name])),
    tags: new Map(responses.map(({ server }) => [server.name, server.tags])),
    canEvacuate: responses.every(({ server }) => isAtLeast(server.ver, evacuationVersionMin)),
    isRescued: leaderView?.rescue === true,
    leaderId: leaderView && peerIdOf(leaderView.server),
    streams: collectStreams(responses),
  };
};

/** Makes JetStream move all replicas off a peer. It drops each one only after enough others have caught up. */
export const evacuatePeer = async (systemConnection: NatsConnection, id: string): Promise<void> => {
  const request = JSON.stringify({ peer: '', peer_id: id });
  const reply = await systemConnection.request('$JS.API.SERVER.EVACUATE', request, { timeout: timeoutMs });
  const { error } = apiReplySchema.parse(reply.json());
  if (error !== undefined) throw new Error(`JetStream did not move the replicas: ${error.description}`);
};

/**
 * Lowers the quorum of the metadata group until the lost peers have been removed, or for five minutes. Returns false
 * if the first server to reply refuses, as it does until it has noticed that the leader is gone.
 */
export const rescueQuorum = async (systemConnection: NatsConnection, quorum: number): Promise<boolean> => {
  const request = JSON.stringify({ quorum_needed: quorum });
  const reply = await systemConnection.request('$JS.API.META.RESCUE', request, { timeout: timeoutMs });
  return apiReplySchema.parse(reply.json()).error === undefined;
};

/**
 * Requests the removal of a peer. The reply may be lost, so call `findPeers` to learn whether to try again.
 *
 * The leader is only asked to step down. A leader that removes itself may never learn that it has left, and then
 * answers all JetStream API requests with errors.
 */
export const removePeer = async (systemConnection: NatsConnection, id: string, peers: Peers): Promise<void> => {
  if (id === peers.leaderId) {
    const reply = await systemConnection.request('$JS.API.META.LEADER.STEPDOWN', '', { timeout: timeoutMs });
    const { error } = apiReplySchema.parse(reply.json());
    if (error !== undefined) throw new Error(`the JetStream leader did not step down: ${error.description}`);
    return;
  }
  const request = JSON.stringify({ peer: '', peer_id: id });
  await systemConnection.request('$JS.API.SERVER.REMOVE', request, { timeout: timeoutMs }).catch(() => undefined);
};
