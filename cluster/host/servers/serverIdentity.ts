/**
 * Chooses the name, store and tags of a validator's nats-server.
 *
 * JetStream identifies a peer by its name, and a server that reuses a removed name replays its own removal. A server
 * that joins with an empty store therefore gets its validator's rank as a suffix, because ranks are never reused. Only
 * the servers that bootstrap a new cluster have no suffix.
 */
import { existsSync, mkdirSync } from 'node:fs';
import { noPlacementTag, type ServerConfig } from '../../../bus/nats/serverConfig.ts';
import { highestAssignedRank } from '../../../protocol/membership/successor.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { initialValidatorNames } from '../../files/servers/serverFile.ts';
import { hasRaftLog, isAdmitted, isJetStreamPeer } from './jetStreamStore.ts';

export type Members = Pick<Snapshot, 'members' | 'rankMax'>;

/** Appends a rank to the name of a server or its store. */
export const withRank = (name: string, rank: number | undefined): string =>
  rank === undefined ? name : `${name}-${rank}`;

/** Lists the suffixes that a server may have had up to this rank, oldest first. */
export const suffixesUpTo = (rank: number): readonly (number | undefined)[] => [
  undefined,
  ...Array.from({ length: rank }, (_, index) => index + 1),
];

/** Returns the store that belongs to the server's current name. `routes.life` is the rank in that name. */
export const currentStore = ({ routes, storeDirectory = '' }: ServerConfig): string =>
  withRank(storeDirectory, routes?.life);

/** Whether a running server that belongs to no member has been removed as a peer. */
export const hasLeftJetStream = (config: ServerConfig): boolean => {
  const { routes, users } = config;
  if (routes === undefined || users.some(({ name }) => name === routes.server)) return false;
  return !isJetStreamPeer(currentStore(config));
};

const rankTagPrefix = 'rank:';

/** Returns the rank that a server announces, if any. */
export const rankFromTags = (tags: readonly string[]): number | undefined => {
  const tag = tags.find((candidate) => candidate.startsWith(rankTagPrefix));
  return tag === undefined ? undefined : Number(tag.slice(rankTagPrefix.length));
};

export const findLatestSuffix = (storeDirectory: string, membership: Members): number | undefined =>
  suffixesUpTo(highestAssignedRank(membership)).findLast((suffix) => existsSync(withRank(storeDirectory, suffix)));

/**
 * Adapts a server's configuration to the membership. A server retains its name for as long as it is a peer, because it
 * may hold the only replica of a stream. Under a new name, it runs without JetStream until it is admitted
 * (`jetStreamQuorum.ts`).
 */
export const withServerIdentity = (config: ServerConfig, membership: Members): ServerConfig => {
  const { routes, storeDirectory } = config;
  if (routes === undefined || storeDirectory === undefined) return config;
  const rank = membership.members.find(({ name }) => name === routes.server)?.rank;
  const named = (life: number | undefined, runsJetStream: boolean): ServerConfig => ({
    ...config,
    tags: [rank === undefined ? noPlacementTag : `${rankTagPrefix}${rank}`],
    isJetStreamDisabled: !runsJetStream,
    routes: { ...routes, life },
  });
  const suffix = findLatestSuffix(storeDirectory, membership);
  const store = withRank(storeDirectory, suffix);
  if (rank === undefined) return named(suffix, hasRaftLog(store));
  const bootstraps = initialValidatorNames((routes.configured ?? []).length + 1)[rank - 1] === routes.server;
  const isPeer = isJetStreamPeer(store) && (suffix === undefined || isAdmitted(store));
  return bootstraps || isPeer ? named(suffix, true) : named(rank, isAdmitted(withRank(storeDirectory, rank)));
};

/** Creates the store for a server's new name, so that `withServerIdentity` selects that name from now on. */
export const createStoreForRank = ({ storeDirectory = '' }: ServerConfig, rank: number): void => {
  mkdirSync(withRank(storeDirectory, rank), { recursive: true, mode: 0o700 });
};
