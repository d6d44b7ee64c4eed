/**
 * Decides which nats-servers a command or client uses from a cluster directory. `isochron.json` keeps listing the
 * original servers, so the membership takes precedence. A removed validator's server may still accept the operator,
 * but it shows an outdated cluster and passes no change on. The server of an added validator may be the only one left.
 */
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Member } from '../../../protocol/membership/types.ts';
import { FileError } from '../../errors.ts';
import { clusterPaths, readMembership } from '../clusterFiles.ts';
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

/** Returns the URLs of a validator's server. `isochron.json` counts only for a validator that `init` created. */
export const serverUrlsOf = (
  { addresses, name, rank }: Member,
  { servers = [], url: mainUrl }: ServerUrls,
): readonly string[] => {
  const index = initialValidatorNames(servers.length).indexOf(name);
  // A connection uses TLS for either all of its servers or none.
  const listedUrls = addresses
    .flatMap(toServerUrls)
    .filter((url) => url.startsWith('tls:') === mainUrl.startsWith('tls:'));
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
