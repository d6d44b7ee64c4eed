/**
 * Prepares the NATS server of a validator that joins later: its `server.json`, its certificate, and the addresses that
 * the membership publishes.
 */
import { existsSync } from 'node:fs';
import { isLoopback } from '../../../bus/nats/servers.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import type { Random } from '../../../runtime/world/world.ts';
import { findFreeServerPort, serversMax } from '../../host/servers/ports.ts';
import { type ClusterFiles, clusterPaths } from '../clusterFiles.ts';
import type { NodeConfigJson } from '../configSchema.ts';
import { nodePaths, tlsFiles } from '../nodeFiles.ts';
import type { PendingFile } from '../write.ts';
import { hostAndPort } from './addresses.ts';
import { issueAddedServerCertificate } from './certificateFiles.ts';
import {
  initialValidatorNames,
  type KnownServer,
  listServers,
  prepareServerFile,
  type ServerJson,
} from './serverFile.ts';
import { hasDefaultRoutePort, planServer, serverJson, serverMultiaddrs } from './serverPlan.ts';

export interface NewServer {
  readonly url: string;
  readonly addresses: readonly string[];
  readonly tls: NodeConfigJson['nats']['tls'];
  /** The certificate and configuration files to write for this server. */
  readonly drafts: readonly PendingFile[];
}

/**
 * Plans the new server. Returns undefined if the cluster has a single shared server or already has enough servers, or
 * if no address is known.
 * @param requestedUrl the server URL. Default: its previous URL, or a free port if all servers are on this machine
 * @throws FileError
 */
export const planNewServer = async (
  files: ClusterFiles,
  { members }: Snapshot,
  name: string,
  requestedUrl: string | undefined,
  random: Random,
): Promise<NewServer | undefined> => {
  const { dir, config } = files;
  const servers = listServers(dir);
  const hasEnoughServers =
    members.filter((member) => servers.some((server) => server.name === member.name)).length >= serversMax;
  const initialServer = servers.find(({ file, name: validator }) =>
    initialValidatorNames(file.routes.others.length + 1).includes(validator),
  );
  if (config.nats.servers === undefined || initialServer === undefined) return undefined;
  const previousFile = servers.find((server) => server.name === name)?.file;
  const url =
    requestedUrl ??
    previousFile?.url ??
    urlOfMissingNode(files, members, name) ??
    (hasEnoughServers ? undefined : await pickLocalUrl(initialServer.file, random));
  if (url === undefined) return undefined;
  const plan = planServer(url, previousFile?.url === url ? previousFile : undefined);
  const { logins, routes } = initialServer.file;
  const peerRoutes = previousFile?.routes.others ?? chooseRoutes(name, initialServer);
  const file = serverJson(plan, { logins, secret: routes.secret }, peerRoutes);
  const { drafts: certificateFiles, tls } = prepareCertificate(files, name, url, previousFile?.url === url);
  return {
    url,
    addresses: isLoopback(hostAndPort(url).host) && !hasDefaultRoutePort(plan) ? [] : serverMultiaddrs(plan),
    tls,
    drafts: [...certificateFiles, prepareServerFile(clusterPaths(dir).node(name), file)],
  };
};

/** Returns the existing server URL of a member whose directory is missing here. */
const urlOfMissingNode = ({ config }: ClusterFiles, members: Snapshot['members'], name: string): string | undefined => {
  const member = members.find((candidate) => candidate.name === name);
  const index = initialValidatorNames(config.nats.servers?.length ?? 0).indexOf(name);
  return member && (member.addresses.flatMap(toServerUrls)[0] ?? config.nats.servers?.[index]);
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
const chooseRoutes = (name: string, { file, name: initialValidator }: KnownServer): string[] => {
  const { others: peerRoutes, port } = file.routes;
  const validators = initialValidatorNames(peerRoutes.length + 1);
  const initialServerRoute = `${hostAndPort(file.url).host}:${port}`;
  const allRoutes = peerRoutes.toSpliced(validators.indexOf(initialValidator), 0, initialServerRoute);
  if (validators.includes(name)) return allRoutes.toSpliced(validators.indexOf(name), 1);
  return peerRoutes.length === 0 ? [] : [initialServerRoute];
};

/** Prepares a certificate, signed by the cluster CA, for the host in the URL. */
const prepareCertificate = (
  files: ClusterFiles,
  name: string,
  url: string,
  isSameUrl: boolean,
): Pick<NewServer, 'drafts' | 'tls'> => {
  const { authorityKey, node } = clusterPaths(files.dir);
  if (!url.startsWith('tls://')) return { drafts: [], tls: undefined };
  const hasCertificate = existsSync(nodePaths(node(name)).tls('certFile'));
  if (isSameUrl && !existsSync(authorityKey) && hasCertificate) return { drafts: [], tls: tlsFiles };
  return { drafts: issueAddedServerCertificate(files, { name, url }), tls: tlsFiles };
};
