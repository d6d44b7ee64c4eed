/** `isochron membership` shows the members of a cluster. Subcommands that change them are in `membershipChange.ts`. */

import { existsSync, readdirSync } from 'node:fs';
import { askVerb } from '../../../bus/askVerb.ts';
import { commandText } from '../../../cluster/commandText.ts';
import type { OperatorConnection } from '../../../cluster/connect.ts';
import { findOutdatedBackup } from '../../../cluster/files/backup.ts';
import { clusterPaths, readClusterFiles, readClusterMembership } from '../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { wasRestoreUnconfirmed } from '../../../cluster/files/restoreRecord.ts';
import { commandFor, findCluster } from '../../../cluster/findCluster.ts';
import { isConfirmedByNodes, openMembership, saveNewestMembership } from '../../../cluster/membership/members.ts';
import { openNewestMembership } from '../../../cluster/membership/newestMembership.ts';
import { findUndeliveredMembership } from '../../../cluster/membership/undelivered.ts';
import { fixText } from '../../../cluster/status/health.ts';
import { gatherPresence, type MemberPresence } from '../../../cluster/status/presence.ts';
import { IsochronError } from '../../../protocol/errors.ts';
import { macText } from '../../../protocol/identity/identity.ts';
import { formatRfc3339Nano } from '../../../protocol/membership/envelope.ts';
import { describeDueRenewal } from '../../../protocol/membership/expiry.ts';
import type { Member, Snapshot } from '../../../protocol/membership/types.ts';
import type { VerbReply } from '../../../protocol/verbs.ts';
import type { Arguments, Handler } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { type TableColumn, tableLines } from '../../render/table.ts';
import { formatCount, plain } from '../../render/text.ts';

export const run: Handler<'membership'> = async (context, args) => {
  const { action } = args;
  const handler = await loadSubcommand(args);
  const code = await handler(await applyDeputyOption(context, args), args);
  if (action !== 'status') warnIfBackupOutdated(context);
  return code;
};

const loadSubcommand = async ({ action }: Arguments<'membership'>): Promise<Handler<'membership'>> => {
  if (action === 'show') return showMembership;
  if (action === 'status') return showStatus;
  return (await import('./membershipChange.ts')).changeActions[action];
};

/** Adds the system key to the context if `--deputy` was given. */
export const applyDeputyOption = async (
  context: Context,
  args: Pick<Arguments<'membership'>, 'deputy'>,
): Promise<Context> =>
  args.deputy.length === 0 ? context : (await import('./deputies.ts')).withRecoveredSystemKey(context, args);

/** Warns if the membership has changed since the last backup. It prints nothing if there has never been a backup. */
const warnIfBackupOutdated = (context: Context): void => {
  const files = readClusterFiles(findCluster(context).dir);
  const lastBackup = findOutdatedBackup(files.dir, readClusterMembership(files).snapshot);
  if (lastBackup === undefined) return;
  const backupCommand = commandFor(context, files.dir, [
    'backup',
    lastBackup.file,
    ...(lastBackup.forDeputies ? ['--for-deputies'] : []),
  ]);
  context.output.message(
    `The membership has changed since the last backup (${lastBackup.madeAt.slice(0, 10)}). Update it with: ${backupCommand}`,
  );
};

/** Warns if the validators lack the membership in the cluster directory, and returns whether they do. */
const warnIfUndelivered = async (context: Context, connection: OperatorConnection | undefined): Promise<boolean> => {
  if (connection === undefined) return false;
  const finding = await findUndeliveredMembership(connection);
  if (finding === undefined) return false;
  const fix = fixText(finding.fix, (words) => commandFor(context, connection.dir, words));
  context.output.warn(`${finding.cause}; ${fix}`);
  return true;
};

// ── Show ────────────────────────────────────────────────────────────────────

const showMembership = async ({ output, ...caller }: Context): Promise<undefined> => {
  // Only a restored directory waits for servers that may be down, because its membership is unconfirmed.
  const membership = await (wasRestoreUnconfirmed(findCluster(caller).dir) ? openNewestMembership : openMembership)(
    caller,
  );
  const { currentMembership, connection } = membership;
  const { snapshot } = currentMembership;
  if (saveNewestMembership(membership))
    output.message('The cluster directory had an older membership and has been updated.');
  await warnIfUndelivered({ output, ...caller }, connection);
  if (connection !== undefined && !(await isConfirmedByNodes(membership)))
    output.warn(
      'no validator responded, so this membership may be outdated; if the servers have moved, add --nats URL',
    );
  const { adminProof, clusterId, expiresAtNs, issuedAtNs, issuerPeerId, members, revoked = [], seq } = snapshot;
  const document = {
    cluster: clusterId,
    running: connection !== undefined,
    seq,
    issuedAt: formatRfc3339Nano(issuedAtNs),
    expiresAt: expiresAtNs === undefined ? null : formatRfc3339Nano(expiresAtNs),
    admin: issuerPeerId,
    adminUntil: formatRfc3339Nano(adminProof.validToNs),
    members: members.map(({ name, role, rank, mac, peerId, addresses }) => ({
      name,
      role,
      rank: rank ?? null,
      mac: macText(mac),
      peerId,
      addresses,
    })),
    revoked,
  };
  output.result(document, () =>
    [
      `Membership version ${seq} of cluster ${clusterId}, issued ${document.issuedAt}: ${formatCount(members.length, 'member')}, ${formatCount(revoked.length, 'revoked key')}.`,
      `The administrator authorisation is valid until ${document.adminUntil}.`,
      ...renewHint(snapshot, caller.clock.now()),
      '',
      ...tableLines(memberColumns, members, output),
    ].join('\n'),
  );
};

