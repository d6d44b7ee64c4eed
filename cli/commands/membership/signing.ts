/** Plans a membership change and signs it with the administrator's key. Nothing is written or sent here. */
import { resolve } from 'node:path';
import { callerName } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import {
  type Administrator,
  readAdministrator,
  type SignedMembership,
  signNextMembership,
} from '../../../cluster/files/nextMembership.ts';
import { configuredServerNames } from '../../../cluster/files/servers/serverFile.ts';
import { type DealtShares, dealShares, readLocalThreshold } from '../../../cluster/files/tokenKey.ts';
import { fetchTokenThreshold, listOutdatedNodes, signingTime } from '../../../cluster/membership/heldMembership.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import { runsFromDirectory } from '../../../cluster/membership/undelivered.ts';
import { formatClockOffset } from '../../../cluster/status/view.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { type ChangeIntent, type ChangePlan, currentThreshold, planChange } from '../../../protocol/membership/plan.ts';
import { type ExtensionField, type SnapshotFields, validatorNamesOf } from '../../../protocol/membership/types.ts';
import { issuerClockSkewMs } from '../../../protocol/membership/verify.ts';
import { defaultThreshold } from '../../../protocol/tokens/groupKey.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';

export const observeThreshold = async ({ connection, currentMembership: { snapshot }, files }: Membership) =>
  currentThreshold(snapshot, undefined) ??
  readLocalThreshold(files.dir, snapshot) ??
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

/**
 * Returns the validators whose release is too old to support this membership field. The list includes `host` if the
 * `isochron up` process is too old as well.
 */
export const findOutdatedNodes = async (
  { connection, currentMembership }: Membership,
  changedField: ExtensionField,
): Promise<readonly string[]> =>
  connection === undefined ? [] : listOutdatedNodes(connection.bus, currentMembership, callerName(), changedField);

/** @throws UsageError while nodes are running that cannot apply the change */
export const rejectIfOutdated = async (membership: Membership, changedField: ExtensionField): Promise<void> => {
  const outdatedNodes = await findOutdatedNodes(membership, changedField);
  if (outdatedNodes.length === 0) return;
  throw new UsageError(
    `${outdatedNodes.join(', ')}: restart with this version first; an earlier version ${incompatibilityTextByField[changedField]}`,
  );
};

/**
 * For each membership field, the consequence for a node that is too old to support it. Release 0.3 added `logins` and
 * `token_shares`, release 0.4 added `routes`, and release 0.7 added `revocation`.
 */
const incompatibilityTextByField: Readonly<Record<ExtensionField, string>> = {
  logins: 'would not accept the new operator and viewer keys',
  token_shares: 'would not find its new share of the token key',
  routes: 'would not find the new nats-server route secret',
  revocation: 'would keep accepting the keys and tokens of a revoked member until they expire',
  host_login: 'would keep accepting the old keys/host.nk',
  storage: 'would neither move the stored data nor raise its token threshold while it is running',
  ca: 'trusts only the first CA, so it needs every link of the certificate chain',
  binding: 'reads its parameters from its own file',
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
