/**
 * Subcommands that sign a new membership: `membership add|remove|revoke|push|renew|hand-over|new-logins` and `mat
 * redeal`.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isLoopback } from '../../../bus/nats/servers.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { FileError, UsageError } from '../../../cluster/errors.ts';
import {
  type ClusterFiles,
  clusterPaths,
  hostAndPort,
  normalizeServerUrl,
  readMembership,
} from '../../../cluster/files/clusterFiles.ts';
import { loadOrGenerateKeys, newNodeDrafts } from '../../../cluster/files/newNode.ts';
import {
  type Administrator,
  type LoginKeys,
  type RedealResult,
  redealCluster,
} from '../../../cluster/files/nextMembership.ts';
import { planNewServer } from '../../../cluster/files/servers/newServer.ts';
import { initialValidatorNames } from '../../../cluster/files/servers/serverFile.ts';
import { dealShares, thresholdAdvice } from '../../../cluster/files/tokenKey.ts';
import { secretFile } from '../../../cluster/files/write.ts';
import { commandFor, findCluster } from '../../../cluster/findCluster.ts';
import { type Membership, openMembership, replaceMembership } from '../../../cluster/membership/members.ts';
import { fromHex } from '../../../protocol/bytes.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import { toPublicMember } from '../../../protocol/material.ts';
import { envelopeSchema } from '../../../protocol/membership/envelope.ts';
import { decodeJoinRequest, isJoinRequest } from '../../../protocol/membership/joinRequest.ts';
import {
  assertBuiltOn,
  isSuccessor,
  withMember,
  withoutMember,
  withRevokedMember,
} from '../../../protocol/membership/successor.ts';
import type { ExtensionField, Member, Snapshot } from '../../../protocol/membership/types.ts';
import { isName, reservedNames } from '../../../protocol/roles.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../command.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { parseMacOption } from '../../manifest/values.ts';
import { confirm } from '../../terminal.ts';
import {
  checkedSigningTime,
  confirmAndReplace,
  findOutdatedNodes,
  loadAdministrator,
  pushExitCode,
  pushResultLines,
  pushResultsJson,
  rejectIfOutdated,
  sign,
} from './signedChange.ts';

/** @throws UsageError */
const assertNew = (name: string, { members }: Snapshot): void => {
  if (!isName(name) || reservedNames.has(name))
    throw new UsageError(
      `expected a name of up to 32 characters from a-z, 0-9 and -, other than ${[...reservedNames].join(', ')}; got '${name}'`,
    );
  if (members.some((one) => one.name === name)) throw new UsageError(`${name} is already a member`);
};

/** @throws UsageError if the subcommand has no argument */
const requireOperand = ({ action, operand }: Arguments<'membership'>, expected: string): string => {
  if (operand === undefined) throw new UsageError(`membership ${action} needs ${expected}`);
  return operand;
};

/** The operand is a node name or a join request. */
type AddArguments = Arguments<'membership'> & { readonly operand: string };

export const add = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const operand = requireOperand(args, 'the name of the new node, or the join request printed by isochron join');
  const membership = await openMembership(context);
  const admin = loadAdministrator(context, args, membership);
  const addNode = isJoinRequest(operand) ? addFromJoinRequest : addWithNewKeys;
  return addNode(context, membership, admin, { ...args, operand });
};

/**
 * Adds a node that generated its own keys with `isochron join`.
 * @throws UsageError, JoinRequestError
 */
const addFromJoinRequest = (context: Context, membership: Membership, admin: Administrator, args: AddArguments) => {
  const { config } = membership.files;
  const { clusterId, member, systemKey } = decodeJoinRequest(args.operand);
  if (clusterId !== config.cluster || systemKey !== config.systemKey)
    throw new UsageError(
      `${member.name} is requesting to join cluster ${clusterId} with system key ${systemKey}, but this is cluster ${config.cluster} with system key ${config.systemKey}`,
    );
  if (args.mac !== undefined || (args.role ?? member.role) !== member.role)
    throw new UsageError(`${member.name}'s join request already specifies its role and MAC; omit --role and --mac`);
  const advice = 'create it with membership add <name> --role validator';
  if (member.role === 'validator') throw new UsageError(`a validator needs a share of the token key: ${advice}`);
  const { snapshot } = membership.present;
  assertNew(member.name, snapshot);
  return confirmAndReplace(context, membership, sign(context, membership, admin, withMember(snapshot, member)));
};

