/** `isochron conflicts` lists, shows and resolves files that two replicas changed concurrently. */
import { resolve } from 'node:path';
import { shellQuote } from '../../cluster/commandText.ts';
import { describeDelivery } from '../../replication/messages/summary.ts';
import { callReplica } from '../../replication/process/controlApi.ts';
import { mergeCommand, reftableRecoveryCommand } from '../../replication/process/mergeCommand.ts';
import type { Conflict, ConflictVersion } from '../../replication/replica/status.ts';
import { resultsMax } from '../../replication/replica/versionQueries.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import type { ExitCode } from '../exitCodes.ts';
import { type DifferenceOptions, differenceLines } from '../render/differences.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { formatCount, plain } from '../render/text.ts';
import { timeText } from '../times.ts';
import { locateFile } from './versions.ts';

const columns: readonly TableColumn<ConflictVersion>[] = [
  { title: 'computer', text: ({ region: replicaName }) => replicaName },
  { title: 'modified', text: ({ atMs }) => timeText(atMs) },
  { title: 'type', text: ({ kind }) => kind },
  { title: 'bytes', text: ({ size }) => String(size), align: 'right' },
  { title: '', text: ({ isWinner }) => (isWinner ? 'in use' : ''), colour: () => 'green' },
];

const formatConflict = ({ git, path, reftable, versions: [winner, ...losers] }: Conflict): string => {
  if (reftable !== undefined)
    return `${plain(reftable.directory)}  git: using the branches from ${winner?.region}; the branches from ${losers.map(({ region: replicaName }) => replicaName).join(', ')} were set aside`;
  if (git === undefined)
    return `${plain(path)}  using the version from ${winner?.region}; conflicts with the version from ${losers.map(({ region: replicaName }) => replicaName).join(', ')}`;
  const otherCommitsText = git.others
    .map(({ name, region: replicaName }) => `the commit from ${replicaName} is on ${name}`)
    .join(', ');
  return `${plain(git.repository || '.')}  git: ${plain(git.branch)} has the commit from ${winner?.region}; ${plain(otherCommitsText)}`;
};

export const run = async (context: Context, args: Arguments<'conflicts'>): Promise<ExitCode | undefined> => {
  const { output } = context;
  const { action } = args;
  if (action === 'list') return listConflicts(context, args);
  const { folder, path } = locateFile(context.cwd, args.path ?? '', args.folder);
  if (action === 'show') return showConflict(context, folder, path);
  const { take: chosenReplica } = args;
  const resolution = await callReplica(
    folder,
    { ask: 'resolve', path, ...(chosenReplica === undefined ? {} : { take: chosenReplica }) },
    context,
  );
  const delivery = describeDelivery(await callReplica(folder, { ask: 'status' }, context));
  output.confirmation(resolution, () => `${plain(path)}: chose the version from ${resolution.region}; ${delivery}`);
  return undefined;
};

const listConflicts = async (context: Context, args: Arguments<'conflicts'>): Promise<undefined> => {
  const { cwd, output } = context;
  const folder = resolve(cwd, args.folder ?? '.', args.path ?? '.');
  const conflicts = await callReplica(folder, { ask: 'conflicts' }, context);
  for (const conflict of conflicts) output.result(conflict, () => formatConflict(conflict));
  if (conflicts.length === 0) output.message('no conflicts');
  if (conflicts.length === resultsMax) output.message(`only the first ${resultsMax} conflicts are listed`);
};

const showConflict = async (context: Context, folder: string, path: string): Promise<undefined> => {
  const { output } = context;
  const conflict = await callReplica(folder, { ask: 'conflict', path }, context);
  const recoveryCommand = conflict.reftable && reftableRecoveryCommand(folder, conflict.reftable);
  if (recoveryCommand !== undefined) {
    output.result(conflict, () => formatConflict(conflict));
    output.message(`add the other branches with: ${recoveryCommand}`);
    return;
  }
  if (conflict.git !== undefined) {
    output.result(conflict, () => formatConflict(conflict));
    output.message(`merge them with: ${mergeCommand(folder, conflict.git)}`);
    return;
  }
  output.result(conflict, (paint) =>
    [...tableLines(columns, conflict.versions, { paint }), ...formatDiffs(conflict, output)].join('\n'),
  );
  const resolveCommand = `isochron conflicts resolve ${shellQuote(resolve(folder, path))} --take <computer>`;
  output.message(`${formatCount(conflict.versions.length, 'version')}; choose one with: ${resolveCommand}`);
};

/** Compares each losing version with the one in use. */
const formatDiffs = ({ versions: [winner, ...losers] }: Conflict, options: DifferenceOptions): readonly string[] =>
  losers.flatMap((loser) => {
    if (winner === undefined) return [];
    // A deletion or a binary file has no text, so a diff is possible only if both versions have one.
    const isText = winner.text !== undefined && loser.text !== undefined;
    const left = { title: `${winner.region} (in use)`, text: winner.text ?? '' };
    const right = { title: loser.region, text: loser.text ?? '' };
    const lines = isText ? differenceLines(left, right, options) : undefined;
    return lines === undefined
      ? [winner, loser].flatMap((version) => formatFullVersion(version, options))
      : ['', ...lines];
  });

/** Prints a version in full when there is nothing to compare it with. */
const formatFullVersion = (
  { region: replicaName, text }: ConflictVersion,
  { paint }: DifferenceOptions,
): readonly string[] =>
  text === undefined ? [] : ['', paint('bold', `${replicaName}:`), ...text.trimEnd().split('\n').map(plain)];
