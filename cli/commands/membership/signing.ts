/** Plans a membership change and signs it with the administrator's key. Nothing is written or sent here. */
import { resolve } from 'node:path';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { readLocalThreshold } from '../../../cluster/files/localThreshold.ts';
import {
  type Administrator,
  readAdministrator,
  type SignedMembership,
  signNextMembership,
} from '../../../cluster/files/nextMembership.ts';
import { configuredServerNames } from '../../../cluster/files/servers/serverFile.ts';
import { type DealtShares, dealShares } from '../../../cluster/files/tokenKey.ts';
import { fetchTokenThreshold, signingTime } from '../../../cluster/membership/heldMembership.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import { runsFromDirectory } from '../../../cluster/membership/undelivered.ts';
import { formatClockOffset } from '../../../cluster/status/view.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { type ChangeIntent, type ChangePlan, currentThreshold, planChange } from '../../../protocol/membership/plan.ts';
import { type SnapshotFields, validatorNamesOf } from '../../../protocol/membership/types.ts';
import { issuerClockSkewMs } from '../../../protocol/membership/verify.ts';
import { defaultThreshold } from '../../../protocol/tokens/groupKey.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';

export const observeThreshold = async ({ connection, currentMembership: { snapshot }, files }: Membership) =>
  currentThreshold(snapshot, undefined) ??
  readLocalThreshold(files, snapshot) ??
  (connection && (await fetchTokenThreshold(connection.bus, snapshot)));

/** Plans a change of the validators or of their secrets, and deals the new token key. */
export const planValidatorChange = async (
  { output, random }: Pick<Context, 'output' | 'random'>,
  membership: Membership,
  intent: ChangeIntent,
): Promise<{ readonly plan: ChangePlan; readonly tokenKey: DealtShares }> => {
  const { files } = membership;
  const { snapshot } = membership.currentMembership;
  const observedThreshold = await observeThreshold(membership);
  // A refusal would block a revocation, and a recovery from the custodians' files.
  const fallbackThreshold = defaultThreshold(validatorNamesOf(intent).length);
  if (observedThreshold === undefined && intent.threshold === undefined && !snapshot.signsAlone)
    output.warn(
      `the current token threshold is unknown, because no validator or node directory is available. This change sets it to ${fallbackThreshold}; to choose another, run isochron mat redeal --threshold`,
    );
  const facts = {
    configuredNames: configuredServerNames(files),
    isLocal: runsFromDirectory(files, snapshot),
    observedThreshold,
    fallbackThreshold,
  };
  const plan = planChange(snapshot, intent, facts);
  if (plan.secrets === undefined) throw new Error('the change affects no validator');
  return { plan, tokenKey: await dealShares(membership, intent.members, random, plan.secrets) };
};

const clockOffText = (localMs: number, referenceMs: number, reference: string): string =>
  `this machine's clock reads ${new Date(localMs).toISOString().slice(0, 16)} UTC, ${formatClockOffset(localMs - referenceMs)} ${reference}`;

/**
 * Returns the signing time in Unix ms, and tells the user if the local clock disagrees with the cluster.
 * @throws IsochronError with the code `CLOCK_OFF` if no outage can explain the difference
 */
export const checkedSigningTime = (
  { clock, output }: Context,
  { currentMembership, time: clusterTime }: Membership,
): number => {
  const localMs = clock.now();
  const nowMs = signingTime(localMs, clusterTime);
  const isClockOff = Math.abs(localMs - nowMs) > issuerClockSkewMs;
  if (isClockOff && clusterTime?.isUninterrupted) {
    const message = clockOffText(localMs, nowMs, 'the cluster; nothing was signed. Set the clock, then try again');
    throw new IsochronError('CLOCK_OFF', 409, message, { details: { offMs: localMs - nowMs } });
  }
  if (isClockOff) output.message(clockOffText(localMs, nowMs, 'the cluster time; the change is dated in cluster time'));
  const lastIssuedAtMs = Number(currentMembership.snapshot.issuedAtNs / 1_000_000n);
  if (clusterTime === undefined && lastIssuedAtMs > nowMs + issuerClockSkewMs)
    output.message(clockOffText(localMs, lastIssuedAtMs, 'the last membership change'));
  return nowMs;
};

export const signChange = (
  context: Context,
  membership: Membership,
  admin: Administrator,
  change: Partial<SnapshotFields>,
  extraOptions: Omit<Parameters<typeof signNextMembership>[0], 'admin' | 'currentMembership' | 'files' | 'nowMs'> = {},
): SignedMembership => {
  const { files, currentMembership } = membership;
  return signNextMembership(
    { files, currentMembership, admin, nowMs: checkedSigningTime(context, membership), ...extraOptions },
    change,
  );
};

export const loadAdministrator = (
  { cwd }: Context,
  args: Partial<Pick<Arguments<'membership'>, 'adminKey'>>,
  { files }: Membership,
): Administrator => {
  const keyFile = args.adminKey;
  return readAdministrator(keyFile === undefined ? clusterPaths(files.dir).key('admin') : resolve(cwd, keyFile));
};
