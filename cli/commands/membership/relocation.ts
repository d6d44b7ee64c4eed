/** Plans the servers and directories of nodes that get a new disk, machine or address. Nothing is written here. */
import { isLoopback } from '../../../bus/nats/servers.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { type ClusterFiles, clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { type ClusterConfigJson, normalizeServerUrl } from '../../../cluster/files/configSchema.ts';
import { prepareInstallationFile } from '../../../cluster/files/installation.ts';
import { prepareNewNodeFiles, preparePreviousKeyFiles } from '../../../cluster/files/newNode.ts';
import { hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import {
  createAddressReplacer,
  prepareMovedServerFiles,
  type ServerMove,
} from '../../../cluster/files/servers/movedServer.ts';
import { missingFileText, type NewServer, planNewServer } from '../../../cluster/files/servers/newServer.ts';
import {
  type KnownServer,
  listServers,
  parseServerFile,
  prepareServerFile,
  serverFilePath,
} from '../../../cluster/files/servers/serverFile.ts';
import { planOf, planServer } from '../../../cluster/files/servers/serverPlan.ts';
import type { PendingFile } from '../../../cluster/files/write.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import type { NodeMaterial } from '../../../protocol/material.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import type { Member } from '../../../protocol/membership/types.ts';
import type { Context } from '../../context.ts';
import type { PreparedChange } from './signing.ts';

export const explainMissingServer = ({ name, role }: Member, { nats }: ClusterConfigJson): string =>
  role === 'validator' && nats.servers === undefined
    ? `all nodes in this cluster share one nats-server at ${nats.url}: change that URL in isochron.json here and in each node directory`
    : `${name} has no nats-server, so it has no address to change: copy its directory to the new machine and start it there`;

interface ServerRelocation {
  readonly server: NewServer;
  /** It is empty if the server keeps its address. */
  readonly moves: readonly ServerMove[];
}

/**
 * Plans the server at its new address. Returns undefined for a node without a server.
 * @throws UsageError, FileError
 */
export const relocateServer = async (
  { output, random }: Context,
  { files, currentMembership }: Membership,
  { name, role }: Member,
  address: string | undefined,
  knownServers?: readonly KnownServer[],
): Promise<ServerRelocation | undefined> => {
  if (role !== 'validator') return undefined;
  const servers = knownServers ?? listServers(files.dir);
  if (servers.length === 0 && files.config.nats.servers !== undefined)
    output.warn(`${name} gets no nats-server: ${missingFileText(files.dir)}, and repeat this command`);
  const file = servers.find((server) => server.name === name)?.file;
  const currentServer = await planNewServer(files, currentMembership.snapshot, name, undefined, random, servers);
  if (currentServer === undefined) return undefined;
  const listedUrl = findListedUrl(currentMembership.snapshot.members, name, currentServer.url);
  const url = address === undefined ? listedUrl : parseServerAddress(address, listedUrl);
  const server =
    url === currentServer.url
      ? currentServer
      : await planNewServer(files, currentMembership.snapshot, name, url, random, servers);
  if (server === undefined) return undefined;
  const move = { from: file === undefined ? planServer(currentServer.url) : planOf(file), to: planServer(url) };
  return { server, moves: url === currentServer.url ? [] : [move] };
};

/**
 * Returns a validator's address according to the membership. In a restored or outdated directory, its `server.json` can
 * still have the address of a machine that has since been retired or stolen.
 */
const findListedUrl = (members: readonly Member[], name: string, savedUrl: string): string => {
  const urlsOf = (list: readonly Member[]) => list.flatMap(({ addresses }) => addresses.flatMap(toServerUrls));
  // An address that several members list is that of a shared server.
  const otherUrls = urlsOf(members.filter((member) => member.name !== name));
  const urls = urlsOf(members.filter((member) => member.name === name)).filter((url) => !otherUrls.includes(url));
  return urls.includes(savedUrl) ? savedUrl : (urls.find((url) => url.startsWith('tls://')) ?? savedUrl);
};

/**
 * Parses a full URL, a host or `host:port`. A missing scheme or port is taken from the previous URL.
 * @throws UsageError
 */
const parseServerAddress = (address: string, previousUrl: string): string => {
  const [scheme = ''] = previousUrl.split('://');
  const hasPort = /:\d+$/.test(address) && (!address.includes('::') || address.includes(']'));
  const url = normalizeServerUrl(
    address.includes('://') ? address : `${scheme}://${address}${hasPort ? '' : `:${hostAndPort(previousUrl).port}`}`,
  );
  if (url?.startsWith('tls://') || (url !== undefined && isLoopback(hostAndPort(url).host))) return url;
  throw new UsageError(`expected an address such as v3.example.com or tls://v3.example.com:4222, got '${address}'`);
};

export interface ReplacedNode {
  readonly keys: NodeMaterial;
  readonly relocation: ServerRelocation | undefined;
}

/** Updates the routes of a planned server, because its peers may move in the same change. */
const withMovedRoutes = (dir: string, server: NewServer, replaceAddresses: (text: string) => string): NewServer => ({
  ...server,
  drafts: server.drafts.map((draft) => {
    if (draft.file !== serverFilePath(dir)) return draft;
    const file = parseServerFile(draft.file, draft.content.toString());
    const others = file.routes.others.map(replaceAddresses);
    return prepareServerFile(dir, { ...file, routes: { ...file.routes, others } });
  }),
});

/** Returns all files of a change that replaces these nodes. */
export const prepareReplacedNodes = (
  files: ClusterFiles,
  nodes: readonly ReplacedNode[],
  { drafts, plan: { expectsActors }, tokenKey }: PreparedChange,
  nowMs: number,
): readonly PendingFile[] => {
  const moves = nodes.flatMap(({ relocation }) => relocation?.moves ?? []);
  const replaceAddresses = createAddressReplacer(moves);
  const { servers, url } = files.config.nats;
  const nats = {
    ...files.config.nats,
    url: replaceAddresses(url),
    ...(servers && { servers: servers.map(replaceAddresses) }),
  };
  const movedCluster = { ...files, config: { ...files.config, nats } };
  const nodeFiles = nodes.flatMap(({ keys, relocation }) => {
    const { name, rank, role } = keys;
    const dir = clusterPaths(files.dir).node(name);
    const server = relocation && withMovedRoutes(dir, relocation.server, replaceAddresses);
    return [
      ...prepareNewNodeFiles(movedCluster, { ...keys, groupShare: tokenKey?.shares.get(name) }, server),
      ...preparePreviousKeyFiles(files, keys, nowMs),
      ...(role === 'validator' ? [prepareInstallationFile(dir, { rank, expectsActors })] : []),
    ];
  });
  const pendingFiles = [...drafts, ...nodeFiles];
  return [...pendingFiles, ...prepareMovedServerFiles(files, moves, pendingFiles)];
};
