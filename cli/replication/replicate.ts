/** `isochron replicate` keeps a folder in sync with its other replicas, and dispatches the subcommands. */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { commandText, shellQuote } from '../../cluster/commandText.ts';
import { UsageError } from '../../cluster/errors.ts';
import { selectedSubfolders } from '../../replication/disk/selectiveSync.ts';
import { loadConflictStrategy } from '../../replication/process/conflictStrategy.ts';
import { callReplica } from '../../replication/process/controlApi.ts';
import { type PlannedAction, planDryRun } from '../../replication/process/dryRun.ts';
import { startReplica } from '../../replication/process/region.ts';
import {
  ensureReplicaConfig,
  isReplicated,
  needsKeyRotation,
  type ReplicaConfig,
  type ReplicaSettings,
  readOrBuildReplicaConfig,
  readReplicaConfig,
  saveShareKeys,
} from '../../replication/process/regionFile.ts';
import { replicationMetrics } from '../../replication/replica/status.ts';
import type { Coordinator } from '../../replication/server/coordinator.ts';
import { createDefaultLog } from '../../runtime/observability/log/defaultLog.ts';
import { createMetrics } from '../../runtime/observability/metrics/metrics.ts';
import { runtimeMetrics } from '../../runtime/observability/metrics/metricsTable.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { loginArguments } from '../loginOptions.ts';
import { formatCount, plain } from '../render/text.ts';
import { createReplicaInspector } from './inspector.ts';
import { SyncReporter } from './reporter.ts';
import { keyRotationWarning, statusLines } from './statusText.ts';
import { listVersions, restorePaths } from './versions.ts';

export const run = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> => {
  const firstArgument = args.folder;
  const folder = resolve(context.cwd, firstArgument);
  const [extraArgument] = args.paths;
  const subcommand = subcommands.get(firstArgument);
  const isFolder = extraArgument === undefined && shadowsSubcommand(firstArgument, folder, args);
  if (subcommand !== undefined && !isFolder) return subcommand(context, args);
  if (extraArgument !== undefined) throw new UsageError(extraArgumentText(firstArgument, extraArgument));
  if (isUnconfiguredFolder(context, args, folder)) throw new UsageError(gettingStartedText(firstArgument));
  if (args.systemd) {
    const commandArgs = process.argv.slice(2).filter((argument) => argument !== '--systemd');
    return installService(
      context,
      folder,
      ensureReplicaConfig(folder, replicaSettings(context, args), context.random),
      commandArgs,
    );
  }
  if (!args.dryRun) return replicate(context, args, folder);
  return printDryRun(
    context,
    args,
    folder,
    readOrBuildReplicaConfig(folder, replicaSettings(context, args), context.random),
  );
};

/**
 * Returns whether the first argument is a folder that happens to have a subcommand's name. Such folders must keep
 * working, because they may predate the subcommand: release 0.1 had only `status`, and release 0.4 had no `list`.
 */
const shadowsSubcommand = (firstArgument: string, folder: string, args: Arguments<'replicate'>): boolean =>
  firstArgument === 'list'
    ? existsSync(folder) || args.region !== undefined
    : firstArgument !== 'status' && isReplicated(folder);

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

