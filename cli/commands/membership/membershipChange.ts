/**
 * Subcommands that sign a new membership: `membership add|remove|revoke|push|renew|hand-over|new-logins`.
 *
 * Validators know two secrets that may have to be rotated with a change: their shares of the token key, which signs
 * admission tokens, and the route secret, with which their nats-servers authenticate each other. Changed files are
 * collected in `drafts`, and written only after the user has confirmed the change.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isLoopback } from '../../../bus/nats/servers.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { FileError, UsageError } from '../../../cluster/errors.ts';
import { clusterPaths, readMembership } from '../../../cluster/files/clusterFiles.ts';
import { normalizeServerUrl } from '../../../cluster/files/configSchema.ts';
import { loadOrGenerateKeys, prepareNewNodeFiles } from '../../../cluster/files/newNode.ts';
import type { Administrator, LoginKeys } from '../../../cluster/files/nextMembership.ts';
import { hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import { planNewServer } from '../../../cluster/files/servers/newServer.ts';
import { thresholdAdvice } from '../../../cluster/files/tokenKey.ts';
import { secretFile } from '../../../cluster/files/write.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { canWatchHandover, findShrinkObstacle } from '../../../cluster/membership/departure.ts';
import { type Membership, openMembership } from '../../../cluster/membership/members.ts';
import {
  findUndeliveredMembership,
  pushCommandWords,
  runsFromDirectory,
} from '../../../cluster/membership/undelivered.ts';
import { fromHex, readMac } from '../../../protocol/bytes.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import { toPublicMember } from '../../../protocol/material.ts';
import { envelopeSchema } from '../../../protocol/membership/envelope.ts';
import { decodeJoinRequest, isJoinRequest } from '../../../protocol/membership/joinRequest.ts';
import {
  assertExtendsSnapshot,
  isSuccessor,
  withMember,
  withoutMember,
  withRevokedMember,
} from '../../../protocol/membership/successor.ts';
import {
  type ExtensionField,
  MembershipError,
  type Snapshot,
  validatorNamesOf,
} from '../../../protocol/membership/types.ts';
import { isName, reservedNames } from '../../../protocol/roles.ts';
import { defaultThreshold } from '../../../protocol/tokens/groupKey.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { parseMacOption } from '../../manifest/values.ts';
import { applyDueSteps } from './apply.ts';
import { assertKeepsData, observeDeparture } from './departure.ts';
import { confirmAndApplyMembership } from './signedChange.ts';
import {
  checkedSigningTime,
  findOutdatedNodes,
  loadAdministrator,
  observeThreshold,
  planValidatorChange,
  rejectIfOutdated,
  signChange,
} from './signing.ts';

/** Checks the name of a new member. ¶ @throws UsageError if the name is invalid, reserved or already in use */
const assertNameAvailable = (name: string, { members }: Snapshot): void => {
  if (!isName(name) || reservedNames.has(name))
    throw new UsageError(
      `expected a name of up to 32 characters from a-z, 0-9 and -, other than ${[...reservedNames].join(', ')}; got '${name}'`,
    );
  if (members.some((member) => member.name === name)) throw new UsageError(`${name} is already a member`);
};

/** @throws UsageError if the subcommand has no argument */
const requireOperand = ({ action, operand }: Arguments<'membership'>, expected: string): string => {
  if (operand === undefined) throw new UsageError(`membership ${action} needs ${expected}`);
  return operand;
};

/** The arguments of `membership add`, whose operand is a node name or a join request. */
type AddArguments = Arguments<'membership'> & { readonly operand: string };

const add = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const operand = requireOperand(args, 'the name of the new node, or the join request printed by isochron join');
  const membership = await openMembership(context);
  const admin = loadAdministrator(context, args, membership);
  if (args.server !== undefined && (isJoinRequest(operand) || args.role === 'device'))
    context.output.warn('--server has no effect, because only validators run a nats-server');
  if (args.threshold !== undefined && args.role !== 'validator')
    throw new UsageError('--threshold applies only when you add a validator');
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
  const { snapshot } = membership.currentMembership;
  assertNameAvailable(member.name, snapshot);
  return confirmAndApplyMembership(
    context,
    membership,
    signChange(context, membership, admin, withMember(snapshot, member)),
  );
};

/**
 * Adds a node whose keys are generated here.
 * @throws UsageError
 */