/**
 * Adds a node whose keys are generated here.
 * @throws UsageError
 */
const addWithNewKeys = async (context: Context, membership: Membership, admin: Administrator, args: AddArguments) => {
  const { files, present } = membership;
  const { operand: name, role } = args;
  if (role === undefined) throw new UsageError('membership add needs --role validator or --role device');
  assertNew(name, present.snapshot);
  const given = parseMacOption('--mac', args.mac);
  const mac = given === undefined ? undefined : fromHex(given);
  const material = loadOrGenerateKeys(files, present.snapshot, { name, role, mac }, context.random);
  const server = role === 'validator' ? await planServer(context, args, membership, name) : undefined;
  const change = withMember(present.snapshot, { ...toPublicMember(material), addresses: server?.addresses ?? [] });
  if (role === 'validator') await rejectIfOutdated(membership, 'token_shares');
  const tokenKey =
    role === 'validator'
      ? await dealShares(membership, change.members, context.random, { keepsRoutes: true })
      : undefined;
  const next = sign(context, membership, admin, change, { tokenKey });
  const node = { ...material, groupShare: tokenKey?.shares.get(name) };
  const dir = clusterPaths(files.dir).node(name);
  const isRemote = !isLoopback(hostAndPort(server?.url ?? files.config.nats.url).host);
  const copyInstruction = `copy ${dir}/ to ${name}'s machine and start it there: sudo systemctl enable --now isochron@${name}, or isochron node ${name}`;
  const signers = tokenKey && { threshold: tokenKey.threshold, validators: tokenKey.shares.size };
  const thresholdHint = signers && thresholdAdvice(signers, (words) => commandFor(context, files.dir, words));
  return confirmAndReplace(context, membership, {
    ...next,
    drafts: [...next.drafts, ...newNodeDrafts(files, node, server)],
    next: [
      ...(isRemote ? [copyInstruction] : []),
      ...(thresholdHint === undefined ? [] : [`once ${name} is running: ${thresholdHint}`]),
    ],
    ...(!isRemote && { starts: { name, command: commandText(['node', dir]) } }),
    ...(signers && { notes: [`Tokens are now signed by ${signers.threshold} of ${signers.validators} validators.`] }),
  });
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
  const { files, present } = membership;
  const given = args.server;
  const url = given === undefined ? undefined : normalizeServerUrl(given);
  if (given !== undefined && (url === undefined || (url.startsWith('nats:') && !isLoopback(new URL(url).hostname))))
    throw new UsageError(`--server: expected a tls://host:port URL that the other machines can reach, got '${given}'`);
  const server = await planNewServer(files, present.snapshot, name, url, random);
  if (server !== undefined || files.config.nats.servers === undefined) return server;
  output.message(`${name} will not have its own nats-server; to give it one, use --server tls://host:port`);
  return undefined;
};

const removeOrRevoke = async (
  context: Context,
  args: Arguments<'membership'>,
  isRevoked: boolean,
): Promise<ExitCode> => {
  const name = requireOperand(args, 'a member name');
  const membership = await openMembership(context);
  const { files, present } = membership;
  const fields = (isRevoked ? withRevokedMember : withoutMember)(present.snapshot, name);
  const admin = loadAdministrator(context, args, membership);
  if (present.snapshot.members.every((one) => one.name !== name || one.role !== 'validator'))
    return confirmAndReplace(context, membership, sign(context, membership, admin, fields));
  // A departing validator still has its token key share, so the others need a new key.
  const outdated = (await findOutdatedNodes(membership, 'routes')).filter((one) => one !== 'host' && one !== name);
  if (outdated.length > 0) {
    const followUp = `${outdated.join(', ')}: restart with this version, then rotate the secrets that ${name} knows with ${commandText(['mat', 'redeal', files.dir])}`;
    return confirmAndReplace(context, membership, { ...sign(context, membership, admin, fields), next: [followUp] });
  }
  const { members } = fields;
  // Decide whether the other servers disconnect the departing server immediately. They wait if JetStream must first
  // move data off it.
  const disconnectsImmediately = isRevoked ? hasMajority(files, members) : !hasJetStream(files, name);
  const tokenKey = await dealShares(membership, members, context.random, { keepsRoutes: !disconnectsImmediately });
  const signed = sign(context, membership, admin, fields, { tokenKey });
  const { servers, url } = files.config.nats;
  const knowsRouteSecret = !disconnectsImmediately && servers !== undefined && !isLoopback(hostAndPort(url).host);
  const next = knowsRouteSecret ? [routeSecretHint(name, files.dir)] : [];
  return confirmAndReplace(context, membership, { ...signed, next });
};

