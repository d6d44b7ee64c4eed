/**
 * `isochron replace` sets up a node on a new disk or machine, and `isochron move` changes the address of its server.
 */

import { isLoopback } from '../../../bus/nats/servers.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { type ClusterConfigJson, normalizeServerUrl } from '../../../cluster/files/configSchema.ts';
import { loadOrGenerateKeys, prepareNewNodeFiles, preparePreviousKeyFiles } from '../../../cluster/files/newNode.ts';
import { tlsFiles } from '../../../cluster/files/nodeFiles.ts';
import { hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import { prepareMovedServerFiles } from '../../../cluster/files/servers/movedServer.ts';
import { type NewServer, planNewServer } from '../../../cluster/files/servers/newServer.ts';
import { readServerFile } from '../../../cluster/files/servers/serverFile.ts';
import { planServer } from '../../../cluster/files/servers/serverPlan.ts';
import type { PendingFile } from '../../../cluster/files/write.ts';
import { type Membership, openMembership } from '../../../cluster/membership/members.ts';
import { toPublicMember } from '../../../protocol/material.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import { getMemberByName, withUpdatedMember } from '../../../protocol/membership/successor.ts';
import { type Member, validatorNamesOf } from '../../../protocol/membership/types.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import type { ExitCode } from '../../exitCodes.ts';
import { assertKeepsData, observeDeparture } from './departure.ts';
import { confirmAndApplyMembership, type MembershipChange } from './signedChange.ts';
import { loadAdministrator, planValidatorChange, rejectIfOutdated, signChange } from './signing.ts';

/**
 * Rebuilds a node's directory. Its existing keys are reused if they are available, because the ledger identifies the
 * node by them. Replacing a validator also gives every validator a new token key share.
 */
export const replaceNode = async (context: Context, args: Arguments<'replace'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const { snapshot } = currentMembership;
  const admin = loadAdministrator(context, args, membership);
  const member = getMemberByName(snapshot, args.node);
  const { addresses, mac, name, role } = member;
  if (role === 'client') throw new UsageError(`${name} is a client application, not a node`);
  if (args.wait && role !== 'validator') throw new UsageError('--wait applies only when you replace a validator');
  const isRevoked = args.revoke;
  const nodeKeys = loadOrGenerateKeys(files, snapshot, { name, role, mac, hasNewKeys: isRevoked }, context.random);
  const relocation = await relocateServer(context, membership, member, args.server);
  if (relocation === undefined && args.server !== undefined)
    context.output.warn(`--server has no effect: ${explainMissingServer(member, files.config)}`);
  if (role === 'validator')
    assertKeepsData(context, await observeDeparture(context, membership, 'replace', name), args.acceptLoss);
  const updatedMember = { ...toPublicMember(nodeKeys), addresses: relocation?.server.addresses ?? addresses };
  const change = withUpdatedMember(snapshot, updatedMember, isRevoked);
  if (role === 'validator') await rejectIfOutdated(membership, isRevoked ? 'routes' : 'token_shares');
  const { plan, tokenKey } = role === 'validator' ? await planValidatorChange(context, membership, change) : {};
  const servers = relocation && [relocation.server];
  const signedMembership = signChange(context, membership, admin, change, { servers, tokenKey });
  const node = { ...nodeKeys, groupShare: tokenKey?.shares.get(name) };
  const previousKeyFiles = preparePreviousKeyFiles(files, node, context.clock.now());
  const pendingFiles = [
    ...signedMembership.drafts,
    ...prepareNewNodeFiles(files, node, relocation?.server),
    ...previousKeyFiles,
  ];
  const dir = clusterPaths(files.dir).node(name);
  if (role === 'validator' && validatorNamesOf(snapshot).length === 1)
    context.output.warn(`${name} has the only copy of the ledger; without its data.sqlite, it starts a new ledger`);
  return confirmAndApplyMembership(context, membership, {
    ...signedMembership,
    drafts: [...pendingFiles, ...(relocation?.drafts(pendingFiles) ?? [])],
    followUp: plan && { admin, plan, newValidator: name, waits: args.wait },
    ...nextSteps(
      membership,
      name,
      `copy ${dir}/ to ${name}'s machine, replacing its old directory; add machine-specific settings, such as health ports, to its isochron.json`,
    ),
    // `up` restarts only the nodes whose membership entry has changed. A validator always gets a new rank.
    ...(membership.connection?.record !== undefined &&
      role !== 'validator' &&
      updatedMember.peerId === member.peerId && {
        closingLine: `${name} keeps its keys. To restart it, run: ${commandText(['restart', name])}`,
      }),
  });
};

/** Changes the address of a validator's nats-server. */
export const moveServer = async (context: Context, args: Arguments<'move'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const admin = loadAdministrator(context, args, membership);
  const member = getMemberByName(currentMembership.snapshot, args.node);
  const relocation = await relocateServer(context, membership, member, args.address);
  if (relocation === undefined) throw new UsageError(explainMissingServer(member, files.config));
  const { addresses } = relocation.server;
  const signedMembership = signChange(
    context,
    membership,
    admin,
    withUpdatedMember(currentMembership.snapshot, { ...member, addresses }),
    { servers: [relocation.server] },
  );
  const dir = clusterPaths(files.dir).node(member.name);
  const pendingFiles = [...signedMembership.drafts, ...relocation.server.drafts];
  return confirmAndApplyMembership(context, membership, {
    ...signedMembership,
    drafts: [...pendingFiles, ...relocation.drafts(pendingFiles)],
    ...nextSteps(
      membership,
      member.name,
      `copy server.json${relocation.server.tls === undefined ? '' : `, ${tlsFiles.certFile} and ${tlsFiles.keyFile}`} from ${dir}/ into ${member.name}'s directory on its machine; keep its isochron.json, which has that machine's settings`,
    ),
  });
};

const explainMissingServer = ({ name, role }: Member, { nats }: ClusterConfigJson): string =>
  role === 'validator' && nats.servers === undefined
    ? `all nodes in this cluster share one nats-server at ${nats.url}: change that URL in isochron.json here and in each node directory`
    : `${name} has no nats-server, so it has no address to change: copy its directory to the new machine and start it there`;

interface ServerRelocation {
  readonly server: NewServer;
  /**
   * Returns the files that mention the old address, rewritten with the new one. `pendingFiles` are the unwritten file
   * changes to build on.
   */
  readonly drafts: (pendingFiles: readonly PendingFile[]) => readonly PendingFile[];
}

/**
 * Plans the server at its new address. Returns undefined for a node without a server.
 * @throws UsageError, FileError
 */
const relocateServer = async (
  { random }: Context,
  { files, currentMembership }: Membership,
  { name, role }: Member,
  address: string | undefined,
): Promise<ServerRelocation | undefined> => {
  if (role !== 'validator') return undefined;
  const file = readServerFile(clusterPaths(files.dir).node(name));
  const currentServer = await planNewServer(files, currentMembership.snapshot, name, undefined, random);
  if (currentServer === undefined) return undefined;
  const listedUrl = findListedUrl(currentMembership.snapshot.members, name, currentServer.url);
  const url = address === undefined ? listedUrl : parseServerAddress(address, listedUrl);
  const server =
    url === currentServer.url
      ? currentServer
      : await planNewServer(files, currentMembership.snapshot, name, url, random);
  if (server === undefined) return undefined;
  const endpoints = [planServer(currentServer.url, file), planServer(url)] as const;
  return {
    server,
    drafts: (pendingFiles) =>
      url === currentServer.url ? [] : prepareMovedServerFiles(files, name, endpoints, pendingFiles),
  };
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

/**
 * Returns the remaining steps. `up` restarts the node automatically, but for a remote node the operator must copy
 * files.
 */
const nextSteps = (
  { connection, files }: Membership,
  name: string,
  copyInstruction: string,
): Partial<MembershipChange> => {
  const { config, dir } = files;
  const isLocal = (config.nats.servers ?? [config.nats.url]).every((url) => isLoopback(hostAndPort(url).host));
  if (connection?.record !== undefined) return { closingLine: `${name} is restarting now.` };
  if (connection === undefined && isLocal) return { next: [commandText(['up', dir])] };
  return {
    next: [copyInstruction, `restart it there: sudo systemctl restart isochron@${name}, or isochron node ${name}`],
  };
};
