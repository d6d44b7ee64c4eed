/**
 * Decides which nats-servers should be JetStream peers (members of its Raft group), and under which names.
 * `servers/jetStreamServers.ts` applies the plan. Only the original validators, which the cluster was created with, run
 * JetStream. When too few of them remain, one runs spare servers to hold the missing replicas. JetStream never readmits
 * a removed name, so new names are derived from validator ranks, which only increase.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type ServerConfig, serverName } from '../../../bus/nats/serverConfig.ts';
import { highestAssignedRank } from '../../../protocol/membership/successor.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { type Peers, peerIdOf } from '../../../storage/jetstream/peers.ts';
import { initialValidatorNames } from '../../files/servers/serverFile.ts';

/** The maximum number of replicas of a stream. */
export const replicasMax = 3;
/** The number of spare servers per validator. Together with its own server, they can hold all replicas. */
const sparesPerValidator = replicasMax - 1;

export type Members = Pick<Snapshot, 'members' | 'rankMax'>;

/**
 * Whether the server that uses this store directory is a JetStream peer. nats-server deletes the `_meta_` directory
 * when it is removed as a peer.
 */
export const isJetStreamPeer = (store: string): boolean =>
  existsSync(join(store, 'jetstream', '$SYS', '_js_', '_meta_'));

/** Like `isJetStreamPeer`, for the store that belongs to the server's current name. */
const isPeerUnderCurrentName = ({ routes, storeDirectory = '' }: ServerConfig): boolean =>
  isJetStreamPeer(routes?.life === undefined ? storeDirectory : `${storeDirectory}-${routes.life}`);

/**
 * Whether a running server has been removed as a peer. That happens only to spare servers and to the servers of removed
 * validators.
 */
export const hasLeftJetStream = (config: ServerConfig): boolean => {
  const { routes, users } = config;
  return routes !== undefined && users.every(({ name }) => name !== routes.server) && !isPeerUnderCurrentName(config);
};

/**
 * Adapts a server's configuration to the membership. JetStream never readmits a removed peer, so the server of a
 * validator that was removed and added again gets a new name, which includes the validator's new rank.
 */
export const withCurrentServerName = (config: ServerConfig, members: Members['members']): ServerConfig => {
  if (!hasJetStream(config)) return withoutStore(config);
  const { routes, storeDirectory = '' } = config;
  const rank = members.find(({ name }) => name === routes?.server)?.rank;
  if (routes === undefined || rank === undefined) return config;
  const rejoinRank = rank > initialServerCount(config) && !isJetStreamPeer(storeDirectory) ? rank : undefined;
  return { ...config, routes: { ...routes, life: rejoinRank } };
};

/**
 * Enables JetStream on at most one new server. Other new servers run without it until a later start. Otherwise, two
 * empty servers could form a Raft majority, and the existing servers would adopt their empty state.
 */
export const limitNewJetStreamPeers = <T extends { readonly config: ServerConfig }>(
  plans: readonly T[],
): readonly T[] => {
  const isNew = ({ config }: T): boolean => config.routes?.life !== undefined && !isPeerUnderCurrentName(config);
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
  readonly id: string;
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
  const rejoinRanks = suffixNumbers.filter((rank) => rank > initialCount && rank <= rankMax);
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
  { answering: respondingNames, ids = new Set() }: Peers,
  initialCount: number,
) => {
  const members = snapshot.members.filter(({ name }) => initialValidatorNames(initialCount).includes(name));
  const firstValidator = [...members].sort((a, b) => (a.rank ?? 0) - (b.rank ?? 0))[0]?.name;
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
  return {
    /** The original validator with the lowest rank, which runs the spare servers. */
    firstValidator,
    validators,
    spares: new Set(spares.map(({ server }) => server)),
    /** The spare server to start next. */
    nextSpare: spares.length < missingCount ? spareCandidates.find(isUnusedSpare) : undefined,
    leavingServers: new Map(knownServers.filter(({ id }) => !retainedIds.has(id)).map((server) => [server.id, server])),
    hasEnoughPeers: [...ids].filter((id) => retainedIds.has(id)).length >= replicas,
    /** Whether the servers of all remaining original validators are responding. */
    areValidatorsResponding: activeValidators.size === validators.size,
    unresponsiveServers: knownServers.filter(({ name }) => !respondingNames.has(name)),
  };
};