const hasJetStream = ({ config }: ClusterFiles, name: string): boolean =>
  initialValidatorNames(config.nats.servers?.length ?? 0).includes(name);

/** Returns whether JetStream keeps its quorum if the servers of all non-members are disconnected at once. */
const hasMajority = ({ config }: ClusterFiles, members: readonly Pick<Member, 'name'>[]): boolean => {
  const first = initialValidatorNames(config.nats.servers?.length ?? 0);
  return 2 * first.filter((name) => members.some((one) => one.name === name)).length > first.length;
};

const routeSecretHint = (name: string, dir: string): string =>
  `${commandText(['mat', 'redeal', dir])}    # once a validator has logged jetstream_server_removed, because ${name} still knows the route secret`;

const removeMember = (context: Context, args: Arguments<'membership'>): Promise<ExitCode> =>
  removeOrRevoke(context, args, false);

const revokeMember = (context: Context, args: Arguments<'membership'>): Promise<ExitCode> =>
  removeOrRevoke(context, args, true);

/**
 * Distributes a membership that was signed elsewhere.
 * @throws MembershipError if it is not a valid successor of the current one
 */
const pushSigned = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const file = resolve(context.cwd, requireOperand(args, 'a signed membership file'));
  const membership = await openMembership(context);
  const { files, present } = membership;
  const next = readMembership(file, files.config, checkedSigningTime(context, membership));
  assertBuiltOn(next.snapshot, present.snapshot);
  isSuccessor(next.snapshot, present.snapshot);
  return confirmAndReplace(context, membership, { ...next, envelope: envelopeSchema.parse(next.envelope), drafts: [] });
};

/**
 * Signs the same members again with the same validity period. If the system key is available, the administrator
 * authorisation is also renewed for a year.
 * @throws FileError or UsageError if the expiry date would not change
 */
export const renew = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const next = sign(context, membership, loadAdministrator(context, args, membership), {});
  const { files, present } = membership;
  const expiresAtNs = expiryOf(present.snapshot);
  if (expiryOf(next.snapshot) > expiresAtNs) return confirmAndReplace(context, membership, next);
  const unchangedText = `the membership still expires on ${new Date(Number(expiresAtNs / nsPerMs)).toISOString().slice(0, 10)}, and nothing was signed`;
  const system = clusterPaths(files.dir).key('system');
  if (!existsSync(system))
    throw new FileError(system, '', `expected the system key, or --deputy files instead; ${unchangedText}`);
  throw new UsageError(
    `--admin-key: only the administrator key in this directory can be reauthorised; ${unchangedText}`,
  );
};

const nsPerMs = 1_000_000n;

/** Returns when the membership or the administrator authorisation expires, whichever is earlier. */
const expiryOf = ({ adminProof, expiresAtNs }: Snapshot): bigint =>
  expiresAtNs === undefined || expiresAtNs > adminProof.validToNs ? adminProof.validToNs : expiresAtNs;

/**
 * Generates operator and viewer keys.
 * @throws UsageError while servers on an earlier version are running
 */
const generateLoginKeys = async (
  { random }: Context,
  membership: Membership,
  changed: ExtensionField,
): Promise<LoginKeys> => {
  await rejectIfOutdated(membership, changed);
  const bytes = (length: number): Uint8Array => random.bytes(length);
  return { operator: generateNkey(bytes), viewer: generateNkey(bytes) };
};

