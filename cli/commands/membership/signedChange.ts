/** The steps common to all membership changes: sign, show the difference, confirm, distribute and report the result. */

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
import { commandFor } from '../../../cluster/findCluster.ts';
import { listOutdatedNodes, type PushResult, signingTime } from '../../../cluster/membership/heldMembership.ts';
import { type Membership, type ReplaceResult, replaceMembership } from '../../../cluster/membership/members.ts';
import { pushCommandWords } from '../../../cluster/membership/undelivered.ts';
import { formatClockOffset, problemSentences } from '../../../cluster/status/view.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { changeNeedsRecovery } from '../../../protocol/ledger/recovery.ts';
import { diffMemberships, type MembershipDiff } from '../../../protocol/membership/successor.ts';
import type { ExtensionField, Snapshot, SnapshotFields } from '../../../protocol/membership/types.ts';
import { issuerClockSkewMs } from '../../../protocol/membership/verify.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';
import { isRevocation, revocationWarnings } from './revocationWarnings.ts';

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
  storage: 'would not move the stored data',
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
  extraOptions: Partial<
    Pick<Parameters<typeof signNextMembership>[0], 'isHandOver' | 'people' | 'settings' | 'tokenKey'>
  > = {},
): SignedMembership => {
  const { files, currentMembership } = membership;
  return signNextMembership(
    { files, currentMembership, admin, nowMs: checkedSigningTime(context, membership), ...extraOptions },
    change,
  );
};

export interface ChangeOutcome {
  readonly isComplete: boolean;
  readonly text: string;
}

/** A signed membership that replaces the current one. */
export interface MembershipChange extends SignedMembership {
  /** Commands or instructions that the user must follow next. */
  readonly next?: readonly string[];
  /** A new local node, which `host` starts if it is running. */
  readonly nodeToStart?: { readonly name: string; readonly command: string };
  /** Consequences of the change that the diff does not show. */
  readonly notes?: readonly string[];
  /** A final line that describes what happens automatically. */
  readonly closingLine?: string;
  /** Waits for the effect of the change once it has been delivered. The command fails if that is incomplete. */
  readonly watch?: () => Promise<ChangeOutcome>;
}

export const loadAdministrator = (
  { cwd }: Context,
  args: Partial<Pick<Arguments<'membership'>, 'adminKey'>>,
  { files }: Membership,
): Administrator => {
  const keyFile = args.adminKey;
  return readAdministrator(keyFile === undefined ? clusterPaths(files.dir).key('admin') : resolve(cwd, keyFile));
};

const formatDifference = ({
  added,
  changed,
  hasNewGroupKey,
  hasNewHostKey,
  hasNewLogins,
  removed,
  revoked,
}: MembershipDiff): readonly string[] => [
  ...added.map(({ name, role }) => `  + ${name} (${role})`),
  ...removed.map(({ name, role }) => `  - ${name} (${role})`),
  ...changed.map(({ name, fields }) => `  ~ ${name}: ${fields.join(', ')}`),
  ...(revoked.length === 0 ? [] : [`  ! ${formatCount(revoked.length, 'key')} permanently revoked`]),
  ...(hasNewGroupKey ? ['  ~ the key that signs admission tokens'] : []),
  ...(hasNewLogins ? ['  ~ the operator and viewer keys'] : []),
  ...(hasNewHostKey ? ['  ~ the key of isochron up (keys/host.nk)'] : []),
];

const adminLines = (before: Snapshot, after: Snapshot): readonly string[] => {
  if (before.issuerPeerId === after.issuerPeerId) return [];
  const isHandOver = (after.adminProof.generation ?? 0) > (before.adminProof.generation ?? 0);
  return [`  ~ signed by ${after.issuerPeerId}${isHandOver ? '; all earlier administrator keys become invalid' : ''}`];
};

const recoveryLines = (context: Context, dir: string, before: Snapshot, after: Snapshot): readonly string[] => {
  if (!changeNeedsRecovery(before, after)) return [];
  return [
    `When every validator is running, resume the ledger with: ${commandFor(context, dir, ['ledger', 'recover'])}`,
  ];
};

