/**
 * Decides which nats-servers a command or client uses from a cluster or node directory. `isochron.json` keeps listing the
 * original servers, so the membership takes precedence. A removed validator's server may still accept the operator,
 * but it shows an outdated cluster and passes no change on. The server of an added validator may be the only one left.
 */
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Member, Snapshot } from '../../../protocol/membership/types.ts';
import { FileError } from '../../errors.ts';
import { clusterPaths, readMembership } from '../clusterFiles.ts';
import { formerServerUrls, isRemoteUrl } from './formerServers.ts';
import { initialValidatorNames } from './serverFile.ts';

interface ServerUrls {
  /** The server to try first. */
  readonly url: string;
  /** All servers in the order in which to try them, or undefined if the nodes share one server. */
  readonly servers?: readonly string[] | undefined;
}

interface ClusterDirectory {
  readonly dir: string;
  readonly config: { readonly cluster: string; readonly systemKey: string; readonly nats: ServerUrls };
}

/** A connection uses TLS for either all of its servers or none, so only URLs with the scheme of `mainUrl` count. */
const listedUrlsOf = (addresses: readonly string[], mainUrl: string): readonly string[] =>
  addresses.flatMap(toServerUrls).filter((url) => url.startsWith('tls:') === mainUrl.startsWith('tls:'));

/** Returns the URLs of a validator's server. `isochron.json` counts only for a validator that `init` created. */
export const serverUrlsOf = (
  { addresses, name, rank }: Member,
  { servers = [], url: mainUrl }: ServerUrls,
): readonly string[] => {
  const index = initialValidatorNames(servers.length).indexOf(name);
  const listedUrls = listedUrlsOf(addresses, mainUrl);
  // A validator gets a new rank when it is added again or replaced, which may have happened at another address.
  const hasOriginalRank = rank === undefined || rank === index + 1;
  const configuredUrl = servers[index];
  return configuredUrl !== undefined && (hasOriginalRank || listedUrls.length === 0) ? [configuredUrl] : listedUrls;
};

export const readCurrentServers = (directory: ClusterDirectory): ServerUrls => {
  const { servers: configuredUrls, url: mainUrl } = directory.config.nats;
  if (configuredUrls === undefined) return { url: mainUrl };
  const memberUrls = readValidators(directory).flatMap((member) => serverUrlsOf(member, directory.config.nats));
  const urls = memberUrls.length > 0 ? memberUrls : configuredUrls;
  const isMainUrlOutdated = configuredUrls.includes(mainUrl) && !urls.includes(mainUrl);
  const firstUrl = isMainUrlOutdated ? (urls[0] ?? mainUrl) : mainUrl;
  return { url: firstUrl, servers: [...new Set([firstUrl, ...urls])] };
};

/** Returns no validators if the membership is missing or invalid. `doctor` reports that, and must be able to connect. */
const readValidators = ({ config, dir }: ClusterDirectory): readonly Member[] => {
  try {
    const { members } = readMembership(clusterPaths(dir).membership, config).snapshot;
    return members.filter(({ role }) => role === 'validator');
  } catch (error) {
    if (error instanceof FileError) return [];
    throw error;
  }
};

interface NodeServers {
  readonly nats: ServerUrls;
  readonly role: string;
}

/** A validator's own server is retained, and so is a loopback address, which may be a tunnel to a current server. */
export const withoutFormerServers = (
  { nats, role }: NodeServers,
  membership: Pick<Snapshot, 'members'> | undefined,
  urls: readonly string[],
): readonly string[] => {
  if (membership === undefined || nats.servers === undefined) return urls;
  const formerUrls = formerServerUrls(membership, initialValidatorNames(nats.servers.length), urls).filter(isRemoteUrl);
  return urls.filter((url) => !formerUrls.includes(url) || (role === 'validator' && url === nats.url));
};

/** Returns the servers for a client that logs in with a node's directory, whose node may not be running. */
export const currentNodeServers = (config: NodeServers, membership: Pick<Snapshot, 'members'>): ServerUrls => {
  const { servers: configuredUrls, url } = config.nats;
  if (configuredUrls === undefined) return { url };
  const listedUrls = membership.members.flatMap(({ addresses }) => listedUrlsOf(addresses, url));
  const currentUrls = [...withoutFormerServers(config, membership, configuredUrls), ...listedUrls];
  // An unlisted address stays as the last resort, because it may be a proxy for a current server.
  const servers = [...new Set([...currentUrls, ...configuredUrls])];
  return { url: currentUrls.includes(url) ? url : (currentUrls[0] ?? url), servers };
};
