/** The steps common to all signed membership changes: show the plan, confirm, distribute and report the result. */

import { type ClusterFiles, clusterPaths } from '../../../cluster/files/clusterFiles.ts';
import type { SignedMembership } from '../../../cluster/files/nextMembership.ts';
import { commandFor } from '../../../cluster/findCluster.ts';
import type { PushResult } from '../../../cluster/membership/heldMembership.ts';
import {
  type Membership,
  type ReplaceResult,
  recheckDelivery,
  replaceMembership,
} from '../../../cluster/membership/members.ts';
import { adviceLines, planLines } from '../../../cluster/membership/planText.ts';
import { pushCommandWords } from '../../../cluster/membership/undelivered.ts';
import { formatNameList, problemSentences } from '../../../cluster/status/view.ts';
import { equalBytes } from '../../../protocol/crypto.ts';
import { toServerUrls } from '../../../protocol/membership/multiaddr.ts';
import { differingParameters, signedValues } from '../../../protocol/membership/signedParameters.ts';
import { diffMemberships, type MembershipDiff } from '../../../protocol/membership/successor.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';
import { type FollowUp, finishChange } from './finish.ts';
import { isRevocation, revocationWarnings } from './revocationWarnings.ts';

/** A signed membership that replaces the current one. */
export interface MembershipChange extends SignedMembership, FollowUp {
  /** Commands or instructions that the user must follow next. */
  readonly next?: readonly string[];
  /** New local nodes, which `host` starts if it is running. */
  readonly nodesToStart?: readonly { readonly name: string; readonly command: string }[];
  /** Consequences of the change that the diff does not show. */
  readonly notes?: readonly string[];
  /** A final line that describes what happens automatically. */
  readonly closingLine?: string;
  /** Whether the command succeeds even if the change is a revocation that no node has received. */
  readonly mayBeUndelivered?: boolean;
}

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

const parameterLines = ({ config }: ClusterFiles, before: Snapshot, after: Snapshot): readonly string[] => {
  const previous = signedValues(config, before.settings);
  const next = signedValues(config, after.settings);
  return differingParameters(previous, next).map(
    (name) => `  ~ ${name}: ${JSON.stringify(next[name])} instead of ${JSON.stringify(previous[name])}`,
  );
};

const adminLines = (before: Snapshot, after: Snapshot): readonly string[] => {
  if (before.issuerPeerId === after.issuerPeerId) return [];
  const isHandOver = (after.adminProof.generation ?? 0) > (before.adminProof.generation ?? 0);
  return [`  ~ signed by ${after.issuerPeerId}${isHandOver ? '; all earlier administrator keys become invalid' : ''}`];
};

/** Explains how absent members find the cluster again after a validator's address has gone. */
const lostAddressLines = (dir: string, before: Snapshot, after: Snapshot, absentNames: readonly string[]) => {
  const urlsOf = ({ members }: Snapshot) => members.flatMap(({ addresses }) => addresses.flatMap(toServerUrls));
  const remainingUrls = urlsOf(before).filter((url) => urlsOf(after).includes(url));
  if (absentNames.length === 0 || remainingUrls.length === urlsOf(before).length) return undefined;
  const names = formatNameList(absentNames);
  const remedy = `copy ${clusterPaths(dir).membership} into its node directory, and restart it`;
  return remainingUrls.length === 0
    ? [`  No remaining address is known to ${names}. For each node, ${remedy}.`]
    : [
        `  ${names} can return only through ${remainingUrls.join(' or ')}. If a node was already off before that address was assigned, ${remedy}.`,
      ];
};

const relayLines = ({ members }: Snapshot, pushResults: readonly PushResult[]): readonly string[] => {
  const { length } = members.filter(
    ({ name, role }) => role === 'device' && !pushResults.some(({ node }) => node === name),
  );
  return length === 0 ? [] : [`The validators pass it on to ${formatCount(length, 'device')}.`];
};

const describeChange = ({ currentMembership, files }: Membership, change: MembershipChange): string => {
  const lines = [
    ...formatDifference(diffMemberships(currentMembership.snapshot, change.snapshot)),
    ...(change.hasNewCa ? ["  ~ the CA of the nats-servers' certificates (ca.pem)"] : []),
    ...parameterLines(files, currentMembership.snapshot, change.snapshot),
    ...adminLines(currentMembership.snapshot, change.snapshot),
    ...(change.plan ? planLines(change.plan).map((line) => `  ${line}`) : []),
  ];
  const { seq } = change.snapshot;
  const isResent = equalBytes(currentMembership.snapshot.hash, change.snapshot.hash);
  const unchangedLine = isResent ? '  already saved; it will be sent to the nodes' : '  no changes to the members';
  const shownLines = lines.length === 0 ? [unchangedLine] : lines;
  return [`Membership version ${seq} of cluster ${files.config.cluster}:`, ...shownLines].join('\n');
};

