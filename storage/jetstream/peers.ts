/**
 * Manages JetStream's peers: the servers that vote in its Raft groups and store its replicas. JetStream needs a quorum
 * of them, and a decommissioned server still counts until a user of the system account removes it.
 */
import type { NatsConnection } from 'nats';
import { z } from 'zod';
import { storeAccount } from '../../bus/nats/servers.ts';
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
}

export interface Peers {
  /** The names of the servers that responded. */
  readonly answering: ReadonlySet<string>;
  /** The names of the servers that responded, but are not running JetStream. */
  readonly disabled: ReadonlySet<string>;
  /** The ids of all peers, or undefined while JetStream has no quorum. */
  readonly ids: ReadonlySet<string> | undefined;
  readonly leaderId?: string | undefined;
  readonly streams: ReadonlyMap<string, StreamReplicas>;
}

const raftGroupSchema = z.object({
  leader: z.string().default(''),
  replicas: z.array(z.object({ peer: z.string() })).default([]),
});
type RaftGroup = z.infer<typeof raftGroupSchema>;
const streamSchema = z.object({
  name: z.string(),
  state: z.object({ last_seq: z.number() }),
  cluster: raftGroupSchema.optional(),
});
const responseSchema = z.object({
  server: z.object({ name: z.string() }),
  data: z
    .object({
      disabled: z.boolean().default(false),
      meta_cluster: raftGroupSchema.optional(),
      account_details: z.array(z.object({ stream_detail: z.array(streamSchema).default([]) })).default([]),
    })
    .optional(),
});

export const apiReplySchema = z.object({ error: z.object({ description: z.string() }).optional() });

/** All servers count as having responded once no further response has arrived for this long. */
const stallMs = 500;
export const timeoutMs = 5_000;

/**
 * Returns the peer ids of a Raft group as one server sees it. A server omits itself from `replicas`, so it is added
 * here.
 */
const listGroupPeerIds = (server: string, { leader, replicas }: RaftGroup): readonly string[] => [
  peerIdOf(server),
  ...(leader === '' ? [] : [peerIdOf(leader)]),
  ...replicas.map(({ peer }) => peer),
];

/**
 * Asks all servers for their JetStream state, and returns the peers and the replicas of each stream.
 * @param systemConnection a connection to the system account
 */
export const findPeers = async (systemConnection: NatsConnection): Promise<Peers> => {
  const respondingServers = new Set<string>();
  const disabled = new Set<string>();
  const streams = new Map<string, { ids: Set<string>; lastSeqByPeer: Map<string, number>; isFromLeader: boolean }>();
  let ids: ReadonlySet<string> | undefined;
  let leaderId: string | undefined;
  const request = JSON.stringify({ account: storeAccount, streams: true });
  const options = { strategy: 'stall', stall: stallMs, maxWait: timeoutMs } as const;
  for await (const message of await systemConnection.requestMany('$SYS.REQ.SERVER.PING.JSZ', request, options)) {
    const { server, data } = responseSchema.parse(message.json());
    respondingServers.add(server.name);
    if (data?.disabled) disabled.add(server.name);
    if (data?.meta_cluster?.leader === server.name) {
      ids = new Set(listGroupPeerIds(server.name, data.meta_cluster));
      leaderId = peerIdOf(server.name);
    }
    for (const { cluster, name, state } of data?.account_details.flatMap((account) => account.stream_detail) ?? []) {
      const stream = streams.get(name) ?? { ids: new Set(), lastSeqByPeer: new Map(), isFromLeader: false };
      const group = listGroupPeerIds(server.name, cluster ?? { leader: '', replicas: [] });
      if (cluster?.leader === server.name) Object.assign(stream, { ids: new Set(group), isFromLeader: true });
      else if (!stream.isFromLeader) for (const id of group) stream.ids.add(id);
      stream.lastSeqByPeer.set(peerIdOf(server.name), state.last_seq);
      streams.set(name, stream);
    }
  }
  return { answering: respondingServers, disabled, ids, leaderId, streams };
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
