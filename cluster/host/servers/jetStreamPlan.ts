/**
 * Decides which nats-servers should be JetStream peers (members of its Raft group), and under which names.
 * `servers/jetStreamServers.ts` applies the plan. Only the original validators, which the cluster was created with, run
 * JetStream. When too few of them remain, one runs spare servers to hold the missing replicas. A removed name cannot be
 * reused reliably, so new names are derived from ranks: each validator that is added gets a higher rank than any
 * before.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { type ServerConfig, serverName } from '../../../bus/nats/serverConfig.ts';
import { highestAssignedRank } from '../../../protocol/membership/successor.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { type Peers, peerIdOf } from '../../../storage/jetstream/peers.ts';
import { initialValidatorNames } from '../../files/servers/serverFile.ts';
import { hasRaftLog, isAdmitted, isJetStreamPeer } from './jetStreamStore.ts';

/** The maximum number of replicas of a stream. */
export const replicasMax = 3;
/** The number of spare servers per validator. Together with its own server, they can hold all replicas. */
const sparesPerValidator = replicasMax - 1;

export type Members = Pick<Snapshot, 'members' | 'rankMax'>;

/** Each name of a server has its own store. The original name has no rejoin rank. */
const storeForRank = (storeDirectory: string, rejoinRank: number | undefined): string =>
  rejoinRank === undefined ? storeDirectory : `${storeDirectory}-${rejoinRank}`;

/** Lists the ranks with which an original validator may have been added again, in ascending order. */
const listRejoinRanks = (initialCount: number, rankMax: number): readonly number[] =>
  Array.from({ length: rankMax - initialCount }, (_, index) => initialCount + 1 + index);

/** Returns the store that belongs to the server's current name. `routes.life` is the rejoin rank in that name. */
export const currentStore = ({ routes, storeDirectory = '' }: ServerConfig): string =>
  storeForRank(storeDirectory, routes?.life);

const isPeerUnderCurrentName = (config: ServerConfig): boolean => isJetStreamPeer(currentStore(config));

/** Whether the cluster was created with two servers, so that the loss of one costs JetStream its quorum. */
export const isPair = (config: ServerConfig): boolean => initialServerCount(config) === 2;

/**
 * Whether a running server has been removed as a peer. That happens only to spare servers and to the servers of removed
 * validators.
 */
export const hasLeftJetStream = (config: ServerConfig): boolean => {
  const { routes, users } = config;
  return routes !== undefined && users.every(({ name }) => name !== routes.server) && !isPeerUnderCurrentName(config);
};

/**
 * Adapts a server's configuration to the membership. A server retains its latest name for as long as it is a peer,
 * because it may hold the only replica of a stream. A removed name cannot be reused reliably, so if the validator is
 * added again after that, its server gets a new name, which includes the validator's new rank. In a pair, it
 * then runs without JetStream until it is admitted (`jetStreamQuorum.ts`).
 */
export const withCurrentServerName = (config: ServerConfig, snapshot: Members): ServerConfig => {
  if (!hasJetStream(config)) return withoutStore(config);
  const { routes, storeDirectory } = config;
  if (routes === undefined || storeDirectory === undefined) return config;
  const rank = snapshot.members.find(({ name }) => name === routes.server)?.rank;
  const initialCount = initialServerCount(config);
  const latestRank = listRejoinRanks(initialCount, rank ?? highestAssignedRank(snapshot)).findLast((rejoinRank) =>
    existsSync(storeForRank(storeDirectory, rejoinRank)),
  );
  const hasRejoined = rank !== undefined && rank > initialCount;
  const latestStore = storeForRank(storeDirectory, latestRank);
  const isPeer = isPair(config) && latestRank !== undefined ? hasRaftLog(latestStore) : isJetStreamPeer(latestStore);
  const needsNewName = hasRejoined && !isPeer;
  const isJetStreamDisabled = needsNewName && isPair(config) && !isAdmitted(storeForRank(storeDirectory, rank));
  return { ...config, isJetStreamDisabled, routes: { ...routes, life: needsNewName ? rank : latestRank } };
};

/** Creates the store for a server's new name, so that `withCurrentServerName` selects that name from now on. */
export const createRejoinStore = (storeDirectory: string, rank: number): void => {
  mkdirSync(storeForRank(storeDirectory, rank), { recursive: true, mode: 0o700 });
};

/**
 * Enables JetStream on at most one new server. Other new servers run without it until a later start. Otherwise, two
 * empty servers could form a Raft majority, and the existing servers would adopt their empty state.
 */
export const limitNewJetStreamPeers = <T extends { readonly config: ServerConfig }>(
  plans: readonly T[],
): readonly T[] => {
  const isNew = ({ config }: T): boolean =>
    config.routes?.life !== undefined && !config.isJetStreamDisabled && !isPeerUnderCurrentName(config);
  const firstNewPlan = plans.find(isNew);
  return plans.map((plan) => {
    if (plan === firstNewPlan || !isNew(plan)) return plan;
    return { ...plan, config: withoutStore(plan.config) };
  });
};

const withoutStore = ({ storeDirectory: _, ...config }: ServerConfig): ServerConfig => config;

/** Only the servers of the original validators have JetStream. The others only route messages. */
export const hasJetStream = (config: ServerConfig): boolean =>
  config.routes === undefined || initialValidatorNames(initialServerCount(config)).includes(config.routes.server);

/** Returns the number of servers that the cluster was created with. */
export const initialServerCount = ({ routes }: ServerConfig): number => (routes?.others.length ?? 0) + 1;

