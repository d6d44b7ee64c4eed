/**
 * Subcommands that sign a new membership: `membership remove|revoke|push|renew|hand-over|new-logins`.
 *
 * Validators know two secrets that may have to be rotated with a change: their shares of the token key, which signs
 * admission tokens, and the route secret, with which their nats-servers authenticate each other. Changed files are
 * collected in `drafts`, and written only after the user has confirmed the change.
 */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { FileError, UsageError } from '../../../cluster/errors.ts';
import { clusterPaths, readMembership } from '../../../cluster/files/clusterFiles.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import { canWatchHandover, findShrinkObstacle } from '../../../cluster/membership/departure.ts';
import { type Membership, openMembership } from '../../../cluster/membership/members.ts';
import {
  findUndeliveredMembership,
  pushCommandWords,
  runsFromDirectory,
} from '../../../cluster/membership/undelivered.ts';
import { readMac } from '../../../protocol/mac.ts';
import { envelopeSchema } from '../../../protocol/membership/envelope.ts';
import {
  assertExtendsSnapshot,
  isSuccessor,
  withRemovedMember,
  withRevokedMember,
} from '../../../protocol/membership/successor.ts';
import { MembershipError, type Snapshot } from '../../../protocol/membership/types.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { add } from './add.ts';
import { applyDueSteps } from './apply.ts';
import { assertKeepsData, observeDeparture } from './departure.ts';
import { generateLoginKeys, signHandOver, withInheritedRevocations } from './handOver.ts';
import { warnAboutExposedKeys } from './keys.ts';
import { confirmAndApplyMembership, parameterLines } from './signedChange.ts';
import { checkedSigningTime, loadAdministrator, planValidatorChange, signChange } from './signing.ts';

/** @throws UsageError if the subcommand has no argument */
const requireOperand = ({ action, operand }: Arguments<'membership'>, expected: string): string => {
  if (operand === undefined) throw new UsageError(`membership ${action} needs ${expected}`);
  return operand;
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
    : 'A removed member is already locked out';
  const advice = `${lockoutText}. If a validator's removal is unfinished or was made with version 0.10 or earlier, revoke it at once with: ${command}`;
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
  const fields = (isRevoked ? withRevokedMember : withRemovedMember)(currentMembership.snapshot, name);
  const admin = loadAdministrator(context, args, membership);
  if (currentMembership.snapshot.members.every((member) => member.name !== name || member.role !== 'validator'))
    return confirmAndApplyMembership(context, membership, signChange(context, membership, admin, fields));
  const { plan, tokenKey } = await planValidatorChange(context, membership, fields);
  const departure = await observeDeparture(context, membership, isRevoked ? 'revoke' : 'remove', name);
  assertKeepsData(context, departure, args.acceptLoss);
  const obstacle = findShrinkObstacle(departure);
  if (obstacle !== undefined) throw new UsageError(obstacle);
  // A departing validator keeps its share of the token signing key, so that key must be rotated.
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
 * Signs the same members again with the same validity period, and with the parameters that were edited in
 * `isochron.json`. If the system key is available, the administrator authorisation is also renewed for a year.
 * @throws FileError or UsageError if neither the expiry date nor a parameter would change
 */
const renew = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const admin = loadAdministrator(context, args, membership);
  const nextMembership = signChange(
    context,
    membership,
    admin,
    {},
    { parameters: 'update', stored: membership.stored },
  );
  const { files, currentMembership } = membership;
  if (parameterLines(files, currentMembership.snapshot, nextMembership.snapshot).length > 0) {
    const notes = ['The nodes apply the new parameters by themselves. isochron status names those that have yet to.'];
    return confirmAndApplyMembership(context, membership, { ...nextMembership, notes });
  }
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

/** Rotates the operator, viewer and host keys. The servers then reject the old ones. */
const rotateCredentials = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const admin = loadAdministrator(context, args, membership);
  const userKeys = generateLoginKeys(context);
  return confirmAndApplyMembership(
    context,
    membership,
    signChange(context, membership, admin, {}, { people: userKeys }),
  );
};

/**
 * Rotates every key that a former administrator may know: administrator, operator, viewer, host, token and CA keys.
 * A new proof from the system key invalidates all earlier administrators. Given an earlier membership file, it also undoes changes
 * that were made with a stolen key.
 */
const handOverCluster = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  const rollbackMembershipFile = args.operand;
  const membersFrom =
    rollbackMembershipFile === undefined
      ? currentMembership.snapshot
      : readMembership(resolve(context.cwd, rollbackMembershipFile), files.config).snapshot;
  const { members, revoked = [] } = await withInheritedRevocations(context, membership, membersFrom);
  const change = { members, revoked: revoked.slice(-revokedKeysMax) };
  const nextMembership = await signHandOver(context, membership, change, { membersFrom });
  const code = await confirmAndApplyMembership(context, membership, nextMembership);
  if (code === exitCodes.ok && membership.connection !== undefined) await warnAboutStaleHolderSignatures(context);
  warnAboutExposedKeys(context, files.dir);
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
