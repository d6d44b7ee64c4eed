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
import { type Membership, openMembership } from '../../../cluster/membership/members.ts';
import { openNewestMembership } from '../../../cluster/membership/newestMembership.ts';
import {
  findUndeliveredMembership,
  pushCommandWords,
  runsFromDirectory,
} from '../../../cluster/membership/undelivered.ts';
import { readMac } from '../../../protocol/mac.ts';
import { envelopeSchema } from '../../../protocol/membership/envelope.ts';
import { isUnchangedError } from '../../../protocol/membership/plan.ts';
import { effectiveExpiryNs } from '../../../protocol/membership/signPlan.ts';
import { assertExtendsSnapshot, isSuccessor } from '../../../protocol/membership/successor.ts';
import { MembershipError } from '../../../protocol/membership/types.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { add } from './add.ts';
import { applyDueSteps } from './apply.ts';
import { warnAboutExposedKeys } from './keys.ts';
import { confirmAndApplyMembership } from './signedChange.ts';
import { checkedSigningTime, prepareChange } from './signing.ts';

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

const removeOrRevoke = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const { acceptLoss: acceptsLoss, action, operand: name = '' } = args;
  const kind = action === 'revoke' ? action : 'remove';
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  if (readMac(name) !== undefined && currentMembership.snapshot.members.every((member) => member.name !== name))
    throw new UsageError(
      `expected a member name; to lock out an enrolled device, run: ${commandFor(context, files.dir, ['enrol', '--remove', name])}`,
    );
  if (kind === 'revoke') await assertStillMember(context, membership, name);
  const change = await prepareChange(context, membership, { type: 'edit', edits: [{ kind, name }], acceptsLoss }, args);
  return confirmAndApplyMembership(context, membership, change);
};

/**
 * Distributes a membership that was signed elsewhere.
 * @throws MembershipError if it is not a valid successor of the current one
 */
const pushSignedMembership = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const file = resolve(context.cwd, args.operand ?? '');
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
  const change = await prepareChange(context, membership, { type: 'renew' }, args).catch((error: unknown) => {
    throw isUnchangedError(error) ? missingRenewalKeyError(membership) : error;
  });
  const notes = change.plan.onlyExtendsExpiry
    ? []
    : ['The nodes apply the new parameters by themselves. isochron status names those that have yet to.'];
  return confirmAndApplyMembership(context, membership, { ...change, notes });
};

const nsPerMs = 1_000_000n;

const missingRenewalKeyError = ({ currentMembership, files }: Membership): Error => {
  const expiry = new Date(Number(effectiveExpiryNs(currentMembership.snapshot) / nsPerMs));
  const unchangedText = `the membership still expires on ${expiry.toISOString().slice(0, 10)}, and nothing was signed`;
  const systemKeyFile = clusterPaths(files.dir).key('system');
  return existsSync(systemKeyFile)
    ? new UsageError(`--admin-key: only the administrator key in this directory can be reauthorised; ${unchangedText}`)
    : new FileError(systemKeyFile, '', `expected the system key, or --deputy files instead; ${unchangedText}`);
};

/** Rotates the operator, viewer and host keys. The servers then reject the old ones. */
const rotateCredentials = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const change = await prepareChange(context, membership, { type: 'newLogins' }, args);
  return confirmAndApplyMembership(context, membership, change);
};

/**
 * Rotates every key that a former administrator may know: administrator, operator, viewer, host, token and CA keys.
 * A new proof from the system key invalidates all earlier administrators. Given an earlier membership file, it also undoes changes
 * that were made with a stolen key.
 */
const handOverCluster = async (context: Context, args: Arguments<'membership'>): Promise<ExitCode> => {
  const membership = await openNewestMembership(context);
  const { operand: file } = args;
  const earlier = file === undefined ? undefined : readMembership(resolve(context.cwd, file), membership.files.config);
  const nextMembership = await prepareChange(context, membership, { type: 'handOver', from: earlier?.snapshot });
  const code = await confirmAndApplyMembership(context, membership, nextMembership);
  if (code === exitCodes.ok && membership.connection !== undefined) await warnAboutStaleHolderSignatures(context);
  if (code === exitCodes.ok && earlier !== undefined)
    context.output.message(
      "Enrolled devices are not part of the membership, so all enrolments remain. Search the validators' logs for audit entries of keys.enrol, and undo any that are not yours with isochron enrol --remove",
    );
  warnAboutExposedKeys(context, membership.files.dir);
  return code;
};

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
  remove: removeOrRevoke,
  revoke: removeOrRevoke,
  push: pushSignedMembership,
  renew,
  'new-logins': rotateCredentials,
  'hand-over': handOverCluster,
};
