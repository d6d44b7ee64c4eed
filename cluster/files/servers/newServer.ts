/**
 * Prepares the NATS server of a validator that joins later: its `server.json`, and the addresses that the membership
 * publishes. Its certificate is issued when that membership is signed.
 */

import { isLoopback } from '../../../bus/nats/servers.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import type { Random } from '../../../runtime/world/world.ts';
import { UsageError } from '../../errors.ts';
import { findFreeServerPort, serversMax } from '../../host/servers/ports.ts';
import { type ClusterFiles, clusterPaths } from '../clusterFiles.ts';
import type { NodeConfigJson } from '../configSchema.ts';
import { tlsFiles } from '../nodeFiles.ts';
import type { PendingFile } from '../write.ts';
import { defaultRoutePort, hostAndPort } from './addresses.ts';
import type { NamedServer } from './certificateFiles.ts';
import { serverUrlsOf } from './currentServers.ts';
import {
  initialValidatorNames,
  type KnownServer,
  listServers,
  prepareServerFile,
  type ServerJson,
} from './serverFile.ts';
import {
  createServerFiles,
  hasDefaultRoutePort,
  planOf,
  planServer,
  serverJson,
  serverMultiaddrs,
} from './serverPlan.ts';

export interface NewServer extends NamedServer {
  readonly addresses: readonly string[];
  readonly tls: NodeConfigJson['nats']['tls'];
  /** The configuration files to write for this server. */
  readonly drafts: readonly PendingFile[];
}

const sharedServerText =
  'all nodes share one nats-server, which cannot form a cluster while it keeps its data. Add the validator without --server, and then run isochron upgrade --own-servers, which also says how to transfer stored data';

export const missingFileText = (dir: string): string =>
  `a new server needs the settings of an existing one; copy a validator's server.json into its directory in ${clusterPaths(dir).nodes}/`;

const listsAllConfiguredRoutes = ({ file, name }: KnownServer): boolean =>
  initialValidatorNames(file.routes.others.length + 1).includes(name);

/**
 * Lists the servers for a rebuild. If no `server.json` has survived, they are planned again from `isochron.json`. Their
 * logins and route secret are then throwaway values, which the rebuilt membership replaces.
 */
export const listOrRecreateServers = ({ config, dir }: ClusterFiles, random: Random): readonly KnownServer[] => {
  const survivors = listServers(dir);
  const { servers: urls = [], websocketPort } = config.nats;
  if (survivors.length > 0) return survivors;
  const randomBytes = (length: number): Uint8Array => random.bytes(length);
  const { publicKey } = generateNkey(randomBytes);
  const plans = urls.map((url, index) => ({
    ...planServer(url, { hasWebsocket: websocketPort !== undefined }),
    ...(index === 0 && websocketPort && { websocketPort }),
  }));
  const files = createServerFiles(plans, { host: publicKey, operator: publicKey, viewer: publicKey }, randomBytes);
  const names = initialValidatorNames(files.length);
  return files.map((file, index) => ({ name: names[index] ?? '', file }));
};

/**
 * Plans the new server. Returns undefined if the cluster has a single shared server or already has enough servers, or
 * if no address is known.
 * @param requestedUrl the server URL. Default: its previous URL, or a free port if all servers are on this machine
 * @throws FileError; UsageError if the requested server is impossible
 */
export const planNewServer = async (
  files: ClusterFiles,
  { members }: Snapshot,
  name: string,
  requestedUrl: string | undefined,
  random: Random,
  servers = listServers(files.dir),
): Promise<NewServer | undefined> => {
  const { dir, config } = files;
  const hasEnoughServers =
    members.filter((member) => servers.some((server) => server.name === member.name)).length >= serversMax;
  const template = servers.find(listsAllConfiguredRoutes) ?? servers[0];
  if (config.nats.servers === undefined || template === undefined) {
    if (requestedUrl === undefined) return undefined;
    throw new UsageError(`--server: ${config.nats.servers === undefined ? sharedServerText : missingFileText(dir)}`);
  }
  const previousFile = servers.find((server) => server.name === name)?.file;
  const url =
    requestedUrl ??
    previousFile?.url ??
    urlOfMissingNode(files, members, name) ??
    (hasEnoughServers ? undefined : await pickLocalUrl(template.file, random));
  if (url === undefined) return undefined;
  // A server that moves keeps its WebSocket listener, and an added one follows the cluster's setting.
  const hasWebsocket = (previousFile ?? config.nats).websocketPort !== undefined;
  const plan = previousFile?.url === url ? planOf(previousFile) : planServer(url, { hasWebsocket });
  const { logins, routes } = template.file;
  const peerRoutes = previousFile?.routes.others ?? chooseRoutes(name, template, config.nats.servers);
  const file = serverJson(plan, { logins, secret: routes.secret }, peerRoutes);
  return {
    name,
    url,
    addresses: isLoopback(hostAndPort(url).host) && !hasDefaultRoutePort(plan) ? [] : serverMultiaddrs(plan),
    tls: url.startsWith('tls://') ? tlsFiles : undefined,
    drafts: [prepareServerFile(clusterPaths(dir).node(name), file)],
  };
};

/** Returns the existing server URL of a member whose directory is missing here. */
const urlOfMissingNode = ({ config }: ClusterFiles, members: Snapshot['members'], name: string): string | undefined => {
  const member = members.find((candidate) => candidate.name === name);
  return member && serverUrlsOf(member, config.nats)[0];
};

/** Picks a free port if the other servers are on this machine. */
const pickLocalUrl = async ({ url }: ServerJson, random: Random): Promise<string | undefined> => {
  const { host } = hostAndPort(url);
  if (!isLoopback(host)) return undefined;
  return `${new URL(url).protocol}//${host}:${await findFreeServerPort(random)}`;
};

/**
 * Returns the routes for a server's `server.json`. Each of the cluster's original servers lists all other original
 * servers, so the list's length also tells how many there are. A server added later lists at most one route, and
 * discovers the other servers through the membership.
 */
const chooseRoutes = (name: string, template: KnownServer, configuredUrls: readonly string[]): string[] => {
  const { routes, url } = template.file;
  const validators = initialValidatorNames(configuredUrls.length);
  const templateRoute = `${hostAndPort(url).host}:${routes.port}`;
  if (!validators.includes(name)) return routes.others.length === 0 ? [] : [templateRoute];
  const allRoutes = listsAllConfiguredRoutes(template)
    ? routes.others.toSpliced(validators.indexOf(template.name), 0, templateRoute)
    : configuredUrls.map((configuredUrl) => `${hostAndPort(configuredUrl).host}:${defaultRoutePort(configuredUrl)}`);
  return allRoutes.toSpliced(validators.indexOf(name), 1);
};