/** Shows the difference, asks for confirmation, writes the files and sends the membership to the nodes. */
export const confirmAndApplyMembership = async (
  context: Context,
  membership: Membership,
  change: MembershipChange,
): Promise<ExitCode> => {
  const { output } = context;
  const { connection, files, currentMembership } = membership;
  const difference = diffMemberships(currentMembership.snapshot, change.snapshot);
  const { seq } = change.snapshot;
  output.message(describeChange(membership, change));
  if (!(await confirm(context, 'Replace the membership?'))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  const result = await replaceMembership(context, membership, change);
  const { hasHost, needsManualServerReload } = result;
  const exitCode = reportDelivery(context, membership, change, result);
  const isRunning = connection !== undefined;
  const nextLines = nextStepLines(
    { ...change, next: [...(change.next ?? []), ...(needsManualServerReload ? [serverHint(files.dir)] : [])] },
    hasHost,
  ).map((line) => output.rewriteCommands(line));
  const waits = change.waits === true;
  if (waits) output.message(nextLines.join('\n'));
  const outcome = await finishChange(
    context,
    { ...membership, connection: result.connection, currentMembership: change },
    change,
    result,
  );
  const finalResult = await recheckDelivery(membership, change.snapshot, result);
  const { isUndelivered, nodes: pushResults } = finalResult;
  const names = {
    added: difference.added.map(({ name }) => name),
    removed: difference.removed.map(({ name }) => name),
  };
  // Removed and re-keyed nodes may be disconnected before they can reply, so they are not reported as unreachable.
  const rekeyedNodes = difference.changed.filter(({ fields }) => fields.includes('peer_id')).map(({ name }) => name);
  const departingNodes = new Set([...names.removed, ...rekeyedNodes, change.newValidator]);
  const reportedResults = pushResults.filter(
    ({ node, error }) => error === null || !isUnreachable(error) || !departingNodes.has(node),
  );
  const absentNames = reportedResults.flatMap(({ error, node }) =>
    error !== null && isUnreachable(error) && !difference.changed.some(({ name }) => name === node) ? node : [],
  );
  const returnLines = lostAddressLines(files.dir, currentMembership.snapshot, change.snapshot, absentNames);
  output.result(
    { cluster: files.config.cluster, seq, running: isRunning, ...names, nodes: pushResultsJson(pushResults) },
    () =>
      [
        ...pushResultLines({ nodes: reportedResults, isUndelivered }, isRunning, returnLines),
        ...(isRunning && !isUndelivered ? relayLines(currentMembership.snapshot, pushResults) : []),
        ...(change.notes ?? []),
        ...(waits ? [] : nextLines),
        ...outcome.lines,
        ...(change.plan ? adviceLines(change.plan, (words) => commandFor(context, files.dir, words)) : []),
      ].join('\n'),
  );
  if (outcome.hasFailed) return exitCodes.failure;
  return isUndelivered ? exitCode : pushExitCode(pushResults);
};

/**
 * Warns about validators that do not enforce a change, and returns the exit code. A change that no node has received
 * fails only if it is a revocation or a repeated push, because scripts make other changes before they deploy the nodes.
 */
export const reportDelivery = (
  context: Context,
  { currentMembership: { snapshot: before }, files: { dir } }: Membership,
  next: MembershipChange,
  { isUndelivered, nodes: pushResults }: ReplaceResult,
): ExitCode => {
  const after = next.snapshot;
  for (const warning of [...revocationWarnings(before, after, pushResults), ...(next.warnings ?? [])])
    context.output.warn(warning);
  if (!isUndelivered) return pushExitCode(pushResults);
  context.output.warn(
    `the change is saved in ${dir}, but is not in effect on nodes that are already deployed. When a validator is reachable, and before you start a new or replaced node, run: ${commandFor(context, dir, pushCommandWords(dir))}`,
  );
  if (next.replacement !== undefined && !next.mayBeUndelivered)
    context.output.warn(`if all validators are lost, run: ${commandFor(context, dir, ['rebuild'])}`);
  return (isRevocation(before, after) && !next.mayBeUndelivered) || equalBytes(before.hash, after.hash)
    ? exitCodes.failure
    : pushExitCode(pushResults);
};

export const pushResultsJson = (pushResults: readonly PushResult[]) =>
  pushResults.map(({ node, taken, error }) => ({ node, taken, error }));

/** Describes how many nodes have the new membership, and why the others do not. */
export const pushResultLines = (
  { isUndelivered, nodes: pushResults }: Pick<ReplaceResult, 'isUndelivered' | 'nodes'>,
  isRunning: boolean,
  returnLines: readonly string[] = ['  Unreachable nodes will fetch it from the others when they reconnect.'],
): readonly string[] => [
  isUndelivered ? 'No node has confirmed the new membership.' : resultLine(pushResults, isRunning),
  ...pushProblemLines(pushResults, isUndelivered ? [] : returnLines),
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

const pushProblemLines = (pushResults: readonly PushResult[], returnLines: readonly string[]): readonly string[] => {
  const unreachable = pushResults.flatMap(({ node, error }) =>
    error !== null && isUnreachable(error) ? [{ name: node, problem: `${node} is not responding` }] : [],
  );
  return [
    ...problemSentences(unreachable).map((problem) => `  ${problem}`),
    ...(unreachable.length === 0 ? [] : returnLines),
    ...pushResults.flatMap(({ node, error }) =>
      error === null || isUnreachable(error) ? [] : `  ${node}: ${error.message}`,
    ),
  ];
};

const serverHint = (dir: string): string =>
  `copy ${clusterPaths(dir).natsConf} to the server's machine, and reload it there: nats-server --signal reload`;

const nextStepLines = (
  { closingLine, next: nextSteps = [], nodesToStart = [] }: MembershipChange,
  hasHost: boolean,
): readonly string[] => {
  if (closingLine !== undefined) return [closingLine];
  const names = nodesToStart.map(({ name }) => name);
  const startNotice =
    hasHost && names.length > 0 ? [`${formatNameList(names)} ${names.length === 1 ? 'is' : 'are'} starting now.`] : [];
  const startCommands = [
    ...nodesToStart.slice(0, 1).map(({ command }) => command),
    ...(names.length > 1 ? [`and likewise for ${formatNameList(names.slice(1))}`] : []),
  ];
  const commands = hasHost ? nextSteps : [...startCommands, ...nextSteps];
  return [...startNotice, ...(commands.length === 0 ? [] : ['Next:', ...commands.map((line) => `  ${line}`)])];
};
