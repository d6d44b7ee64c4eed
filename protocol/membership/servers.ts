/** Derives from the membership which validators store data, and how many replicas each stream has. */
import { toServerUrls } from './multiaddr.ts';
import type { ServerAddress } from './observation.ts';
import { type Member, MembershipError } from './types.ts';

type MemberList = { readonly members: readonly Member[] };

/** Three replicas are the fewest that tolerate a failure, and more would slow every write down. */
const replicasMax = 3;

export const replicaCountFor = (serverCount: number): number => Math.max(1, Math.min(replicasMax, serverCount));

export const majorityOf = (count: number): number => Math.floor(count / 2) + 1;

/**
 * Lists the validators that run a nats-server, in the order of rank.
 * @param configuredNames the validators whose servers are in `isochron.json`. The membership may omit their addresses.
 */
export const validatorsWithServer = ({ members }: MemberList, configuredNames: readonly string[]): readonly Member[] =>
  members
    .filter(({ role }) => role === 'validator')
    .filter(({ addresses, name }) => configuredNames.includes(name) || addresses.flatMap(toServerUrls).length > 0)
    .toSorted((a, b) => (a.rank ?? 0) - (b.rank ?? 0));

/** Identifies a set of validators. A rank is never reused, so every addition, removal and replacement changes it. */
export const validatorSetId = ({ members }: MemberList): string => members.flatMap(({ rank }) => rank ?? []).join();

/** @throws MembershipError if the change from `previous` to `next` removes the last nats-server */
export const assertKeepsServer = (configuredNames: readonly string[], previous: MemberList, next: MemberList): void => {
  const lastValidator = validatorsWithServer(previous, configuredNames).at(-1);
  if (lastValidator === undefined || validatorsWithServer(next, configuredNames).length > 0) return;
  throw new MembershipError(
    'MEMBERSHIP_NO_VALIDATOR',
    'members',
    `${lastValidator.name} is the last validator that stores JetStream data, such as keyed actors and singletons. First add another validator with --server. If the machine has failed or was stolen, use isochron replace instead`,
  );
};

const natsPortDefault = '4222';

const hostAndPortOf = (url: string): string => `${new URL(url).hostname}:${new URL(url).port || natsPortDefault}`;

/** Describes the first of these servers whose address belongs to another validator's server too. */
export const findAddressClash = (servers: readonly ServerAddress[], others = servers): string | undefined =>
  servers.flatMap(({ name, url }) =>
    others
      .filter((other) => other.name !== name && hostAndPortOf(other.url) === hostAndPortOf(url))
      .map((rival) => `${rival.name} and ${name} would have the same address, ${url}`),
  )[0];
