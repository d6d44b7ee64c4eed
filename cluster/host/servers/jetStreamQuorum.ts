/**
 * Restores the JetStream quorum of a cluster that was created with two validators, after one was replaced. Both
 * servers are needed for a quorum, and the lost one cannot be removed without a quorum. Recent versions of nats-server
 * ignore the vote of the replacement, which has a new name.
 *
 * The survivor therefore runs a stand-in: an empty server with the lost one's name, which votes for it. That loses no
 * metadata, because every entry that two servers have committed is on both. The replacement then joins, and the
 * stand-in stops.
 *
 * Two empty servers could elect each other, and the survivor would then delete its streams as orphans. So there is only
 * one stand-in, and the replacement runs without JetStream until it is admitted, which requires a leader. If both
 * validators were replaced, there is no data to protect, and the first one founds a new group.
 */
import { join } from 'node:path';
import { serverName } from '../../../bus/nats/serverConfig.ts';
import { type Peers, peerIdOf } from '../../../storage/jetstream/peers.ts';
import type { ExtraServers, OwnedServer } from './extraServers.ts';
import { currentStore, isPair, type KnownServer, type planPeerChanges } from './jetStreamPlan.ts';
import { admit, hasRaftLog, listsPeer, withdrawAdmission } from './jetStreamStore.ts';

/**
 * Disregards a leader that has lost its quorum but not noticed yet. A server that joined it would keep it in office,
 * although it can commit nothing.
 */
export const withoutStaleLeader = (peers: Peers): Peers => {
  const { answering, disabled, ids } = peers;
  const voters = [...answering].filter((name) => !disabled.has(name) && ids?.has(peerIdOf(name)));
  return ids === undefined || 2 * voters.length > ids.size ? peers : { ...peers, ids: undefined, leaderId: undefined };
};

export interface QuorumSituation {
  readonly peers: Pick<Peers, 'answering' | 'disabled' | 'ids'>;
  /** The validator's own server. */
  readonly own: KnownServer;
  /** Whether it runs without JetStream because it has not been admitted. */
  readonly isWaiting: boolean;
  /** Whether it has ever received Raft data from a leader. */
  readonly hasLog: boolean;
  /** Whether its validator has the lowest rank. */
  readonly isFirst: boolean;
  /** For each other original validator, the server name that it would get on an empty disk. */
  readonly replacementNames: readonly string[];
  /** The name of the stand-in that this validator runs, if any. */
  readonly standIn: string | undefined;
  /** Whether there has been no leader for longer than an election takes. */
  readonly isLeaderless: boolean;
}

/** `admit` lets a waiting replacement run JetStream, and `withdraw` makes it wait again. */
export type QuorumStep = 'admit' | 'withdraw' | 'startStandIn' | 'stopStandIn';

/** Returns the next step, or undefined to wait. `peers.ids` is defined only while JetStream has a leader. */
export const nextQuorumStep = (situation: QuorumSituation): QuorumStep | undefined => {
  const { peers, own, isWaiting, hasLog, isFirst, replacementNames, standIn, isLeaderless } = situation;
  if (peers.ids !== undefined) return isWaiting ? 'admit' : undefined;
  const hasOtherVoter = [...peers.answering].some(
    (name) => name !== own.name && name !== standIn && !peers.disabled.has(name),
  );
  // Under `up`, one process runs both servers, and the stand-in belongs to the one that is not waiting.
  if (standIn !== undefined) return hasOtherVoter && !isWaiting ? 'stopStandIn' : undefined;
  if (!isLeaderless) return undefined;
  const areOthersWaiting = !hasOtherVoter && replacementNames.every((name) => peers.disabled.has(name));
  // A validator that was only removed may return with its streams, so it gets no stand-in.
  if (hasLog) return areOthersWaiting && replacementNames.length > 0 ? 'startStandIn' : undefined;
  if (areOthersWaiting && isFirst) return isWaiting ? 'admit' : 'startStandIn';
  // The leader has gone before this server could join, and the survivor cannot start a stand-in next to it.
  return !isWaiting && own.server !== own.validator ? 'withdraw' : undefined;
};

/**
 * Chooses the name of the stand-in. nats-server 2.9 still lists removed peers, so the other validator's latest name is
 * preferred. A server without a log has no peers yet, and accepts any name.
 */
const chooseLostServer = (
  store: string,
  own: KnownServer,
  knownServers: readonly KnownServer[],
  { answering }: Pick<Peers, 'answering'>,
): KnownServer | undefined => {
  const otherServers = knownServers.filter(({ id }) => id !== own.id);
  const listedServers = hasRaftLog(store) ? otherServers.filter(({ id }) => listsPeer(store, id)) : [];
  const candidates = listedServers.length > 0 ? listedServers.toReversed() : otherServers;
  const absentServers = candidates.filter(({ name }) => !answering.has(name));
  return absentServers.find(({ validator, isSpare }) => validator !== own.validator && !isSpare) ?? absentServers[0];
};

interface QuorumContext extends Pick<QuorumSituation, 'peers' | 'isLeaderless'> {
  readonly plan: ReturnType<typeof planPeerChanges>;
  readonly knownServers: readonly KnownServer[];
  readonly extraServers: ExtraServers;
}

/**
 * Takes the next step for a validator's server.
 * @param restart called if the server must restart with or without JetStream
 */
export const restoreQuorum = async (
  server: OwnedServer,
  { plan, knownServers, peers, isLeaderless, extraServers }: QuorumContext,
  restart: (validator: string) => void,
): Promise<void> => {
  const { config, directory } = server;
  const store = currentStore(config);
  const own = knownServers.find(
    (known) => known.validator === config.routes?.server && join(directory, known.store) === store,
  );
  if (!isPair(config) || own === undefined || !peers.answering.has(own.name)) return;
  const step = nextQuorumStep({
    peers,
    own,
    isWaiting: config.isJetStreamDisabled === true,
    hasLog: hasRaftLog(store),
    isFirst: own.validator === plan.firstValidator,
    replacementNames: plan.replacementServers
      .filter(({ validator }) => validator !== own.validator)
      .map((replacement) => serverName(config.cluster, replacement.server)),
    standIn: extraServers.standIn && serverName(config.cluster, extraServers.standIn),
    isLeaderless,
  });
  if (step === 'stopStandIn') await extraServers.removeStandIn();
  else if (step === 'startStandIn') {
    const lostServer = chooseLostServer(store, own, knownServers, peers);
    if (lostServer !== undefined) await extraServers.startStandIn(server, lostServer.server);
  } else if (step !== undefined) {
    (step === 'admit' ? admit : withdrawAdmission)(store);
    restart(own.validator);
  }
};