const memberColumns: readonly TableColumn<Member>[] = [
  { title: 'NAME', text: ({ name }) => name },
  { title: 'ROLE', text: ({ role }) => role },
  { title: 'RANK', text: ({ rank }) => String(rank ?? '-'), align: 'right' },
  { title: 'MAC', text: ({ mac }) => macText(mac), dropPriority: 2 },
  { title: 'KEY', text: ({ peerId }) => peerId, dropPriority: 1 },
];

const renewHint = (snapshot: Snapshot, nowMs: number): readonly string[] => {
  const dueRenewal = describeDueRenewal(snapshot, nowMs);
  if (dueRenewal === undefined) return [];
  return [`The ${dueRenewal}; renew it with keys/system.nk: ${commandText(['membership', 'renew'])}`];
};

// ── Status ──────────────────────────────────────────────────────────────────

/** Exits 0 if every node is healthy and all have the newest membership version. */
const showStatus = async ({ output, ...caller }: Context): Promise<ExitCode> => {
  const { files, currentMembership, connection } = await openMembership(caller);
  const members = currentMembership.snapshot.members.filter(({ role }) => role !== 'client');
  const [view, ...statuses] = await Promise.all([
    connection && gatherPresence({ bus: connection.bus, members }),
    ...members.map(({ name }) => fetchStatus(connection, name)),
  ]);
  const rows = statuses.map(
    (ownStatus, index): MemberRow => ({ name: members[index]?.name ?? '', ...ownStatus, seen: view?.members[index] }),
  );
  for (const hint of renewHint(currentMembership.snapshot, caller.clock.now())) output.message(hint);
  const removedNodes = listRemovedNodes(files.dir, currentMembership.snapshot);
  const names = removedNodes.map(({ name }) => name).join(', ');
  output.result({ cluster: files.config.cluster, nodes: [...rows, ...removedNodes] }, () =>
    [
      ...tableLines(statusColumns, rows, output),
      ...(names === '' ? [] : [`Former members that still have a directory here: ${names}`]),
    ].join('\n'),
  );
  if (await warnIfUndelivered({ output, ...caller }, connection)) return exitCodes.failure;
  const hashes = new Set(rows.map((row) => ('snapshot' in row ? row.snapshot?.hash : undefined)));
  return rows.every(({ state }) => state === 'healthy') && hashes.size === 1 ? exitCodes.ok : exitCodes.failure;
};

/** Returns the nodes that have a directory here but are no longer members. */
const listRemovedNodes = (dir: string, { members, seq }: Snapshot): readonly MemberRow[] => {
  const { node, nodes } = clusterPaths(dir);
  const memberNames = new Set(members.map(({ name }) => name));
  const reason = `membership version ${seq} does not list it`;
  return readdirSync(nodes)
    .filter((name) => existsSync(nodePaths(node(name)).config) && !memberNames.has(name))
    .map((name) => ({ name, state: 'unconfigured', reason, seen: undefined }));
};

const fetchStatus = async (connection: OperatorConnection | undefined, name: string): Promise<SelfReportedStatus> => {
  if (connection === undefined) return { state: 'silent', reason: 'the cluster is not running' };
  return askVerb(connection.bus, name, 'membership.status', {}).catch((error: unknown) => {
    if (!(error instanceof IsochronError)) throw error;
    return { state: 'silent', reason: error.message };
  });
};

type Status = VerbReply<'membership.status'>;

/** A node's reply to a status request. The state is `silent` if the node did not respond. */
type SelfReportedStatus = Status | { readonly state: 'silent' | 'unconfigured'; readonly reason: string };

/** A node's own status, combined with how the other nodes see it. */
type MemberRow = SelfReportedStatus & { readonly name: string; readonly seen: MemberPresence | undefined };

const presenceLabels: Readonly<Record<MemberPresence['state'], string>> = {
  here: 'online',
  busy: 'overloaded',
  hung: 'not responding',
  gone: 'unreachable',
  unknown: 'unknown',
};

const colours = { healthy: 'green', degraded: 'yellow', unconfigured: 'red', silent: 'red' } as const;

/** Formats the majority view and any dissenting observers: `unreachable (validator-2 sees it as online)`. */
const presenceText = ({ seen: presence }: MemberRow): string => {
  if (presence === undefined) return '-';
  const disagreeingObservers = Object.entries(presence.seenBy).filter(
    ([, state]) => state !== presence.state && state !== 'unknown',
  );
  const minorityViewText = disagreeingObservers
    .map(([observer, state]) => `${plain(observer)} sees it as ${presenceLabels[state]}`)
    .join(', ');
  const majorityStateLabel = presenceLabels[presence.state];
  return minorityViewText === '' ? majorityStateLabel : `${majorityStateLabel} (${minorityViewText})`;
};

const statusColumns: readonly TableColumn<MemberRow>[] = [
  { title: 'NAME', text: ({ name }) => name },
  { title: 'STATE', text: ({ state }) => state, colour: ({ state }) => colours[state] },
  { title: 'REACHES', text: (row) => ('online' in row ? `${row.online}/${row.members}` : '-'), align: 'right' },
  { title: 'VERSION', text: (row) => ('snapshot' in row ? String(row.snapshot?.seq ?? '-') : '-'), align: 'right' },
  { title: 'SEEN BY OTHERS', text: presenceText },
  { title: 'REASON', text: ({ reason }) => plain(reason ?? '') },
];