const addWithNewKeys = async (context: Context, membership: Membership, admin: Administrator, args: AddArguments) => {
  const { files, currentMembership } = membership;
  const { operand: name, role } = args;
  if (role === undefined) throw new UsageError('membership add needs --role validator or --role device');
  assertNameAvailable(name, currentMembership.snapshot);
  const macHex = parseMacOption('--mac', args.mac);
  const mac = macHex === undefined ? undefined : fromHex(macHex);
  const nodeKeys = loadOrGenerateKeys(files, currentMembership.snapshot, { name, role, mac }, context.random);
  const server = role === 'validator' ? await planServer(context, args, membership, name) : undefined;
  const change = withMember(currentMembership.snapshot, {
    ...toPublicMember(nodeKeys),
    addresses: server?.addresses ?? [],
  });
  if (role === 'validator') await rejectIfOutdated(membership, 'token_shares');
  const threshold = role === 'validator' ? await chooseThreshold(context, membership, args.threshold) : undefined;
  const { plan, tokenKey } =
    role === 'validator' ? await planValidatorChange(context, membership, { ...change, threshold }) : {};
  const nextMembership = signChange(context, membership, admin, change, { tokenKey });
  const node = { ...nodeKeys, groupShare: tokenKey?.shares.get(name) };
  const dir = clusterPaths(files.dir).node(name);
  if (nodeKeys.isReused)
    context.output.warn(
      `${name} gets its earlier keys from ${dir}, so its earlier machine can log in again. If that machine is not trusted, use another name, or follow up with: ${commandFor(context, files.dir, ['replace', name, '--revoke'])}`,
    );
  const isRemote = !isLoopback(hostAndPort(server?.url ?? files.config.nats.url).host);
  const copyInstruction = `copy ${dir}/ to ${name}'s machine and start it there: sudo systemctl enable --now isochron@${name}, or isochron node ${name}`;
  const signers = tokenKey && { threshold: tokenKey.threshold, validators: tokenKey.shares.size };
  const thresholdHint = signers && thresholdAdvice(signers, (words) => commandFor(context, files.dir, words));
  return confirmAndApplyMembership(context, membership, {
    ...nextMembership,
    drafts: [...nextMembership.drafts, ...prepareNewNodeFiles(files, node, server)],
    next: [
      ...(isRemote ? [copyInstruction] : []),
      ...(thresholdHint === undefined ? [] : [`once ${name} is running: ${thresholdHint}`]),
    ],
    followUp: plan && { admin, plan, newValidator: name },
    ...(!isRemote && { nodeToStart: { name, command: commandText(['node', dir]) } }),
    ...(signers && { notes: [`Tokens are now signed by ${signers.threshold} of ${signers.validators} validators.`] }),
  });
};

