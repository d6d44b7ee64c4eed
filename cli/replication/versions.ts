/** `isochron replicate versions` lists old versions of files, and `replicate restore` restores them. */

import { existsSync } from 'node:fs';
import { dirname, isAbsolute, resolve } from 'node:path';
import { shellQuote } from '../../cluster/commandText.ts';
import { UsageError } from '../../cluster/errors.ts';
import { describeDelivery, unsyncedRestoreText } from '../../replication/messages/summary.ts';
import { type ControlReplies, callReplica } from '../../replication/process/controlApi.ts';
import { findReplicatedFolder, toReplicatedPath } from '../../replication/process/regionFile.ts';
import type { VersionView } from '../../replication/replica/status.ts';
import { resultsMax } from '../../replication/replica/versionQueries.ts';
import type { Arguments } from '../arguments.ts';
import { confirm } from '../confirm.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { bytesText, formatCount, plain } from '../render/text.ts';
import { dateMinuteText, localDate, parsePastTime, timeFormats, timeText } from '../times.ts';

/** A file identified by its synced folder and its path relative to that folder. */
interface FileInFolder {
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

/** Formats a time as `--at` accepts it. With its milliseconds, the time selects exactly this version. */
const formatReplacedAt = ({ untilMs }: VersionView): string => `${localDate(untilMs)} ${timeText(untilMs)}`;

const changeText = ({ region: replicaName, type }: VersionView): string => {
  if (replicaName === '') return '';
  return `${type === 'DELETE' ? 'deleted' : 'changed'} by ${replicaName}`;
};

const locationLabels = { here: '', server: 'on the server', notFound: 'not found', unchecked: 'not checked' };

const unavailableLocations = ['notFound', 'unchecked'] as const;
const locationNotes = {
  notFound: 'the content is neither here nor on the server; a restore works only if another running computer has it',
  unchecked: 'the content is not here, and the server could not be asked; retry while isochron replicate is connected',
};

const versionColumns = (allVersions: readonly VersionView[], path: string): readonly TableColumn<VersionView>[] => [
  { title: 'current until', text: formatReplacedAt },
  { title: 'replaced', text: changeText },
  { title: 'size', text: ({ size }) => bytesText(size), align: 'right' },
  { title: 'modified', text: ({ modifiedMs }) => dateMinuteText(modifiedMs) },
  ...(allVersions.every((version) => version.path === path)
    ? []
    : [{ title: 'file', text: (version: VersionView) => plain(version.path) }]),
  {
    title: '',
    text: (version) => locationLabels[version.content],
    colour: (version) => (version.content === 'server' ? undefined : 'yellow'),
  },
];

export const listVersions = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> => {
  const { cwd, output } = context;
  for (const pathArgument of args.paths) {
    const { folder, path } = locateFile(cwd, pathArgument);
    const oldVersions = await callReplica(folder, { ask: 'versions', path }, context);
    if (output.json) for (const version of oldVersions) output.result(version, () => '');
    else if (oldVersions.length > 0)
      output.result(oldVersions, () => tableLines(versionColumns(oldVersions, path), oldVersions, output).join('\n'));
    for (const location of unavailableLocations)
      if (oldVersions.some((version) => version.content === location))
        output.message(`${locationLabels[location]}: ${locationNotes[location]}`);
    if (oldVersions.length === resultsMax) output.message(`only the latest ${resultsMax} versions are listed`);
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

/** After this delay, a message says that the content is still being fetched from other replicas. */
const progressNoticeDelayMs = 5_000;

export const restorePaths = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> => {
  const { clock, cwd, output } = context;
  const { at: timeOption, paths } = args;
  if (timeOption === undefined)
    throw new UsageError(`restore needs --at and a time, such as ${timeFormats}; see: isochron replicate versions`);
  const atMs = parsePastTime(timeOption, clock.now());
  if (atMs === undefined) throw new UsageError(`--at: expected a time such as ${timeFormats}, got '${timeOption}'`);
  const { deleted, removeLater } = args;
  const targets = paths.map((pathArgument) => {
    const { folder, path } = locateFile(cwd, pathArgument);
    const destination = resolveDestination(context, args, folder);
    const request = { path, atMs, ...(destination === undefined ? {} : { to: destination }) };
    return { folder, pathArgument, request: { ...request, ...(deleted && { deleted }) } };
  });
  let hasGaps = false;
  let isComplete = true;
  let isContentFound = true;
  for (const { folder, pathArgument, request } of targets) {
    const preview = await callReplica(folder, { ask: 'preview', ...request }, context);
    showGaps(context, preview);
    hasGaps ||= preview.gaps.length !== 0;
    if (removeLater && preview.isPartial) {
      output.warn('--remove-later will remove nothing, because some files from that time are unknown');
      isComplete = false;
    }
    const hasAllContent = unavailableLocations.every((location) => preview[location].length === 0);
    isContentFound &&= hasAllContent;
    if (args.dryRun) showPreview(context, pathArgument, preview, removeLater && hasAllContent && !preview.isPartial);
  }
  if (args.dryRun) return isContentFound ? exitCodes.ok : exitCodes.failure;
  // A restore outside the synced folder overwrites nothing, so it needs no confirmation.
  const changesFolder = targets.some(({ request }) => !isAbsolute(request.to ?? ''));
  if (hasGaps && changesFolder && !(await confirm(context, 'Restore anyway?'))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  for (const { folder, request } of targets) {
    const timer = clock.after(progressNoticeDelayMs, () =>
      output.message('waiting for file contents from the server or other replicas'),
    );
    const reply = callReplica(folder, { ask: 'restore', ...request, ...(removeLater && { removeLater }) }, context);
    const result = await reply.finally(() => clock.cancel(timer));
    showResult(context, result);
    if (changesFolder && result.restored.length + result.removed.length > (result.unsynced?.length ?? 0))
      output.message(describeDelivery(await callReplica(folder, { ask: 'status' }, context)));
    const hasKeptLaterFiles = removeLater && result.newer.length > 0;
    if (hasKeptLaterFiles) output.warn('files added later were kept, because the restore is incomplete');
    if (hasKeptLaterFiles || result.failed.length > 0 || result.gaps.some(({ cause }) => cause === 'missing'))
      isComplete = false;
  }
  return isComplete ? exitCodes.ok : exitCodes.failure;
};

const showGaps = ({ output }: Context, { gaps }: ControlReplies['preview']): void => {
  for (const { cause, paths, text } of gaps) {
    const names = abbreviatedList(paths.map((path) => path || 'the whole folder'));
    const countNote = paths.length > listedPathsMax ? ` (${formatCount(paths.length, 'path')})` : '';
    output.warn(`the history of ${names}${countNote} is incomplete: ${text}`);
    if (output.json) output.result({ gap: cause, text, paths }, () => '');
  }
};

export const showResult = ({ output }: Context, result: ControlReplies['restore']): void => {
  for (const path of result.restored) output.result({ restored: path }, () => plain(path));
  if (result.unsynced?.length) output.warn(`${abbreviatedList(result.unsynced)}: ${unsyncedRestoreText}`);
  for (const { path, reason } of result.failed) output.warn(plain(`${path}: not restored: ${reason}`));
  for (const path of result.removed)
    output.result({ removed: path }, () => `${plain(path)}  (added later; removed and kept as an old version)`);
  if (result.newer.length > 0)
    output.message(
      `${formatCount(result.newer.length, 'file')} written later and left unchanged: ${abbreviatedList(result.newer)}`,
    );
  if (result.same > 0) output.message(`${formatCount(result.same, 'file')} unchanged since then`);
};

/** Prints what a restore would do, without changing anything. */
export const showPreview = (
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
    ...preview.notFound.map((path) => ['content not found', path] as const),
    ...preview.unchecked.map((path) => ['content not checked', path] as const),
    ...newerPaths.map((path) => [removesNewerFiles ? 'would go: came later' : 'would stay: came later', path] as const),
    ...repositories.map((path) => ['would stay: git has its own history', path] as const),
  ];
  for (const [plannedAction, path] of lines)
    output.result({ would: plannedAction, path }, () => `${previewLabels[plannedAction]}  ${plain(path)}`);
  for (const location of unavailableLocations) {
    const count = preview[location]?.length ?? 0;
    if (count > 0) output.warn(`${formatCount(count, 'file')} ${locationLabels[location]}: ${locationNotes[location]}`);
  }
  if (unchangedCount > 0) output.message(`${formatCount(unchangedCount, 'file')} unchanged since then`);
  if (lines.length === 0 && preview.gaps.length === 0)
    output.message(`${plain(pathArgument)} has not changed since then`);
};

/** The text label for each planned action. The keys are the values of the `would` field in the JSON output. */
const previewLabels = {
  'would come back': 'would recreate',
  'would be as it was': 'would revert',
  'content not found': 'content not found',
  'content not checked': 'content not checked',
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
