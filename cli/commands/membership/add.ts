/** `isochron membership add` signs one membership with a new validator, or with any number of new devices. */

import { resolve } from 'node:path';
import { isLoopback } from '../../../bus/nats/servers.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { type ClusterFiles, clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { normalizeServerUrl } from '../../../cluster/files/configSchema.ts';
import { findUnrevokedKeys } from '../../../cluster/files/formerMembers.ts';
import { generateNodeKeys, prepareNewNodeFiles, preparePreviousKeyFiles } from '../../../cluster/files/newNode.ts';
import { readText } from '../../../cluster/files/read.ts';
import { hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import { planNewServer } from '../../../cluster/files/servers/newServer.ts';
import { thresholdAdvice } from '../../../cluster/files/tokenKey.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { type Membership, openMembership } from '../../../cluster/membership/members.ts';
import { fromHex } from '../../../protocol/bytes.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { toPublicMember } from '../../../protocol/material.ts';
import type { Edit } from '../../../protocol/membership/intent.ts';
import { decodeJoinRequest, isJoinRequest } from '../../../protocol/membership/joinRequest.ts';
import { withMember } from '../../../protocol/membership/successor.ts';
import { type Member, type Snapshot, validatorNamesOf } from '../../../protocol/membership/types.ts';
import { isName, reservedNames } from '../../../protocol/roles.ts';
import { splitLines } from '../../../protocol/text.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import type { ExitCode } from '../../exitCodes.ts';
import { parseMacOption } from '../../manifest/values.ts';
import { confirmAndApplyMembership, type MembershipChange } from './signedChange.ts';
import { prepareChange } from './signing.ts';

/** @throws UsageError if the name is invalid or reserved */
const assertValidName = (name: string): void => {
  if (!isName(name) || reservedNames.has(name))
    throw new UsageError(
      `expected a name of up to 32 characters from a-z, 0-9 and -, other than ${[...reservedNames].join(', ')}; got '${name}'`,
    );
};

type AddArguments = Arguments<'membership'>;

/** The usual column titles are valid names too, and would become devices. */
const titlePattern =
  /^([a-z]+[-_ ])*(device|node|member|host|sensor|machine)?(name|id|identifier|label|serial|number|list|request)s?$|^(device|node|member|host|sensor|machine)$|^([a-z]+[-_ ])*(device|node|member|host|sensor|machine)s$/i;
/** Concatenated lists have titles further down. Only unmistakable ones count there, so `sensor` is a device. */
const laterTitlePattern = /^((device|node|member|host|sensor|machine)[-_ ]?)?(name|id)s?$/i;

/** @throws FileError, or the error of the first malformed entry with its line number */
const readEntryFile = (file: string): readonly string[] => {
  const lines = splitLines(readText(file)).map((line) => line.trim());
  const isEntry = (line: string): boolean => line !== '' && !line.startsWith('#');
  const firstIndex = lines.findIndex(isEntry);
  return lines.flatMap((entry, index) => {
    if (!isEntry(entry)) return [];
    try {
      if ((index === firstIndex ? titlePattern : laterTitlePattern).test(entry))
        throw new UsageError(`'${entry}' looks like a title row; remove it, or pass that name as an argument`);
      if (isJoinRequest(entry)) decodeJoinRequest(entry);
      else assertValidName(entry);
    } catch (error) {
      if (error instanceof IsochronError) error.message = `${file}:${index + 1}: ${error.message}`;
      throw error;
    }
    return entry;
  });
};

/** Returns the names and join requests on the command line and in the files. @throws UsageError, FileError */
const readEntries = ({ cwd }: Context, { file: files, mac, more, operand, role }: AddArguments): readonly string[] => {
  const fileEntries = files.flatMap((file) => readEntryFile(resolve(cwd, file)));
  const entries = [...(operand === undefined ? [] : [operand]), ...more, ...fileEntries];
  if (entries.length === 0)
    throw new UsageError(
      files.length === 0
        ? 'membership add needs the name of the new node, or the join request printed by isochron join'
        : `there is no name or join request in ${files.join(', ')}`,
    );
  if (entries.length > 1 && role === 'validator') throw new UsageError('add validators one at a time');
  if (entries.length > 1 && mac !== undefined) throw new UsageError('--mac applies only when you add one node');
  return entries;
};

export const add = async (context: Context, args: AddArguments): Promise<ExitCode> => {
  const entries = readEntries(context, args);
  const [first = ''] = entries;
  const membership = await openMembership(context);
  if (args.server !== undefined && (isJoinRequest(first) || args.role === 'device'))
    throw new UsageError('--server applies only when you add a validator');
  if (args.threshold !== undefined && args.role !== 'validator')
    throw new UsageError('--threshold applies only when you add a validator');
  const change =
    args.role === 'validator' && !isJoinRequest(first)
      ? await planValidator(context, membership, args, first)
      : await planDevices(context, membership, args, entries);
  return confirmAndApplyMembership(context, membership, change);
};

/**
 * Returns a device that generated its own keys with `isochron join`.
 * @throws UsageError, JoinRequestError
 */
const readJoiningMember = ({ config }: ClusterFiles, args: AddArguments, request: string): Member => {
  const { clusterId, member, systemKey } = decodeJoinRequest(request);
  if (clusterId !== config.cluster || systemKey !== config.systemKey)
    throw new UsageError(
      `${member.name} is requesting to join cluster ${clusterId} with system key ${systemKey}, but this is cluster ${config.cluster} with system key ${config.systemKey}`,
    );
  if (args.mac !== undefined || (args.role ?? member.role) !== member.role)
    throw new UsageError(`${member.name}'s join request already specifies its role and MAC; omit --role and --mac`);
  const advice = 'create it with membership add <name> --role validator';
  if (member.role === 'validator') throw new UsageError(`a validator needs a share of the token key: ${advice}`);
  return member;
};

/** @throws UsageError */
const generateKeys = (context: Context, snapshot: Snapshot, args: AddArguments, name: string) => {
  const { role } = args;
  if (role === undefined) throw new UsageError('membership add needs --role validator or --role device');
  assertValidName(name);
  const macHex = parseMacOption('--mac', args.mac);
  const mac = macHex === undefined ? undefined : fromHex(macHex);
  return generateNodeKeys(snapshot, { name, role, mac }, context.random);
};

/** Says how to start the nodes whose directories were created here. */
const startInstructions = (
  files: ClusterFiles,
  names: readonly string[],
  serverUrl = files.config.nats.url,
): Pick<MembershipChange, 'next' | 'nodesToStart'> => {
  const { node: dirOf, nodes: nodesDir } = clusterPaths(files.dir);
  if (isLoopback(hostAndPort(serverUrl).host))
    return { nodesToStart: names.map((name) => ({ name, command: commandText(['node', dirOf(name)]) })) };
  const [name] = names;
  if (name === undefined) return {};
  const instruction =
    names.length === 1
      ? `copy ${dirOf(name)}/ to ${name}'s machine and start it there: sudo systemctl enable --now isochron@${name}, or isochron node ${name}`
      : `copy each new directory in ${nodesDir}/ to its machine and start it there, for example: sudo systemctl enable --now isochron@${name}`;
  return { next: [instruction] };
};

/** @throws UsageError, JoinRequestError, MembershipError */
const planDevices = async (
  context: Context,
  membership: Membership,
  args: AddArguments,
  entries: readonly string[],
): Promise<MembershipChange> => {
  const { files } = membership;
  const current = membership.currentMembership.snapshot;
  const joiningMembers = entries.filter(isJoinRequest).map((request) => readJoiningMember(files, args, request));
  const names = entries.filter((entry) => !isJoinRequest(entry));
  const allNames = [...joiningMembers.map(({ name }) => name), ...names];
  const repeatedName = allNames.find((name, index) => allNames.indexOf(name) !== index);
  if (repeatedName !== undefined) throw new UsageError(`${repeatedName} is listed twice`);
  for (const { name } of joiningMembers) assertValidName(name);
  // Each generated MAC address must differ from those of the devices before it.
  let snapshot: Snapshot = { ...current, members: [...current.members, ...joiningMembers] };
  const nodeFiles = names.flatMap((name) => {
    const nodeKeys = generateKeys(context, snapshot, args, name);
    snapshot = { ...snapshot, ...withMember(snapshot, { ...toPublicMember(nodeKeys), addresses: [] }) };
    return prepareNewNodeFiles(files, nodeKeys);
  });
  const edits = snapshot.members.slice(current.members.length).map((member): Edit => ({ kind: 'add', member }));
  const formerKeys = findUnrevokedKeys(files.dir, current, allNames);
  const nextMembership = await prepareChange(context, membership, { type: 'edit', edits, formerKeys }, args);
  return { ...nextMembership, drafts: [...nextMembership.drafts, ...nodeFiles], ...startInstructions(files, names) };
};

/** @throws UsageError */
const planValidator = async (
  context: Context,
  membership: Membership,
  args: AddArguments,
  name: string,
): Promise<MembershipChange> => {
  const { files, currentMembership } = membership;
  const nodeKeys = generateKeys(context, currentMembership.snapshot, args, name);
  const server = await planServer(context, args, membership, name);
  const intent = {
    type: 'edit',
    edits: [{ kind: 'add', member: { ...toPublicMember(nodeKeys), addresses: server?.addresses ?? [] } }],
    formerKeys: findUnrevokedKeys(files.dir, currentMembership.snapshot, [name]),
    servers: server && [server],
    threshold: args.threshold,
  } as const;
  const nextMembership = await prepareChange(context, membership, intent, args);
  const { shares, threshold = 1 } = nextMembership.tokenKey ?? {};
  const node = { ...nodeKeys, groupShare: shares?.get(name) };
  const signers = { threshold, validators: validatorNamesOf(nextMembership.snapshot).length };
  const thresholdHint = thresholdAdvice(signers, (words) => commandFor(context, files.dir, words));
  const { next = [], nodesToStart = [] } = startInstructions(files, [name], server?.url);
  return {
    ...nextMembership,
    drafts: [
      ...nextMembership.drafts,
      ...prepareNewNodeFiles(files, node, server),
      ...preparePreviousKeyFiles(files, node, context.clock.now()),
    ],
    next: [...next, ...(thresholdHint === undefined ? [] : [`once ${name} is running: ${thresholdHint}`])],
    newValidator: name,
    nodesToStart,
    notes: [`Tokens are now signed by ${signers.threshold} of ${signers.validators} validators.`],
  };
};

/**
 * Plans the nats-server of a new validator.
 * @throws UsageError, FileError
 */
const planServer = async (
  { output, random }: Context,
  args: Arguments<'membership'>,
  membership: Membership,
  name: string,
) => {
  const { files, currentMembership } = membership;
  const requestedUrl = args.server;
  const url = requestedUrl === undefined ? undefined : normalizeServerUrl(requestedUrl);
  if (
    requestedUrl !== undefined &&
    (url === undefined || (url.startsWith('nats:') && !isLoopback(new URL(url).hostname)))
  )
    throw new UsageError(
      `--server: expected a tls://host:port URL that the other machines can reach, got '${requestedUrl}'`,
    );
  const server = await planNewServer(files, currentMembership.snapshot, name, url, random);
  if (server !== undefined || files.config.nats.servers === undefined) return server;
  output.message(`${name} will not have its own nats-server; to give it one, use --server tls://host:port`);
  return undefined;
};