/** Shows the difference, asks for confirmation, writes the files and sends the membership to all nodes. */
export const confirmAndApplyMembership = async (
  context: Context,
  membership: Membership,
  change: MembershipChange,
): Promise<ExitCode> => {
  const { output } = context;
  const { connection, files, currentMembership } = membership;
  const difference = diffMemberships(currentMembership.snapshot, change.snapshot);
  const lines = [...formatDifference(difference), ...adminLines(currentMembership.snapshot, change.snapshot)];
  const { seq } = change.snapshot;
  const shownLines = lines.length === 0 ? ['  no changes to the members'] : lines;
  output.message([`Membership version ${seq} of cluster ${files.config.cluster}:`, ...shownLines].join('\n'));
  if (!(await confirm(context, 'Replace the membership?'))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  const result = await replaceMembership(context, membership, change);
  const { hasHost, isUndelivered, needsManualServerReload, nodes: pushResults } = result;
  const exitCode = reportDelivery(context, membership, change.snapshot, result);
  const names = {
    added: difference.added.map(({ name }) => name),
    removed: difference.removed.map(({ name }) => name),
  };
  // Removed and re-keyed nodes may be disconnected before they can reply, so they are not reported as unreachable.
  const rekeyedNodes = difference.changed.filter(({ fields }) => fields.includes('peer_id')).map(({ name }) => name);
  const departingNodes = new Set([...names.removed, ...rekeyedNodes]);
  const reportedResults = pushResults.filter(
    ({ node, error }) => error === null || !isUnreachable(error) || !departingNodes.has(node),
  );
  const isRunning = connection !== undefined;
  const outcome = isUndelivered ? undefined : await change.watch?.();
  if (outcome?.isComplete === false) output.warn(outcome.text);
  output.result(
    { cluster: files.config.cluster, seq, running: isRunning, ...names, nodes: pushResultsJson(pushResults) },
    () =>
      [
        ...pushResultLines({ nodes: reportedResults, isUndelivered }, isRunning),
        ...(outcome?.isComplete ? [outcome.text] : []),
        ...(change.notes ?? []),
        ...nextStepLines(
          { ...change, next: [...(change.next ?? []), ...(needsManualServerReload ? [serverHint(files.dir)] : [])] },
          hasHost,
        ).map((line) => output.rewriteCommands(line)),
        ...recoveryLines(context, files.dir, currentMembership.snapshot, change.snapshot),
      ].join('\n'),
  );
  return outcome?.isComplete === false ? exitCodes.failure : exitCode;
};

/**
 * Warns about validators that do not enforce a change, and returns the exit code. A change that no node has received
 * fails only if it is a revocation or a repeated push, because scripts make other changes before they deploy the nodes.
 */
export const reportDelivery = (
  context: Context,
  { currentMembership: { snapshot: before }, files: { dir } }: Membership,
  after: Snapshot,
  { isUndelivered, nodes: pushResults }: ReplaceResult,
): ExitCode => {
  for (const warning of revocationWarnings(before, after, pushResults)) context.output.warn(warning);
  if (!isUndelivered) return pushExitCode(pushResults);
  context.output.warn(
    `the change is saved in ${dir}, but is not in effect on nodes that are already deployed. When a validator is reachable, and before you start a new or replaced node, run: ${commandFor(context, dir, pushCommandWords(dir))}`,
  );
  return isRevocation(before, after) || equalBytes(before.hash, after.hash)
    ? exitCodes.failure
    : pushExitCode(pushResults);
};

export const pushResultsJson = (pushResults: readonly PushResult[]) =>
  pushResults.map(({ node, taken, error }) => ({ node, taken, error }));

/** Describes how many nodes have the new membership, and why the others do not. */
export const pushResultLines = (
  { isUndelivered, nodes: pushResults }: Pick<ReplaceResult, 'isUndelivered' | 'nodes'>,
  isRunning: boolean,
): readonly string[] => [
  isUndelivered ? 'No node has confirmed the new membership.' : resultLine(pushResults, isRunning),
  ...pushProblemLines(pushResults, isUndelivered),
];

/**
 * Returns the exit code of a push. An unreachable node is not a failure, because it fetches the membership when it
 * reconnects.
 */
const pushExitCode = (pushResults: readonly PushResult[]): ExitCode =>
  pushResults.some(({ error }) => error !== null && !isUnreachable(error)) ? exitCodes.failure : exitCodes.ok;

const isUnreachable = ({ code }: { readonly code: string }): boolean =>
  code === 'NO_RESPONDERS' || code === 'ASK_TIMEOUT';

const resultLine = (pushResults: readonly PushResult[], isRunning: boolean): string => {
  if (!isRunning)
    return 'The cluster is not running. Nodes that start from this directory will load the new membership.';
  const updatedCount = pushResults.filter(({ error }) => error === null).length;
  return `${updatedCount} of ${formatCount(pushResults.length, 'node')} have the new membership.`;
};

const pushProblemLines = (pushResults: readonly PushResult[], isUndelivered: boolean): readonly string[] => {
  const unreachable = pushResults.flatMap(({ node, error }) =>
    error !== null && isUnreachable(error) ? [{ name: node, problem: `${node} is not responding` }] : [],
  );
  return [
    ...problemSentences(unreachable).map((problem) => `  ${problem}`),
    ...(unreachable.length === 0 || isUndelivered
      ? []
      : ['  Unreachable nodes will fetch it from the others when they reconnect.']),
    ...pushResults.flatMap(({ node, error }) =>
      error === null || isUnreachable(error) ? [] : `  ${node}: ${error.message}`,
    ),
  ];
};

const serverHint = (dir: string): string =>
  `copy ${clusterPaths(dir).natsConf} to the server's machine, and reload it there: nats-server --signal reload`;

const nextStepLines = (
  { closingLine, next: nextSteps = [], nodeToStart }: MembershipChange,
  hasHost: boolean,
): readonly string[] => {
  if (closingLine !== undefined) return [closingLine];
  const startNotice = nodeToStart !== undefined && hasHost ? [`${nodeToStart.name} is starting now.`] : [];
  const commands = nodeToStart === undefined || hasHost ? nextSteps : [nodeToStart.command, ...nextSteps];
  return [...startNotice, ...(commands.length === 0 ? [] : ['Next:', ...commands.map((line) => `  ${line}`)])];
};
