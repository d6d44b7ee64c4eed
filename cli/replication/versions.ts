/** `isochron replicate versions` lists old versions of files, and `replicate restore` restores them. */

import { existsSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { shellQuote } from '../../cluster/commandText.ts';
import { UsageError } from '../../cluster/errors.ts';
import { type ControlReplies, callReplica } from '../../replication/process/controlApi.ts';
import { findReplicatedFolder, toReplicatedPath } from '../../replication/process/regionFile.ts';
import type { VersionView } from '../../replication/replica/status.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { bytesText, formatCount, plain } from '../render/text.ts';
import { dateMinuteText, localDate, parsePastTime, timeFormats, timeText } from '../times.ts';

/** A file identified by its synced folder and its path relative to that folder. */
export interface FileInFolder {
  readonly folder: string;
  readonly path: string;
}

/** Resolves a path relative to `folder` if that is given, and relative to the working directory otherwise. */
export const locateFile = (cwd: string, path: string, folder?: string): FileInFolder => {
  const file = resolve(cwd, folder ?? '.', path);
  // `findReplicatedFolder` searches upwards from its argument's parent. Appending a dummy name makes it check `file`
  // itself too.
  const root =
    folder === undefined ? (findReplicatedFolder(resolve(file, 'x')) ?? dirname(file)) : resolve(cwd, folder);
  return { folder: root, path: toReplicatedPath(root, file) };
};

const toWholeSeconds = (atMs: number): number => Math.floor(atMs / 1_000);

/**
 * Formats a time as `--at` accepts it. Milliseconds are included if another version was replaced in the same second.
 */
const formatReplacedAt = (
  { path, untilMs: replacedAtMs }: VersionView,
  allVersions: readonly VersionView[],
): string => {
  const versionsInSameSecond = allVersions.filter(
    (version) => version.path === path && toWholeSeconds(version.untilMs) === toWholeSeconds(replacedAtMs),
  );
  const time = timeText(replacedAtMs);
  return `${localDate(replacedAtMs)} ${versionsInSameSecond.length > 1 ? time : time.slice(0, 'HH:MM:SS'.length)}`;
};

const changeText = ({ region: replicaName, type }: VersionView): string => {
  if (replicaName === '') return '';
  return `${type === 'DELETE' ? 'deleted' : 'changed'} by ${replicaName}`;
};

const versionColumns = (allVersions: readonly VersionView[], path: string): readonly TableColumn<VersionView>[] => [
  { title: 'current until', text: (version) => formatReplacedAt(version, allVersions) },
  { title: 'replaced', text: changeText },
  { title: 'size', text: ({ size }) => bytesText(size), align: 'right' },
  { title: 'modified', text: ({ modifiedMs }) => dateMinuteText(modifiedMs) },
  ...(allVersions.every((version) => version.path === path)
    ? []
    : [{ title: 'file', text: (version: VersionView) => plain(version.path) }]),
  {
    title: '',
    text: ({ isHere: isStoredLocally }) => (isStoredLocally ? '' : 'on other computers'),
    colour: () => 'yellow',
  },
];

export const listVersions = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> => {
  const { cwd, output } = context;
  for (const pathArgument of requirePaths(args, 'versions')) {
    const { folder, path } = locateFile(cwd, pathArgument);
    const oldVersions = await callReplica(folder, { ask: 'versions', path }, context);
    if (output.json) for (const version of oldVersions) output.result(version, () => '');
    else if (oldVersions.length > 0)
      output.result(oldVersions, () => tableLines(versionColumns(oldVersions, path), oldVersions, output).join('\n'));
    const restoreCommand = `isochron replicate restore ${shellQuote(pathArgument.startsWith('-') ? `./${pathArgument}` : pathArgument)} --at <time>`;
    const noVersionsText = existsSync(resolve(cwd, pathArgument))
      ? 'has no earlier versions on this computer'
      : 'does not exist and has no old versions';
    output.message(
      oldVersions.length === 0
        ? `${plain(pathArgument)} ${noVersionsText}`
        : `restore a version with: ${restoreCommand}`,
    );
  }
};

const requirePaths = (args: Arguments<'replicate'>, subcommand: string): readonly string[] => {
  const { paths } = args;
  if (paths.length === 0) throw new UsageError(`replicate ${subcommand} needs a file or folder path`);
  return paths;
};

/** After this delay, a message says that the content is still being fetched from other replicas. */
const progressNoticeDelayMs = 5_000;

export const restorePaths = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> => {
  const { clock, cwd, output } = context;
  const paths = requirePaths(args, 'restore');
  const { at: timeOption } = args;
  if (timeOption === undefined)
    throw new UsageError(`restore needs --at and a time, such as ${timeFormats}; see: isochron replicate versions`);
  const atMs = parsePastTime(timeOption, clock.now());
  if (atMs === undefined) throw new UsageError(`--at: expected a time such as ${timeFormats}, got '${timeOption}'`);
  let isComplete = true;
  const { removeLater } = args;
  for (const pathArgument of paths) {
    const { folder, path } = locateFile(cwd, pathArgument);
    const destination = resolveDestination(context, args, folder);
    const target = { path, atMs, ...(destination === undefined ? {} : { to: destination }) };
    if (args.dryRun) {
      showPreview(
        context,
        pathArgument,
        await callReplica(folder, { ask: 'preview', ...target }, context),
        removeLater,
      );
      continue;
    }
    const timer = clock.after(progressNoticeDelayMs, () => output.message('waiting for file contents from other replicas'));
    const request = callReplica(
      folder,
      { ask: 'restore', ...target, ...(removeLater ? { removeLater } : {}) },
      context,
    );
    const result = await request.finally(() => clock.cancel(timer));
    for (const filePath of result.restored) output.result({ restored: filePath }, () => plain(filePath));
    for (const filePath of result.coming)
      output.result({ coming: filePath }, () => `${plain(filePath)}  (downloading from the server)`);
    for (const failure of result.failed) output.warn(`${plain(failure.path)}: not restored: ${failure.reason}`);
    for (const filePath of result.removed)
      output.result(
        { removed: filePath },
        () => `${plain(filePath)}  (added later; removed and kept as an old version)`,
      );
    if (result.newer.length > 0)
      output.message(
        `${formatCount(result.newer.length, 'file')} written later and left unchanged: ${abbreviatedList(result.newer)}`,
      );
    if (result.isNewer)
      output.message(`${plain(pathArgument)}: no version is that old, so the oldest known version was used`);
    if (result.same > 0) output.message(`${formatCount(result.same, 'file')} unchanged since then`);
    isComplete &&= result.failed.length === 0;
  }
  return isComplete ? exitCodes.ok : exitCodes.failure;
};

/** Prints what a restore would do, without changing anything. */
const showPreview = (
  { output }: Context,
  pathArgument: string,
  preview: ControlReplies['preview'],
  removesNewerFiles: boolean,
): void => {
  const {
    changed: changedPaths,
    later: newerPaths,
    missing: missingPaths,
    repositories,
    same: unchangedCount,
  } = preview;
  const lines = [
    ...missingPaths.map((path) => ['would come back', path] as const),
    ...changedPaths.map((path) => ['would be as it was', path] as const),
    ...newerPaths.map((path) => [removesNewerFiles ? 'would go: came later' : 'would stay: came later', path] as const),
    ...repositories.map((path) => ['would stay: git has its own history', path] as const),
  ];
  for (const [plannedAction, path] of lines)
    output.result({ would: plannedAction, path }, () => `${previewLabels[plannedAction]}  ${plain(path)}`);
  if (unchangedCount > 0) output.message(`${formatCount(unchangedCount, 'file')} unchanged since then`);
  if (lines.length === 0) output.message(`${plain(pathArgument)} has not changed since then`);
};

/** The text label for each planned action. The keys are the values of the `would` field in the JSON output. */
const previewLabels = {
  'would come back': 'would recreate',
  'would be as it was': 'would revert',
  'would go: came later': 'would remove (added later)',
  'would stay: came later': 'would keep (added later)',
  'would stay: git has its own history': 'would keep (git has its own history)',
};

const listedPathsMax = 5;
const abbreviatedList = (paths: readonly string[]): string =>
  [...paths.slice(0, listedPathsMax).map(plain), ...(paths.length > listedPathsMax ? ['…'] : [])].join(', ');

/**
 * Resolves `--to` to a path relative to the synced folder, or to an absolute path if it lies outside.
 * @throws UsageError
 */
const resolveDestination = ({ cwd }: Context, args: Arguments<'replicate'>, folder: string): string | undefined => {
  const { to: destination } = args;
  if (destination === undefined) return undefined;
  if (args.paths.length > 1) throw new UsageError('--to takes one file or folder');
  const path = toReplicatedPath(folder, resolve(cwd, destination));
  if (path === '') throw new UsageError(`--to: expected a path other than ${folder} itself`);
  if (!`${path}/`.startsWith('../')) return path;
  if (args.removeLater)
    throw new UsageError('--remove-later cannot be used when --to points outside the synced folder');
  return resolve(cwd, destination);
};
