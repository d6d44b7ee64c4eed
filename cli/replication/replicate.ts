/** `isochron replicate` keeps a folder in sync with its other replicas, and dispatches the subcommands. */

import { resolve } from 'node:path';
import { shellQuote } from '../../cluster/commandText.ts';
import { UsageError } from '../../cluster/errors.ts';
import { selectedSubfolders } from '../../replication/disk/selectiveSync.ts';
import { callReplica } from '../../replication/process/controlApi.ts';
import { isReplicated } from '../../replication/process/regionFile.ts';
import { type Arguments, checkOperands, toCamelCase } from '../arguments.ts';
import type { Context } from '../context.ts';
import type { ExitCode } from '../exitCodes.ts';
import { collectOptions, findSubcommand } from '../manifest/spec.ts';
import { specOf } from '../manifest.ts';
import { checkMode } from '../modes.ts';
import { isService } from '../systemd/isService.ts';
import { isIgnoredInUnit } from '../systemd/legacyUnits.ts';
import { allowDeletions, undoDeletion } from './deletions.ts';
import { statusLines } from './statusText.ts';
import { joinGroup, syncFolder } from './sync.ts';
import { listVersions, restorePaths } from './versions.ts';

export const run = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> => {
  const firstArgument = args.folder;
  const folder = resolve(context.cwd, firstArgument);
  const [extraArgument] = args.paths;
  const subcommand = subcommands.get(firstArgument);
  const isFolder = extraArgument === undefined && shadowsSubcommand(firstArgument, folder);
  if (subcommand !== undefined && !isFolder) {
    checkUsage(context, args, firstArgument);
    return subcommand(context, args);
  }
  if (extraArgument !== undefined) throw new UsageError(extraArgumentText(firstArgument, extraArgument));
  if (isUnconfiguredFolder(context, args, folder)) throw new UsageError(gettingStartedText(firstArgument));
  checkUsage(context, args, undefined);
  return syncFolder(context, args, folder);
};

type OptionKey = keyof Arguments<'replicate'>;

/**
 * Checks the operands, and the options that belong to other subcommands. The parser leaves both unchecked, because the
 * first argument may be a folder with a subcommand's name.
 * @throws UsageError
 */
const checkUsage = (context: Context, args: Arguments<'replicate'>, word: string | undefined): void => {
  const spec = specOf('replicate');
  const subcommand = findSubcommand(spec, word);
  if (subcommand !== undefined) checkOperands(spec.name, subcommand, args.paths);
  const { options = [] } = subcommand ?? spec;
  const foreignNames = collectOptions(spec)
    .map(({ name }) => name)
    .filter((name) => options.every((option) => option.name !== name));
  const isUnit = subcommand === undefined && isService(context);
  checkMode('replicate', args, {
    text: `with replicate ${subcommand?.name ?? '<folder>'}`,
    refuses: foreignNames.filter((name) => !(isUnit && isIgnoredInUnit(name))).map(toCamelCase) as OptionKey[],
  });
};

/**
 * Returns whether the first argument is a folder that happens to have a subcommand's name. Such folders must keep
 * working, because they may predate the subcommand: release 0.1 had only `status`.
 */
const shadowsSubcommand = (firstArgument: string, folder: string): boolean =>
  firstArgument !== 'status' && isReplicated(folder);

/** Returns whether the folder is not synced yet and no option specifies a replica name, cluster or server. */
const isUnconfiguredFolder = ({ env, globals }: Context, args: Arguments<'replicate'>, folder: string): boolean =>
  !isReplicated(folder) &&
  [args.region, globals.dir, globals.nats, env.ISOCHRON_NATS, env.NATS_URL].every((setting) => !setting);

const gettingStartedText = (firstArgument: string): string =>
  `${firstArgument} is not part of a sync group yet. To join one, paste the invitation command that you were sent. To create one, run this on a machine that stays on: isochron replicate serve`;

/** Explains extra arguments, which usually mean that the subcommand was misplaced or mistyped. */
const extraArgumentText = (firstArgument: string, secondArgument: string): string => {
  if (subcommands.has(secondArgument))
    return `the subcommand must come first: isochron replicate ${secondArgument} ${shellQuote(firstArgument)}`;
  const subcommandNames = [...subcommands.keys()].join(', ');
  return `replicate takes one folder, or a subcommand (${subcommandNames}); got '${firstArgument}' and '${secondArgument}'. Put quotes around a name that contains spaces`;
};

/** Returns the folder argument of a subcommand that applies to a whole folder. */
const resolveFolderArgument = ({ cwd }: Context, args: Arguments<'replicate'>): string =>
  resolve(cwd, args.paths[0] ?? '.');

const showStatus = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> => {
  const { clock, output } = context;
  const folder = resolveFolderArgument(context, args);
  const replicaStatus = {
    ...(await callReplica(folder, { ask: 'status' }, context)),
    only: selectedSubfolders(folder),
  };
  const layout = { width: output.width, nowMs: clock.now(), folder };
  output.result(replicaStatus, (paint) => statusLines(replicaStatus, { ...layout, paint }).join('\n'));
};

const restore = (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> =>
  args.deletion === undefined ? restorePaths(context, args) : undoDeletion(context, args, args.deletion);

const confirmDeletion = (context: Context, args: Arguments<'replicate'>): Promise<undefined> =>
  allowDeletions(context, resolveFolderArgument(context, args), args.deletion);

const serve = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> =>
  (await import('./serve.ts')).serve(context, args);

const listReplicas = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> =>
  (await import('./people.ts')).listReplicas(context, args);

const remove = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode> =>
  (await import('./people.ts')).removeReplica(context, args);

const rotateKey = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> =>
  (await import('./people.ts')).rotateKey(context, args);

const invite = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> =>
  (await import('./joining.ts')).printInvitation(context, args);

/** The subcommands, which take the place of the folder argument. `cli/manifest/folders.ts` has their help. */
const subcommands: ReadonlyMap<string, typeof run> = new Map(
  Object.entries({
    serve,
    status: showStatus,
    invite,
    join: joinGroup,
    people: listReplicas,
    remove,
    'rotate-key': rotateKey,
    versions: listVersions,
    restore,
    'allow-deletions': confirmDeletion,
  }),
);