export interface KnownServer {
  /** The Raft peer ID, which is derived from the name. */
  readonly id: string;
  /** The server's full name, with the cluster prefix. */
  readonly name: string;
  readonly validator: string;
  /** The server's name without the cluster prefix. */
  readonly server: string;
  /** The JetStream store directory, relative to the validator's directory. */
  readonly store: string;
  readonly isSpare: boolean;
}

export const spareStoreDir = (server: string): string => join('spare', server, 'jetstream');

/** Lists every server that this cluster may ever have had. */
export const listPossibleServers = (
  members: Members,
  cluster: string,
  initialCount: number,
): readonly KnownServer[] => {
  const rankMax = highestAssignedRank(members);
  const suffixNumbers = Array.from({ length: sparesPerValidator * (rankMax + 1) }, (_, index) => index);
  const rejoinRanks = listRejoinRanks(initialCount, rankMax);
  return initialValidatorNames(initialCount).flatMap((validator) => {
    const describeServer = (suffix: string, { isSpare = false } = {}): KnownServer => {
      const server = `${validator}${suffix}`;
      const name = serverName(cluster, server);
      const store = isSpare ? spareStoreDir(server) : `jetstream${suffix}`;
      return { id: peerIdOf(name), name, validator, server, store, isSpare };
    };
    return [
      describeServer(''),
      ...rejoinRanks.map((rejoinRank) => describeServer(`-${rejoinRank}`)),
      ...suffixNumbers.map((number) => describeServer(`-spare-${number}`, { isSpare: true })),
    ];
  });
};

/** Compares the current JetStream peers with the membership, and decides which servers to add and remove. */
export const planPeerChanges = (
  snapshot: Members,
  knownServers: readonly KnownServer[],
  { answering: respondingNames, disabled, ids = new Set() }: Peers,
  initialCount: number,
) => {
  const members = snapshot.members.filter(({ name }) => initialValidatorNames(initialCount).includes(name));
  const rankedMembers = members.toSorted((a, b) => (a.rank ?? 0) - (b.rank ?? 0));
  const firstValidator = rankedMembers[0]?.name;
  const validators = new Set(members.map(({ name }) => name));
  const currentServers = knownServers.filter(({ validator }) => validators.has(validator));
  const servers = currentServers.filter(({ isSpare }) => !isSpare);
  const spareCandidates = currentServers.filter(({ isSpare }) => isSpare);
  const replicas = Math.min(replicasMax, initialCount);
  const missingCount = Math.max(0, replicas - members.length);
  const spares = spareCandidates.filter(({ id }) => ids.has(id)).slice(0, missingCount);
  // Spare servers with this number or a higher one have never been used.
  const firstUnusedSpareNumber = sparesPerValidator * highestAssignedRank(snapshot);
  const isUnusedSpare = ({ id, server, validator }: KnownServer): boolean =>
    validator === firstValidator && !ids.has(id) && Number(/\d+$/.exec(server)) >= firstUnusedSpareNumber;
  const runningServers = servers.filter(({ name }) => respondingNames.has(name));
  const activeValidators = new Set(runningServers.map(({ validator }) => validator));
  // A validator that was removed and added again has several server names. Only the running server is retained. If none
  // is running, the current name is unknown, so all are retained.
  const retainedServers = [
    ...spares,
    ...runningServers,
    ...servers.filter(({ validator }) => !activeValidators.has(validator)),
  ];
  const retainedIds = new Set(retainedServers.map(({ id }) => id));
  // The leader sometimes readmits a removed name. That server then replays its own removal and turns JetStream off.
  const workingPeers = runningServers.filter(({ id, name }) => ids.has(id) && !disabled.has(name));
  const validatorsWithPeer = new Set(workingPeers.map(({ validator }) => validator));
  const rejectedServers = runningServers.flatMap(({ id, server, store, validator }) => {
    const rank = members.find(({ name }) => name === validator)?.rank ?? 0;
    const hasOldName = rank > initialCount && server !== `${validator}-${rank}`;
    return hasOldName && !validatorsWithPeer.has(validator) ? { id, store, validator, rank } : [];
  });
  const isUsable = (id: string): boolean => retainedIds.has(id) && rejectedServers.every((server) => server.id !== id);
  return {
    /** The servers of validators that were added again, but still run under a name that JetStream has removed. */
    rejectedServers,
    /** Whether a new server is running, but has not become a peer yet. */
    isServerJoining: runningServers.some(
      ({ id, name, validator }) => isUsable(id) && !disabled.has(name) && !validatorsWithPeer.has(validator),
    ),
    /** The original validator with the lowest rank, which runs the spare servers. */
    firstValidator,
    validators,
    /** The server name that each remaining original validator would get on an empty disk, in the order of rank. */
    replacementServers: rankedMembers.map(({ name, rank }) => ({ validator: name, server: `${name}-${rank}` })),
    spares: new Set(spares.map(({ server }) => server)),
    /** The spare server to start next. */
    nextSpare: spares.length < missingCount ? spareCandidates.find(isUnusedSpare) : undefined,
    leavingServers: new Map(knownServers.filter(({ id }) => !retainedIds.has(id)).map((server) => [server.id, server])),
    hasEnoughPeers: [...ids].filter(isUsable).length >= replicas,
    /** Whether the servers of all remaining original validators are responding. */
    areValidatorsResponding: activeValidators.size === validators.size,
    unresponsiveServers: knownServers.filter(({ name }) => !respondingNames.has(name)),
  };
};