/** On a terminal, offers to raise a threshold of 1 once there are enough validators to tolerate a failure. */
const chooseThreshold = async (context: Context, membership: Membership, requestedThreshold: number | undefined) => {
  if (requestedThreshold === 1 || (await observeThreshold(membership)) !== 1) return requestedThreshold;
  if (requestedThreshold !== undefined) {
    await rejectIfOutdated(membership, 'storage');
    return requestedThreshold;
  }
  const validatorCount = validatorNamesOf(membership.currentMembership.snapshot).length + 1;
  const majority = defaultThreshold(validatorCount);
  if (majority === 1 || context.globals.yes || context.stdin.isTTY !== true) return undefined;
  if ((await findOutdatedNodes(membership, 'storage')).length > 0) return undefined;
  const offer = `Any one validator can sign tokens alone. Require ${majority} of ${validatorCount} from now on?`;
  return (await confirm(context, offer)) ? majority : undefined;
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

/** The membership has no record of former members, so their keys cannot be revoked by name. @throws MembershipError */
const assertStillMember = async (
  context: Context,
  { connection, files, currentMembership }: Membership,
  name: string,
): Promise<void> => {
  const names = currentMembership.snapshot.members.map((member) => member.name);
  if (names.includes(name)) return;
  const command = commandFor(context, files.dir, ['mat', 'redeal', '--revoke']);
  const mayBeUndelivered =
    connection === undefined
      ? !runsFromDirectory(files, currentMembership.snapshot)
      : (await findUndeliveredMembership(connection)) !== undefined;
  const lockoutText = mayBeUndelivered
    ? `An earlier revocation may not have reached the validators; send it with ${commandFor(context, files.dir, pushCommandWords(files.dir))}`
    : 'A revoked member and a removed device are already locked out';
  const advice = `${lockoutText}. If a validator was only removed, and may be in the wrong hands, run: ${command}`;
  throw new MembershipError(
    'MEMBERSHIP_UNKNOWN_MEMBER',
    'members',
    `expected a member name: ${names.join(', ')}. ${advice}`,
  );
};

const removeOrRevoke = async (
  context: Context,
  args: Arguments<'membership'>,
  { isRevoked }: { readonly isRevoked: boolean },
): Promise<ExitCode> => {
  const name = requireOperand(args, 'a member name');
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  if (readMac(name) !== undefined && currentMembership.snapshot.members.every((member) => member.name !== name))
    throw new UsageError(
      `expected a member name; to lock out an enrolled device, run: ${commandFor(context, files.dir, ['enrol', '--remove', name])}`,
    );
  const { tokenShares } = currentMembership.snapshot;
  if (!isRevoked && tokenShares?.formerHolders?.includes(name) && !tokenShares.sealed.has(name))
    throw new MembershipError(
      'MEMBERSHIP_UNKNOWN_MEMBER',
      'members',
      `${name} is already removed; finish the removal with: ${commandFor(context, files.dir, ['membership', 'apply'])}`,
    );
  if (isRevoked) await assertStillMember(context, membership, name);
  const fields = (isRevoked ? withRevokedMember : withoutMember)(currentMembership.snapshot, name);
  const admin = loadAdministrator(context, args, membership);
  if (currentMembership.snapshot.members.every((member) => member.name !== name || member.role !== 'validator'))
    return confirmAndApplyMembership(context, membership, signChange(context, membership, admin, fields));
  const { plan, tokenKey } = await planValidatorChange(context, membership, fields);
  const departure = await observeDeparture(context, membership, isRevoked ? 'revoke' : 'remove', name);
  assertKeepsData(context, departure, args.acceptLoss);
  const obstacle = findShrinkObstacle(departure);
  if (obstacle !== undefined) throw new UsageError(obstacle);
  // A departing validator keeps its share of the token signing key, so that key must be rotated.
  const outdatedNodes = (await findOutdatedNodes(membership, 'routes')).filter(
    (node) => node !== 'host' && node !== name,
  );
  if (outdatedNodes.length > 0) {
    const followUp = `${outdatedNodes.join(', ')}: restart with this version, then rotate the secrets that ${name} knows with ${commandText(['mat', 'redeal', files.dir])}`;
    return confirmAndApplyMembership(context, membership, {
      ...signChange(context, membership, admin, fields),
      next: [followUp],
    });
  }
  const signedMembership = signChange(context, membership, admin, fields, { tokenKey });
  const lowerThreshold = commandFor(context, files.dir, ['mat', 'redeal', '--threshold', '1']);
  const needsBoth = tokenKey.threshold === 2 && tokenKey.shares.size === 2;
  const notes = needsBoth
    ? [`Tokens now need both validators. To let each one sign alone, run: ${lowerThreshold}`]
    : [];
  return confirmAndApplyMembership(context, membership, {
    ...signedMembership,
    notes,
    followUp: { admin, plan, watchesHandover: plan.draining.length > 0 && canWatchHandover(departure) },
  });
};

const removeMember = (context: Context, args: Arguments<'membership'>): Promise<ExitCode> =>
  removeOrRevoke(context, args, { isRevoked: false });

const revokeMember = (context: Context, args: Arguments<'membership'>): Promise<ExitCode> =>
  removeOrRevoke(context, args, { isRevoked: true });

/**
 * Distributes a membership that was signed elsewhere.
 * @throws MembershipError if it is not a valid successor of the current one
 */
const pushSignedMembership = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const file = resolve(context.cwd, requireOperand(args, 'a signed membership file'));
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const nextMembership = readMembership(file, files.config, checkedSigningTime(context, membership));
  assertExtendsSnapshot(nextMembership.snapshot, currentMembership.snapshot);
  // `isSuccessor` is called because it throws for a conflicting membership. Its result is ignored, because pushing the
  // current membership again is allowed.
  isSuccessor(nextMembership.snapshot, currentMembership.snapshot);
  return confirmAndApplyMembership(context, membership, {
    ...nextMembership,
    envelope: envelopeSchema.parse(nextMembership.envelope),
    drafts: [],
  });
};

/**
 * Signs the same members again with the same validity period. If the system key is available, the administrator
 * authorisation is also renewed for a year.
 * @throws FileError or UsageError if the expiry date would not change
 */
const renew = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const nextMembership = signChange(context, membership, loadAdministrator(context, args, membership), {});
  const { files, currentMembership } = membership;
  const expiresAtNs = effectiveExpiryNs(currentMembership.snapshot);
  if (effectiveExpiryNs(nextMembership.snapshot) > expiresAtNs)
    return confirmAndApplyMembership(context, membership, nextMembership);
  const unchangedText = `the membership still expires on ${new Date(Number(expiresAtNs / nsPerMs)).toISOString().slice(0, 10)}, and nothing was signed`;
  const systemKeyFile = clusterPaths(files.dir).key('system');
  if (!existsSync(systemKeyFile))
    throw new FileError(systemKeyFile, '', `expected the system key, or --deputy files instead; ${unchangedText}`);
  throw new UsageError(
    `--admin-key: only the administrator key in this directory can be reauthorised; ${unchangedText}`,
  );
};

