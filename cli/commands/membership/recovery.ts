/** Authorises the current validators to continue a ledger that has lost its quorum. */
import { nextRecoveryStep, type RecoveryStep } from '../../../actors/ledger/recoveryStep.ts';
import { askVerb } from '../../../bus/askVerb.ts';
import type { Bus } from '../../../bus/bus.ts';
import { callerName } from '../../../cluster/connect.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { type Administrator, extractAdminProof, loadSystemKey } from '../../../cluster/files/nextMembership.ts';
import { ensurePermission, type Membership } from '../../../cluster/membership/members.ts';
import { errorText } from '../../../protocol/errors.ts';
import {
  encodeRecovery,
  needsSystemKey,
  RecoveryError,
  signRecovery,
  verifyRecovery,
} from '../../../protocol/ledger/recovery.ts';
import type { Envelope } from '../../../protocol/membership/envelope.ts';
import { validatorNamesOf } from '../../../protocol/membership/types.ts';
import { nkeySigner } from '../../../protocol/nkeys.ts';
import { delay } from '../../../timing/waiting.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { checkedSigningTime } from './signing.ts';

/**
 * How long to wait for the validators to respond, and then for the next block to be committed. It allows for a restart
 * and an election.
 */
const timeoutMs = 60_000;
const pollIntervalMs = 1_000;

/** `confirmed` means that the administrator has accepted a plan with this recovery. That never covers the system key. */
type Consent = 'ask' | 'confirmed';

/**
 * Signs the authorisation and asks for confirmation. Returns undefined if the user declines.
 * @throws FileError if the system key is needed but missing; RecoveryError if the key is not an administrator's
 */
const authorise = async (
  context: Context,
  membership: Membership,
  admin: Administrator,
  { plan, survivors }: Extract<RecoveryStep, { readonly type: 'authorise' }>,
  consent: Consent,
): Promise<Envelope | undefined> => {
  const { files, currentMembership } = membership;
  const { chain, set: validatorSet, voters, afterHeight } = plan;
  const remainingKeyCount = voters.filter(({ key }) => validatorSet.indexOf(key) >= 0).length;
  const names = validatorNamesOf(currentMembership.snapshot).join(', ');
  const isSystemKeyNeeded = needsSystemKey(validatorSet, survivors.withVotes);
  if (isSystemKeyNeeded && consent === 'confirmed')
    throw new RecoveryError('too few validators have their votes, so run isochron ledger recover with the system key');
  context.output.message(
    `The ledger has ${remainingKeyCount} of its ${validatorSet.validators.length} validator keys left. It will continue after block ${afterHeight} with ${names}.`,
  );
  for (const name of survivors.withoutVotes)
    context.output.warn(`${name} has its key but no stored votes, so it does not count as a survivor`);
  if (isSystemKeyNeeded)
    context.output.warn(
      `the former validators could have committed blocks after block ${afterHeight}, which would be abandoned; this recovery therefore also needs the system key`,
    );
  const cosigners = isSystemKeyNeeded ? [nkeySigner(loadSystemKey(files).seed)] : [];
  const isIssuer = admin.publicKey === currentMembership.snapshot.issuerPeerId;
  const adminProof =
    (isIssuer ? undefined : admin.proof) ??
    extractAdminProof(clusterPaths(files.dir).membership, currentMembership.envelope);
  const fields = { ...plan, adminProof, issuedAtMs: checkedSigningTime(context, membership) };
  const envelope = signRecovery(fields, [nkeySigner(admin.seed), ...cosigners]);
  verifyRecovery(encodeRecovery(envelope), validatorSet, { chain, systemKey: files.config.systemKey });
  return consent === 'confirmed' || (await confirm(context, 'Recover the ledger?')) ? envelope : undefined;
};

/**
 * Sends the authorisation to every validator, and returns the first error message. An error does not mean that the
 * recovery failed, because validators also reject the authorisation after a successful recovery.
 */
const distributeAuthorisation = async (
  bus: Bus,
  { currentMembership }: Membership,
  envelope: Envelope,
): Promise<string | undefined> => {
  const send = (name: string) =>
    askVerb(bus, name, 'ledger.recover', { envelope, by: callerName() }).then(
      () => undefined,
      (error: unknown) => `${name}: ${errorText(error)}`,
    );
  const failures = await Promise.all(validatorNamesOf(currentMembership.snapshot).map(send));
  return failures.find((failure) => failure !== undefined);
};

/**
 * Resolves once every validator can continue the ledger, or with undefined if the user declines.
 * @throws RecoveryError
 */
export const driveRecovery = async (
  context: Context,
  membership: Membership,
  admin: Administrator,
  consent: Consent,
) => {
  const { clock, output } = context;
  const { connection, currentMembership } = membership;
  if (connection === undefined) throw new RecoveryError('the cluster is not running; start its validators first');
  await ensurePermission(context, membership, 'ledger.recover');
  // Recovery first completes any half-committed block. That block may switch to a new validator set that has also lost
  // its keys, so each validator set needs its own authorisation.
  const authorisationsByValidatorSet = new Map<number, Envelope>();
  let deadlineMs = clock.elapsed() + timeoutMs;
  let lastReason = '';
  while (clock.elapsed() < deadlineMs) {
    const step = await nextRecoveryStep(connection.bus, currentMembership.snapshot);
    if (step.type === 'done') return { height: step.height, wasRecovered: authorisationsByValidatorSet.size > 0 };
    let reason = step.type === 'wait' ? step.reason : 'the validators have not committed the next block yet';
    if (step.type === 'authorise') {
      const { number: setNumber } = step.plan.set;
      const envelope =
        authorisationsByValidatorSet.get(setNumber) ?? (await authorise(context, membership, admin, step, consent));
      if (envelope === undefined) return undefined;
      if (!authorisationsByValidatorSet.has(setNumber)) deadlineMs = clock.elapsed() + timeoutMs;
      authorisationsByValidatorSet.set(setNumber, envelope);
      reason = (await distributeAuthorisation(connection.bus, membership, envelope)) ?? reason;
    }
    if (reason !== lastReason) output.message(`waiting: ${reason}`);
    lastReason = reason;
    await delay(clock, pollIntervalMs, context.signal);
  }
  throw new RecoveryError(lastReason);
};
