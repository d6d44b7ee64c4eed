/**
 * Moves stream replicas off departing servers, one at a time. A new replica starts empty, and two empty replicas could
 * outvote the complete one, so each must catch up before the next step. A replica that the server reports as current
 * may still be empty. nats-server 2.15 and later do this themselves (`evacuatePeer`).
 */
import { jetstreamManager } from '@nats-io/jetstream';
import type { NatsConnection } from 'nats';
import { apiReplySchema, type Peers, peerIdOf, type StreamReplicas, timeoutMs } from './peers.ts';

/** A replica that makes no progress moves to another server after this many attempts. */
const attemptsPerReplica = 5;

/** What one attempt knows about the servers. */
interface AttemptContext {
  readonly peerIds: Peers['ids'];
  /** The names of the servers that responded, by peer id. */
  readonly onlineNames: ReadonlyMap<string, string>;
  /** The peer id of the departing server that this attempt drains. */
  readonly drainedId: string;
  /** Whether a replica that has made no progress is replaced in this attempt. */
  readonly replacesStalled: boolean;
}

/** The next step for one stream. `mayElect` says whether it is safe to force an election after the replacement. */
type Step =
  | { readonly type: 'wait' }
  | { readonly type: 'addReplicas' }
  | { readonly type: 'leaveDrainedServer' }
  | { readonly type: 'replaceStalled'; readonly peerId: string; readonly mayElect: boolean };

/**
 * Takes one step for each stream that depends on a departing server.
 * @param storeConnection a connection to the JetStream account
 * @param departingServers the departing servers, by peer id
 * @param previousPeers an earlier result of `findPeers`
 * @param attempt the number of unsuccessful attempts so far
 * @returns the ids of the departing servers that are still needed
 */
export const moveReplicas = async (
  storeConnection: NatsConnection,
  departingServers: ReadonlyMap<string, { readonly name: string }>,
  { answering, ids: peerIds, streams }: Peers,
  previousPeers: Peers,
  attempt: number,
): Promise<ReadonlySet<string>> => {
  const onlineNames = new Map([...answering].map((name) => [peerIdOf(name), name]));
  const replicaIds = new Set([...streams.values()].flatMap(({ ids }) => [...ids]));
  const departingIds = [...departingServers.keys()].filter((id) => peerIds?.has(id) || replicaIds.has(id));
  const neededIds = new Set(departingIds.filter((id) => replicaIds.has(id)));

  // All streams leave the same server, because JetStream may place a replacement on another departing server. Replicas
  // could otherwise swap places forever. The servers take turns, in case one of them cannot be drained yet.
  const drainedId = departingIds[Math.floor(attempt / attemptsPerReplica) % departingIds.length];
  if (drainedId === undefined) return neededIds;
  const replacesStalled = attempt % attemptsPerReplica === attemptsPerReplica - 1;
  const context = { peerIds, onlineNames, drainedId, replacesStalled };

  const onlineDepartingIds = departingIds.filter((id) => onlineNames.has(id));
  for (const [name, stream] of streams) {
    // An empty replica may have to be replaced, and a departing server may be the only place for its replacement.
    const needsSpareServer = onlineDepartingIds.length > 0 && hasEmptyReplica(stream, peerIds);
    if (needsSpareServer) for (const id of onlineDepartingIds) neededIds.add(id);
    if (!stream.ids.has(drainedId) && !needsSpareServer) continue;

    const step = chooseStep(context, stream, previousPeers.streams.get(name));
    if (step.type === 'addReplicas') await setReplicaCount(storeConnection, name, stream.ids.size + 1);
    if (step.type === 'leaveDrainedServer')
      await removeReplica(storeConnection, name, departingServers.get(drainedId)?.name);
    if (step.type === 'replaceStalled') {
      const isRemoved = await removeReplica(storeConnection, name, onlineNames.get(step.peerId));
      if (isRemoved && step.mayElect) await stepDown(storeConnection, name);
    }
  }
  return neededIds;
};

const chooseStep = (
  { drainedId, onlineNames, peerIds, replacesStalled }: AttemptContext,
  { ids, lastSeqByPeer }: StreamReplicas,
  previous: StreamReplicas | undefined,
): Step => {
  if (ids.size === 1) return { type: 'addReplicas' };

  // A replica has caught up once it has everything that any replica had at the previous attempt.
  const expectedSeq = previous === undefined ? Number.POSITIVE_INFINITY : Math.max(...previous.lastSeqByPeer.values());
  const isCaughtUp = (id: string): boolean => (lastSeqByPeer.get(id) ?? -1) >= expectedSeq;
  const replicaIds = [...ids];
  const remainingIds = replicaIds.filter((id) => id !== drainedId && onlineNames.has(id));

  // An unreachable replica may be empty, so a working one is not given up until it responds or has been replaced.
  const hasUnreachableReplica = replicaIds.some((id) => peerIds?.has(id) && !onlineNames.has(id));
  const mustStay = hasUnreachableReplica && onlineNames.has(drainedId);
  const areOthersComplete = remainingIds.length > 0 && remainingIds.every(isCaughtUp);
  // A replica stops voting before its removal is committed, so the others must be a majority without it.
  const needsThirdReplica = ids.size === 2 && onlineNames.has(drainedId);
  if (ids.has(drainedId) && !mustStay && areOthersComplete)
    return { type: needsThirdReplica ? 'addReplicas' : 'leaveDrainedServer' };

  const isStalled = (id: string): boolean =>
    !isCaughtUp(id) && lastSeqByPeer.get(id) === previous?.lastSeqByPeer.get(id);
  const stalledId = remainingIds.find(isStalled);
  if (!replacesStalled || stalledId === undefined || !replicaIds.some(isCaughtUp)) return { type: 'wait' };

  // In nats-server 2.9, a leader sometimes answers no catch-up requests until the next election. An incomplete replica
  // could win that election, unless it is so new that its Raft log is still empty.
  const mayElect = replicaIds.every((id) => id === stalledId || isCaughtUp(id));
  return { type: 'replaceStalled', peerId: stalledId, mayElect };
};

/**
 * Whether a replica has not started to catch up. This relies on what the peers themselves report, because the stream's
 * leader lists a new replica only after a delay.
 */
const hasEmptyReplica = ({ lastSeqByPeer }: StreamReplicas, peerIds: Peers['ids']): boolean => {
  const lastSeqs = [...(peerIds ?? [])].flatMap((id) => lastSeqByPeer.get(id) ?? []);
  return lastSeqs.includes(0) && lastSeqs.some((seq) => seq > 0);
};

export const setReplicaCount = async (connection: NatsConnection, stream: string, replicas: number): Promise<void> => {
  // Skip the API check, because a server that has missed its own removal may answer it first, with an error.
  const { streams } = await jetstreamManager(connection, { timeout: timeoutMs, checkAPI: false });
  await streams.update(stream, { num_replicas: replicas });
};

/** Returns false if JetStream refused. A later attempt then repeats the request. */
const removeReplica = async (connection: NatsConnection, stream: string, server?: string): Promise<boolean> => {
  const subject = `$JS.API.STREAM.PEER.REMOVE.${stream}`;
  const reply = await connection.request(subject, JSON.stringify({ peer: server }), { timeout: timeoutMs });
  return apiReplySchema.parse(reply.json()).error === undefined;
};

const stepDown = async (connection: NatsConnection, stream: string): Promise<void> => {
  await connection.request(`$JS.API.STREAM.LEADER.STEPDOWN.${stream}`, '', { timeout: timeoutMs });
};