const nsPerMs = 1_000_000n;

/** Returns when the membership or the administrator authorisation expires, whichever is earlier. */
const effectiveExpiryNs = ({ adminProof, expiresAtNs }: Snapshot): bigint =>
  expiresAtNs === undefined || expiresAtNs > adminProof.validToNs ? adminProof.validToNs : expiresAtNs;

/**
 * Generates operator and viewer keys, and a host key unless a running node would ignore it.
 * @throws UsageError while nodes are running whose version would ignore `changedField`
 */
const generateLoginKeys = async (
  { output, random }: Context,
  membership: Membership,
  changedField: ExtensionField,
): Promise<LoginKeys> => {
  await rejectIfOutdated(membership, changedField);
  const randomBytes = (length: number): Uint8Array => random.bytes(length);
  const userKeys = { operator: generateNkey(randomBytes), viewer: generateNkey(randomBytes) };
  const outdatedNodes = await findOutdatedNodes(membership, 'host_login');
  if (outdatedNodes.length === 0) return { ...userKeys, host: generateNkey(randomBytes) };
  output.warn(
    `keys/host.nk stays valid, because an earlier version runs on ${outdatedNodes.join(', ')}; to replace that key too, upgrade them and repeat this command`,
  );
  return userKeys;
};

/** Rotates the operator, viewer and host keys. The servers then reject the old ones. */
const rotateCredentials = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const admin = loadAdministrator(context, args, membership);
  const userKeys = await generateLoginKeys(context, membership, 'logins');
  return confirmAndApplyMembership(
    context,
    membership,
    signChange(context, membership, admin, {}, { people: userKeys }),
  );
};

/**
 * Rotates every key that a former administrator may know: administrator, operator, viewer, host and token keys. A new
 * proof from the system key invalidates all earlier administrators. Given an earlier membership file, it also undoes changes
 * that were made with a stolen key.
 */
const handOverCluster = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const rollbackMembershipFile = args.operand;
  const userKeys = await generateLoginKeys(context, membership, 'routes');
  const admin = generateNkey((length) => context.random.bytes(length));
  const { members, revoked = [] } =
    rollbackMembershipFile === undefined
      ? currentMembership.snapshot
      : readMembership(resolve(context.cwd, rollbackMembershipFile), files.config).snapshot;
  const { tokenKey } = await planValidatorChange(context, membership, { members, rotatesSecrets: true });
  const change = { members, revoked: revoked.slice(-revokedKeysMax) };
  const nextMembership = signChange(context, membership, admin, change, {
    isHandOver: true,
    people: userKeys,
    tokenKey,
  });
  const adminKeyFile = secretFile(clusterPaths(files.dir).key('admin'), `${admin.seed}\n`);
  const code = await confirmAndApplyMembership(context, membership, {
    ...nextMembership,
    drafts: [adminKeyFile, ...nextMembership.drafts],
  });
  if (code === exitCodes.ok && membership.connection !== undefined) await warnAboutStaleHolderSignatures(context);
  return code;
};

/** Maximum number of revoked keys to retain, so that the list cannot grow without bound. The oldest are dropped. */
const revokedKeysMax = 2_000;

/**
 * Warns that the public keys of share holders must be signed again. The former administrator's signatures are no longer
 * trusted, because that administrator could have signed a forged key.
 */
const warnAboutStaleHolderSignatures = async (context: Context): Promise<void> => {
  const { holdersToConfirm } = await import('../../delivery/status.ts');
  // The hand-over has already succeeded, so if the holders cannot be listed, the warning just omits their names.
  const names = await holdersToConfirm(context).catch(() => undefined);
  if (names?.length === 0) return;
  const holdersText = names === undefined ? 'Secret holders' : `These secret holders (${names.join(', ')})`;
  context.output.message(
    `${holdersText} will receive no new shares until you confirm their keys, which were signed by the previous administrator. Run isochron delivery holders, then isochron delivery register <name> for each`,
  );
};

export const changeActions = {
  add,
  apply: applyDueSteps,
  remove: removeMember,
  revoke: revokeMember,
  push: pushSignedMembership,
  renew,
  'new-logins': rotateCredentials,
  'hand-over': handOverCluster,
};
