/** Formats the status of a replica, for `replicate status` and for the messages of a running replica. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { cliProgramName, commandText } from '../../cluster/commandText.ts';
import type { ReplicaState } from '../../replication/messages/regionState.ts';
import { countOmittedProblems, listUnsynced, presenceOf } from '../../replication/messages/summary.ts';
import type { TransferProgress } from '../../replication/replica/context.ts';
import type { MassDeletion } from '../../replication/replica/massDeletion.ts';
import type { RegionStatus, RegionView } from '../../replication/replica/status.ts';
import { withProgramName } from '../hints.ts';
import { type TableColumn, type TableOptions, wrappedTableLines } from '../render/table.ts';
import { bytesText, formatCount, plain, progressBar, wrapHanging } from '../render/text.ts';
import { dateMinuteText, formatDuration } from '../times.ts';

const msPerSecond = 1_000;
const barWidth = 20;

/** Formats a summary such as `12 files, 3 to send, 1 conflict`. */
export const formatSyncSummary = (replica: ReplicaState & Partial<RegionStatus>): string =>
  [formatCount(replica.files, 'file'), ...listUnsynced(replica)].join(', ');

/** Formats a transfer such as `receiving ████░░░░ 12 of 40 MB film.mp4`. */
export const progressText = ({ bytes, doing: activity, of: totalBytes, path }: TransferProgress): string =>
  `${activity} ${progressBar(bytes / Math.max(1, totalBytes), barWidth)} ${bytesText(bytes)} of ${bytesText(totalBytes)}  ${plain(path)}`;

const replicaColumns = (localStatus: RegionStatus, nowMs: number): readonly TableColumn<RegionView>[] => [
  { title: 'computer', text: ({ region: replicaName }) => replicaName },
  {
    title: 'state',
    text: (replica) => {
      if (replica.isRunning && replica.outage !== undefined) return 'not syncing';
      if (replica === localStatus) return replica.isRunning ? 'this computer' : 'not running';
      const presence = presenceOf(replica);
      return presence === 'connected'
        ? presence
        : `${presence} for ${formatDuration(Math.max(0, nowMs - replica.atMs))}`;
    },
    colour: (replica) => (presenceOf(replica) === 'connected' && replica.outage === undefined ? 'green' : 'yellow'),
  },
  {
    title: 'behind',
    text: ({ lagSeconds }) => (lagSeconds > 0 ? formatDuration(lagSeconds * msPerSecond) : '-'),
    align: 'right',
  },
  // The last report from an offline computer may be out of date, so it is labelled "last seen".
  {
    title: 'files',
    text: (replica) =>
      presenceOf(replica) === 'connected' || replica === localStatus
        ? formatSyncSummary(replica)
        : `last seen with ${formatSyncSummary(replica)}`,
  },
];

const problemText = ({ path, remedy, text }: RegionStatus['troubles'][number]): string =>
  [`${path}: ${text}`, remedy && withProgramName(remedy, cliProgramName())]
    .filter((part) => part !== undefined)
    .join('. To fix it: ');

const formatOpenFile = ({
  by: userName,
  path,
  region: replicaName,
  sinceMs,
  state,
}: RegionStatus['open'][number]): string => {
  const user = userName === '' ? replicaName : `${userName} (${replicaName})`;
  const since = `since ${dateMinuteText(sinceMs)}`;
  if (state === 'left') return `${path} is no longer open: ${user}'s application crashed`;
  return `${path} is open: ${user}, ${since}${state === 'silent' ? '; that computer is now offline' : ''}`;
};

const lowStorageWarning = (freeBytes: number): string =>
  `the server has only ${bytesText(freeBytes)} of storage left; free some disk space, or raise its limit with ${commandText(['replicate', 'serve', '--room'])}`;

const evictionWarning = (untilMs: number): string =>
  `the server ran low on space, so it no longer has the old versions that were replaced up to ${dateMinuteText(untilMs)}; give it more space to keep the full history`;

const massDeletionText = (
  { bytes, fileCount, folder, id, sinceMs, syncedCount }: MassDeletion,
  root: string,
): string => {
  const syncedText = syncedCount === 0 ? '' : `, ${syncedCount} of which other computers have already lost`;
  return `mass deletion ${id} in ${join(root, folder)}, since ${dateMinuteText(sinceMs)}: ${formatCount(fileCount, 'file')} (${bytesText(bytes)})${syncedText}. To list them, add --dry-run to the command that restores them`;
};

export const keyRotationWarning = (folder: string): string =>
  `the server may know this group's key, because isochron 0.7 or earlier created it; a member with write access should run: ${commandText(['replicate', 'rotate-key', folder])}`;

interface StatusLayout extends TableOptions {
  readonly nowMs: number;
  readonly folder: string;
}

/** A selected subfolder is missing if it was mistyped, or renamed on another replica. */
const selectionText = (folder: string, subfolders: readonly string[]): string =>
  `only these paths are synced: ${subfolders.map((path) => (existsSync(join(folder, path)) ? path : `${path} (missing)`)).join(', ')}`;

/** `only` lists the subfolders that `--only` has selected. */
type FolderStatus = RegionStatus & { readonly only?: readonly string[] | undefined };

export const statusLines = (status: FolderStatus, { folder, nowMs, ...options }: StatusLayout): readonly string[] => {
  const {
    conflicts,
    failures,
    may: access,
    moving: transfers,
    open: openFiles,
    others: otherReplicas,
    server,
    share: syncGroup,
    troubles: problems,
    versions,
  } = status;
  const omittedCount = countOmittedProblems(status);
  const warnings = [
    ...failures,
    ...(status.massDeletion ? [massDeletionText(status.massDeletion, folder)] : []),
    ...otherReplicas.flatMap(({ outage, region }) =>
      outage === undefined ? [] : [`${region} cannot sync: ${outage}`],
    ),
    ...(status.needsKeyRotation ? [keyRotationWarning(folder)] : []),
    ...(access === 'read' ? [`this folder has read-only access to '${syncGroup}', so local changes are not sent`] : []),
    ...(server?.isNearlyFull ? [lowStorageWarning(server.freeBytes)] : []),
    ...(status.evictedUntilMs === undefined ? [] : [evictionWarning(status.evictedUntilMs)]),
    ...status.unstoredFiles.map(
      ({ path }) => `${path}: not on the server yet; leave a computer with this file online until it is uploaded`,
    ),
    ...problems.map(problemText),
    ...(omittedCount > 0 ? [`and ${formatCount(omittedCount, 'earlier problem')}`] : []),
    ...(conflicts > 0
      ? [`${formatCount(conflicts, 'conflict')} to resolve: ${commandText(['conflicts', 'list', folder])}`]
      : []),
  ];
  const limitText = versions.bytesMax === undefined ? '' : ` of at most ${bytesText(versions.bytesMax)}`;
  const versionsText = `${formatCount(versions.count, 'old version')} kept for ${formatDuration(versions.keptMs).replace(/(?<=d)00h$/, '')}: ${bytesText(versions.bytes)}${limitText}`;
  return [
    ...wrappedTableLines(replicaColumns(status, nowMs), [status, ...otherReplicas], options),
    ...(status.only === undefined ? [] : [plain(selectionText(folder, status.only))]),
    ...transfers.map(progressText),
    ...openFiles.map((openFile) => plain(formatOpenFile(openFile))),
    ...(versions.count > 0 ? [versionsText] : []),
    ...warnings
      .flatMap((text) =>
        options.width === undefined ? plain(text) : wrapHanging(plain(text), options.width, '', '  '),
      )
      .map((line) => options.paint('yellow', line)),
  ];
};