const join = async (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> => {
  const strategy = await loadConflictStrategy(args.strategy, context.cwd);
  const { readInvitation } = await import('./joining.ts');
  const preparedJoin = await readInvitation(context, args, strategy);
  if (preparedJoin === undefined) return exitCodes.interrupted;
  const { replicaConfig, folder, join } = preparedJoin;
  context.output.message(`the sync group '${replicaConfig.share}' is hosted at ${replicaConfig.nats}`);
  if (args.dryRun) return printDryRun(context, args, folder, replicaConfig);
  await join();
  if (args.systemd)
    return installService(context, folder, readReplicaConfig(folder), [
      'replicate',
      folder,
      ...loginArguments(context.globals),
    ]);
  return replicate(context, args, folder);
};

const replicaSettings = ({ globals }: Context, args: Arguments<'replicate'>): ReplicaSettings => ({
  region: args.region,
  share: args.share,
  isEncrypted: args.encrypt,
  nats: globals.nats,
});

/**
 * Creates the client for the sync group's server-side storage. The NATS client is loaded lazily, so that local queries
 * start quickly.
 */
const createCoordinator = async (
  context: Context,
  args: Arguments<'replicate'>,
  replicaConfig: ReplicaConfig,
  onKeysChanged?: (keys: readonly string[], rotation: string) => void,
): Promise<Coordinator> => {
  const credentials = await import('../../replication/process/credentials.ts');
  const { createWarningHandlers } = await import('../../storage/jetstream/connection.ts');
  const warnings = createWarningHandlers({
    warn: (...[event, fields]) =>
      context.output.warn(
        event === 'under_replicated'
          ? `the sync group is stored on only ${fields.replicas} of the NATS servers: ${fields.reason}`
          : `on nats-server ${fields.version}, ${fields.risk}; upgrade the server to version ${fields.needs} or later`,
      ),
  });
  const onQuorumChange = (hasQuorum: boolean, server: string): void =>
    hasQuorum
      ? context.output.message(`syncing resumes through the NATS server ${plain(server)}`)
      : context.output.warn(
          `the NATS server ${plain(server)} cannot reach a majority of its cluster; trying the other servers`,
        );
  const syncOptions = { ...warnings, onQuorumChange, clock: context.clock, maxBytes: args.maxBytes };
  return credentials.createShareCoordinator(context, replicaConfig, onKeysChanged, syncOptions);
};

/**
 * Installs a systemd user service.
 * @param commandArgs the arguments that follow `isochron`
 */
const installService = async (
  context: Context,
  folder: string,
  replicaConfig: ReplicaConfig,
  commandArgs: readonly string[],
) => {
  const { runAsService } = await import('../../replication/process/service.ts');
  const serviceName = await runAsService(`${replicaConfig.share}-${replicaConfig.region}`, {
    ...context,
    words: commandArgs,
  });
  context.output.message(
    `systemd is now syncing ${plain(folder)}; check it with: systemctl --user status ${serviceName}`,
  );
  return exitCodes.ok;
};

const replicate = async (
  context: Context,
  args: Arguments<'replicate'>,
  folder: string,
): Promise<ExitCode | undefined> => {
  const { clock, cwd, env, output, random, signal } = context;
  const strategy = await loadConflictStrategy(args.strategy, cwd);
  const reporter = new SyncReporter(context, args.once);
  const metrics = createMetrics({ ...runtimeMetrics, ...replicationMetrics });
  const replica = await startReplica({
    folder,
    ...replicaSettings(context, args),
    strategy,
    clock,
    random,
    metrics,
    log: createDefaultLog(
      clock,
      (line) => output.warn(line),
      `list the affected files with: ${commandText(['replicate', 'status', folder])}`,
    ),
    isOnce: args.once,
    allowsManyDeletions: args.allowDeletions,
    onProgress: (progress) => reporter.reportProgress(progress),
    onFailure: (error) => reporter.reportFailure(error),
    onDataLost: () =>
      output.warn(
        'the server has lost data from this sync group, or was restored from a backup; uploading the files again. A backup also restores the credentials of removed members, so check: isochron replicate people',
      ),
    onRound: () => reporter.reportRound(),
    healthPort: args.healthPort,
    inspect: createReplicaInspector(env.ISOCHRON_VIZ, clock),
    keepMs: args.keep,
    only: args.only,
    coordinator: (replicaConfig) =>
      createCoordinator(context, args, replicaConfig, (keys, rotation) => saveShareKeys(folder, keys, rotation)),
  });
  try {
    const { healthUrl, isEncrypted, region: replicaName, share: syncGroup } = replica;
    const subfolders = selectedSubfolders(folder);
    const subfolderNote = subfolders === undefined ? '' : `, limited to ${subfolders}`;
    const groupText = `'${syncGroup}'${isEncrypted ? ' (encrypted)' : ''}${subfolderNote}`;
    output.message(`syncing ${plain(folder)} as replica '${replicaName}' in the sync group ${plain(groupText)}`);
    if (needsKeyRotation(readReplicaConfig(folder))) output.warn(plain(keyRotationWarning(folder)));
    if (healthUrl !== undefined)
      output.result(
        { region: replicaName, share: syncGroup, health: healthUrl },
        () => `health and metrics: ${healthUrl}`,
      );
    return await reporter.waitUntilDone(replica, signal);
  } finally {
    reporter.close();
    await replica.stop();
  }
};

const actionLabels = { send: 'would send', write: 'would write', conflict: 'conflict' } as const;

const printDryRun = async (
  context: Context,
  args: Arguments<'replicate'>,
  folder: string,
  replicaConfig: ReplicaConfig,
): Promise<undefined> => {
  const { clock, cwd, output, signal } = context;
  if (args.only.length > 0)
    throw new UsageError('--only cannot be combined with --dry-run, because it changes the saved folder settings');
  const { region: replicaName, share: syncGroup } = replicaConfig;
  const coordinator = await createCoordinator(context, args, replicaConfig);
  context.onExit(() => coordinator.close());
  const strategy = await loadConflictStrategy(args.strategy, cwd);
  const plannedActions = await planDryRun({
    folder,
    region: replicaName,
    share: syncGroup,
    strategy,
    clock,
    coordinator,
    signal,
  });
  // An interrupted scan gives an incomplete plan.
  signal.throwIfAborted();
  for (const action of plannedActions) output.result(action, () => formatPlannedAction(action));
  output.message(plannedActions.length === 0 ? 'nothing to do' : formatCount(plannedActions.length, 'change'));
};

const formatPlannedAction = ({ path, region: replicaName, type, would: action }: PlannedAction): string =>
  `${actionLabels[action]}  ${type.padEnd('METADATA'.length)}  ${plain(path)}  (${replicaName})`;

/** Returns the folder argument of a subcommand that applies to a whole folder. */
const resolveFolderArgument = ({ cwd }: Context, args: Arguments<'replicate'>): string =>
  resolve(cwd, args.paths[0] ?? '.');

const showStatus = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> => {
  const { clock, output } = context;
  const folder = resolveFolderArgument(context, args);
  const replicaStatus = await callReplica(folder, { ask: 'status' }, context);
  const layout = { width: output.width, nowMs: clock.now(), folder };
  output.result(replicaStatus, (paint) => statusLines(replicaStatus, { ...layout, paint }).join('\n'));
};

const allowDeletions = async (context: Context, args: Arguments<'replicate'>): Promise<undefined> => {
  const reply = await callReplica(resolveFolderArgument(context, args), { ask: 'allowDeletions' }, context);
  context.output.result(reply, () => `sending ${formatCount(reply.deletions, 'deletion')} to the other replicas`);
};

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
    join,
    people: listReplicas,
    list: listReplicas,
    remove,
    'rotate-key': rotateKey,
    versions: listVersions,
    restore: restorePaths,
    'allow-deletions': allowDeletions,
  }),
);
