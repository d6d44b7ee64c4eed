/** Observes the cluster, has the planner plan a change, and signs the plan. Nothing is written or sent here. */
import { resolve } from 'node:path';
import { clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import { readLocalThreshold } from '../../../cluster/files/localThreshold.ts';
import { readRouteSecret } from '../../../cluster/files/membershipFiles.ts';
import {
  type Administrator,
  hasSystemKey,
  readAdministrator,
  type SignedMembership,
  signNextMembership,
} from '../../../cluster/files/nextMembership.ts';
import { clearRestoreRecord, readRestoredRank } from '../../../cluster/files/restoreRecord.ts';
import type { CertificateOptions } from '../../../cluster/files/servers/nextCertificates.ts';
import { listServers } from '../../../cluster/files/servers/serverFile.ts';
import { type DealtShares, dealShares } from '../../../cluster/files/tokenKey.ts';
import { nodeKeyNotice } from '../../../cluster/membership/adminCredentials.ts';
import { fetchTokenThreshold, signingTime } from '../../../cluster/membership/heldMembership.ts';
import type { Membership } from '../../../cluster/membership/members.ts';
import { awaitReports, fetchReports } from '../../../cluster/membership/placement.ts';
import { readSite } from '../../../cluster/membership/undelivered.ts';
import { formatClockOffset } from '../../../cluster/status/view.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import type { Intent } from '../../../protocol/membership/intent.ts';
import type { Observation, Reports } from '../../../protocol/membership/observation.ts';
import { type ChangePlan, planChange } from '../../../protocol/membership/plan.ts';
import { currentThreshold } from '../../../protocol/membership/secretsPlan.ts';
import { issuerClockSkewMs } from '../../../protocol/membership/verify.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';

export const observeThreshold = async ({ connection, currentMembership: { snapshot }, files }: Membership) =>
  currentThreshold(snapshot) ??
  readLocalThreshold(files, snapshot) ??
  (connection && (await fetchTokenThreshold(connection.bus, snapshot)));

/** Validators can take this long to reconnect and report after a machine has failed. */
const reportPolling = { intervalMs: 1_000, timeoutMs: 30_000 };

/** Waits for a report of the placement while only its lack would make the planner refuse. */
const observeDeparture = async (
  context: Context,
  { connection, currentMembership: { snapshot }, files }: Membership,
  preview: (reports: Reports) => ChangePlan,
): Promise<Reports> => {
  if (connection === undefined) return {};
  if (connection.usesNodeKey) context.output.warn(nodeKeyNotice);
  if (!connection.usesNodeKey && files.config.nats.servers !== undefined) {
    const isConclusive = (reports: Reports): boolean =>
      reports.storage !== undefined || preview(reports).losses.every(({ remedy }) => remedy === undefined);
    await awaitReports(context, connection.bus, snapshot, isConclusive, reportPolling);
  }
  return awaitReports(context, connection.bus, snapshot);
};

/** The nodes are asked only if the change concerns the validators, so that a hung one delays no other change. */
const observe = async (context: Context, membership: Membership, intent: Intent): Promise<Observation> => {
  const { connection, currentMembership, files, stored } = membership;
  const { snapshot } = currentMembership;
  const local: Observation = {
    ...readSite(files),
    savedServers: intent.servers && listServers(files.dir).map(({ file: { url }, name }) => ({ name, url })),
    directory: { file: files.config, stored },
    hasSystemKey: hasSystemKey(files),
  };
  const preview = (reports: Reports) =>
    planChange(snapshot, { ...intent, acceptsLoss: true }, { ...local, ...reports });
  const { departing, secrets } = preview({});
  if (secrets === undefined) return local;
  const reports =
    departing.length > 0 && intent.type === 'edit'
      ? await observeDeparture(context, membership, preview)
      : connection && (await fetchReports(connection.bus, snapshot));
  return {
    ...local,
    ...reports,
    threshold: await observeThreshold(membership),
    knowsRouteSecret: secrets.keepsRouteSecret && readRouteSecret(files.dir, snapshot) !== undefined,
    restoredRank: intent.type === 'edit' ? readRestoredRank(files.dir, snapshot) : undefined,
  };
};

export interface PreparedChange extends SignedMembership {
  readonly plan: ChangePlan;
  /** The signer, who is the new administrator after a hand-over. */
  readonly admin: Administrator;
  readonly tokenKey: DealtShares | undefined;
}

interface ChangeOptions extends Pick<CertificateOptions, 'renewal'>, Pick<Observation, 'survivor'> {
  /** The administrator's key file. Default: `keys/admin.nk`. */
  readonly adminKey?: string | undefined;
}

/** Plans and signs a change, and prints the plan's warnings. @throws the planner's refusal; FileError for a missing key */
export const prepareChange = async (
  context: Context,
  membership: Membership,
  intent: Intent,
  { adminKey, renewal, survivor }: ChangeOptions = {},
): Promise<PreparedChange> => {
  const { output, random } = context;
  const { currentMembership, files } = membership;
  const observation = { ...(await observe(context, membership, intent)), survivor };
  const plan = planChange(currentMembership.snapshot, intent, observation);
  if (plan.hasOutlivedBackup) clearRestoreRecord(files.dir);
  const generateKey = () => generateNkey((length) => random.bytes(length));
  const admin = plan.isHandOver ? generateKey() : loadAdministrator(context, { adminKey }, membership);
  const people = plan.replacesLogins
    ? { operator: generateKey(), viewer: generateKey(), host: generateKey() }
    : undefined;
  const tokenKey = plan.secrets && (await dealShares(membership, plan.fields.members, random, plan.secrets));
  const nowMs = checkedSigningTime(context, membership);
  const membersFrom = intent.type === 'handOver' ? intent.from : undefined;
  const certificates = { membersFrom, renewal, servers: intent.servers };
  const signed = signNextMembership(
    { files, currentMembership, admin, nowMs, people, tokenKey, ...certificates },
    plan,
  );
  for (const warning of plan.warnings) output.warn(warning);
  return { ...signed, admin, plan, tokenKey };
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

export const loadAdministrator = (
  { cwd }: Context,
  args: Partial<Pick<Arguments<'membership'>, 'adminKey'>>,
  { files }: Membership,
): Administrator => {
  const keyFile = args.adminKey;
  return readAdministrator(keyFile === undefined ? clusterPaths(files.dir).key('admin') : resolve(cwd, keyFile));
};