/** Rotates the operator and viewer keys. The servers then reject the old ones. */
const rotateLogins = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const admin = loadAdministrator(context, args, membership);
  const userKeys = await generateLoginKeys(context, membership, 'logins');
  return confirmAndReplace(context, membership, sign(context, membership, admin, {}, { people: userKeys }));
};

/**
 * Rotates every key that a former administrator may know: administrator, operator, viewer and token keys. A new proof
 * from the system key invalidates all earlier administrators. Given an earlier membership file, it also undoes changes
 * that were made with a stolen key.
 */
const handOverCluster = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const { files, present } = membership;
  const from = args.operand;
  const userKeys = await generateLoginKeys(context, membership, 'routes');
  const admin = generateNkey((length) => context.random.bytes(length));
  const { members, revoked = [] } =
    from === undefined ? present.snapshot : readMembership(resolve(context.cwd, from), files.config).snapshot;
  const tokenKey = await dealShares(membership, members, context.random);
  const change = { members, revoked: revoked.slice(-revokedKeysMax) };
  const next = sign(context, membership, admin, change, { isHandOver: true, people: userKeys, tokenKey });
  const key = secretFile(clusterPaths(files.dir).key('admin'), `${admin.seed}\n`);
  const code = await confirmAndReplace(context, membership, { ...next, drafts: [key, ...next.drafts] });
  if (code === exitCodes.ok && membership.connection !== undefined) await warnAboutHolders(context);
  return code;
};

/** Maximum number of revoked keys to retain, so that the list cannot grow without bound. The oldest are dropped. */
const revokedKeysMax = 2_000;

/** Warns about holder keys that need a new signature, because a former administrator could have signed a forged one. */
const warnAboutHolders = async (context: Context): Promise<void> => {
  const { holdersToConfirm } = await import('../../delivery/status.ts');
  const names = await holdersToConfirm(context).catch(() => undefined);
  if (names?.length === 0) return;
  const holdersText = names === undefined ? 'Secret holders' : `These secret holders (${names.join(', ')})`;
  context.output.message(
    `${holdersText} will receive no new shares until you confirm their keys, which were signed by the previous administrator. Run isochron delivery holders, then isochron delivery register <name> for each`,
  );
};

// ── mat redeal ──────────────────────────────────────────────────────────────

export const redeal = async (context: Context, args: Arguments<'mat'>): Promise<ExitCode | undefined> => {
  const { globals, output, random } = context;
  const { dir } = findCluster({ ...context, globals: { ...globals, dir: args.operand ?? globals.dir } });
  const caller = { ...context, globals: { ...globals, dir } };
  const membership = await openMembership(caller);
  await rejectIfOutdated(membership, 'routes');
  const given = { ...membership, nowMs: checkedSigningTime(context, membership), threshold: args.threshold };
  const { next, redealt: redealResult } = await redealCluster(given, random);
  if (!(await confirm(context, `Create a new group key for ${dir}?`))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  const { nodes } = await replaceMembership(caller, membership, next);
  const running = membership.connection !== undefined;
  output.result({ ...redealResult, running, nodes: pushResultsJson(nodes) }, () =>
    redealText(context, redealResult, pushResultLines(nodes, running)),
  );
  return pushExitCode(nodes);
};

const redealText = (
  context: Context,
  { cluster, dir, overlapMs, restart, threshold, validators }: RedealResult,
  pushLines: readonly string[],
): string =>
  [
    `Cluster ${cluster} has a new group key: ${threshold} of ${validators} validators must sign each token.`,
    ...pushLines,
    ...(restart.length === 0
      ? ['Each validator receives its new key share with the membership.']
      : [
          `Restart the validators within ${overlapMs / 1_000} s; until then, tokens signed with either key are valid.`,
          'Next:',
          ...restart.map((name) => `  ${commandFor(context, dir, ['restart', name])}`),
        ]),
  ].join('\n');

export const changeActions = {
  add,
  remove: removeMember,
  revoke: revokeMember,
  push: pushSigned,
  renew,
  'new-logins': rotateLogins,
  'hand-over': handOverCluster,
};
