/**
 * `isochron replicate <folder>` and `replicate join` sync a folder: in the foreground, once, as a dry run or as a
 * service. The two commands differ only in where the folder's configuration comes from. Their settings are checked and
 * saved through `SettingsChange`, so that no mode can lose one, and a refused command changes none.
 */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { commandText } from '../../cluster/commandText.ts';
import { selectedSubfolders } from '../../replication/disk/selectiveSync.ts';
import { loadConflictStrategy } from '../../replication/process/conflictStrategy.ts';
import { type PlannedAction, planDryRun } from '../../replication/process/dryRun.ts';
import { assertStopped } from '../../replication/process/folderSettings.ts';
import { checkFolder, startReplica } from '../../replication/process/region.ts';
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
import type { ConflictStrategy } from '../../replication/replica/context.ts';
import { replicationMetrics } from '../../replication/replica/status.ts';
import type { Coordinator } from '../../replication/server/coordinator.ts';
import { serveHealth } from '../../runtime/observability/health.ts';
import { createDefaultLog } from '../../runtime/observability/log/defaultLog.ts';
import { createMetrics } from '../../runtime/observability/metrics/metrics.ts';
import { runtimeMetrics } from '../../runtime/observability/metrics/metricsTable.ts';
import { version } from '../../runtime/version.ts';
import { type Arguments, optionArguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { specOf } from '../manifest.ts';
import { checkMode } from '../modes.ts';
import { formatCount, plain } from '../render/text.ts';
import { connectionArguments, outputArguments } from '../systemd/serviceCommand.ts';
import { UserService } from '../systemd/userService.ts';
import { checkAccepted, warnAboutLastingOptions } from './folderService.ts';
import { createReplicaInspector } from './inspector.ts';
import { SyncReporter } from './reporter.ts';
import { type PreparedFolder, SettingsChange, selectionNote } from './settingsChange.ts';
import { keyRotationWarning } from './statusText.ts';

/** Returns undefined if the user has interrupted the command. */
type PrepareFolder = (strategy: ConflictStrategy) => Promise<PreparedFolder | undefined>;

export const syncFolder = (
  context: Context,
  args: Arguments<'replicate'>,
  folder: string,
): Promise<ExitCode | undefined> =>
  sync(context, args, async () => {
    // --systemd creates a missing folder, and a dry run reports it with an error code of its own.
    if (existsSync(folder) || !(args.systemd || args.dryRun)) checkFolder(folder);
    const settings = replicaSettings(context, args);
    return {
      folder,
      replicaConfig: readOrBuildReplicaConfig(folder, settings, context.random),
      isInvited: false,
      save: () => ensureReplicaConfig(folder, settings, context.random),
    };
  });

export const joinGroup = (context: Context, args: Arguments<'replicate'>): Promise<ExitCode | undefined> =>
  sync(context, args, async (strategy) => {
    const { readInvitation } = await import('./joining.ts');
    const preparedJoin = await readInvitation(context, args, strategy);
    if (preparedJoin === undefined) return undefined;
    const { folder, replicaConfig } = preparedJoin;
    context.output.message(`the sync group '${replicaConfig.share}' is hosted at ${replicaConfig.nats}`);
    const isImaginary = args.dryRun && !existsSync(folder);
    return {
      folder: isImaginary ? createEmptyFolder(context) : folder,
      replicaConfig,
      isInvited: true,
      save: preparedJoin.join,
    };
  });

/** Stands in for a folder that a dry run must not create. */
const createEmptyFolder = ({ onExit }: Context): string => {
  const folder = mkdtempSync(join(tmpdir(), 'isochron-empty-'));
  onExit(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
};

const sync = async (
  context: Context,
  args: Arguments<'replicate'>,
  prepare: PrepareFolder,
): Promise<ExitCode | undefined> => {
  const { clock, cwd } = context;
  if (args.dryRun)
    checkMode('replicate', args, {
      text: 'with --dry-run',
      refuses: ['systemd', 'keep', 'maxBytes', 'healthPort', 'only'],
    });
  const strategy = await loadConflictStrategy(args.strategy, cwd);
  const prepared = await prepare(strategy);
  if (prepared === undefined) return exitCodes.interrupted;
  if (args.dryRun) return printDryRun(context, args, prepared, strategy);
  const { folder, replicaConfig } = prepared;
  const service = args.systemd ? new UserService(context, { kind: 'folder', directory: folder }) : undefined;
  const change = new SettingsChange(context, args, prepared);
  if (service === undefined && isReplicated(folder)) await assertStopped(folder, clock);
  const checkWithGroup = async (config: ReplicaConfig): Promise<void> =>
    checkAccepted(context, args, await createCoordinator(context, { ...args, dryRun: true }, config), config, strategy);
  // A replica that changes nothing reports its own problems, but a service could do so only in its journal.
  const needsChecks = service !== undefined || !change.isEmpty;
  // A folder can read a hosted sync group only once it has joined.
  const joinsHost = prepared.isInvited && replicaConfig.authority !== undefined;
  if (needsChecks) {
    await (await createCoordinator(context, args, replicaConfig)).close();
    if (service === undefined) await checkHealthPort(context, args, replicaConfig);
    if (!joinsHost) await checkWithGroup(replicaConfig);
  }
  const save = async (): Promise<void> => {
    await change.save();
    if (joinsHost) await checkWithGroup(readReplicaConfig(folder));
  };
  const undo = (): Promise<void> => change.undo();
  if (service !== undefined) {
    const words = serviceArguments(context, args, service.directory, replicaConfig, strategy);
    await service.install(words, { optionNames: [...savedOptionNames, 'nats'], save, undo });
    return reportService(context, args, service);
  }
  try {
    await save();
  } catch (error) {
    await undo();
    throw error;
  }
  if (!args.once) warnAboutMissingSubfolders(context, args, folder);
  const exitCode = await syncInForeground(context, args, folder, strategy);
  // A single pass has also received the subfolders that only other replicas had.
  if (args.once && exitCode === exitCodes.ok) warnAboutMissingSubfolders(context, args, folder);
  if (change.changesSelection && exitCode !== exitCodes.ok)
    context.output.warn('the sync had already started with the new selection, which therefore stays saved');
  return exitCode;
};

/** Listens on the port briefly, because the replica opens it only after it has begun to sync. */
const checkHealthPort = async (
  { clock }: Context,
  { healthPort: port }: Arguments<'replicate'>,
  { region, share }: ReplicaConfig,
): Promise<void> => {
  if (port === undefined) return;
  const about = { cluster: share, node: region, version };
  const health = await serveHealth({ port, clock, metrics: createMetrics(), checks: () => [], about });
  await health.close();
};

const reportService = (context: Context, args: Arguments<'replicate'>, service: UserService): ExitCode => {
  const { output } = context;
  const { directory: folder, name } = service;
  warnAboutLastingOptions(context, args, folder);
  warnAboutMissingSubfolders(context, args, folder);
  const activity = args.once ? 'has started a single sync of' : 'is now syncing';
  output.message(
    `systemd ${activity} ${plain(folder + selectionNote(folder))}; check it with: systemctl --user status ${name}`,
  );
  if (output.json) output.result({ unit: name, folder, only: selectedSubfolders(folder) }, () => '');
  return exitCodes.ok;
};

const warnAboutMissingSubfolders = ({ output }: Context, { only }: Arguments<'replicate'>, folder: string): void => {
  for (const path of only.filter((subfolder) => !existsSync(resolve(folder, subfolder))))
    output.warn(
      `--only ${plain(path)} matches nothing in this folder so far${path.includes(',') ? '; to select several subfolders, repeat --only' : ''}`,
    );
};

const replicaSettings = ({ globals }: Context, args: Arguments<'replicate'>): ReplicaSettings => ({
  region: args.region,
  share: args.share,
  isEncrypted: args.encrypt,
  nats: globals.nats,
});

/** The options that are saved in the folder. In a unit, they would undo a later change at each start of the service. */
const savedOptionNames = ['region', 'replica', 'share', 'encrypt', 'only', 'keep'];

const serviceArguments = (
  context: Context,
  args: Arguments<'replicate'>,
  folder: string,
  replicaConfig: ReplicaConfig,
  strategy: ConflictStrategy,
): readonly string[] => {
  const { cwd, globals } = context;
  const { options = [] } = specOf('replicate');
  const unsavedOptions = options.filter(({ name }) => name !== 'systemd' && !savedOptionNames.includes(name));
  const strategyArgument = typeof strategy === 'string' ? strategy : resolve(cwd, args.strategy);
  // A folder that stores its servers also learns their new addresses.
  const hasSavedServers = globals.dir === undefined && replicaConfig.nats !== undefined;
  return [
    'replicate',
    folder,
    ...optionArguments(unsavedOptions, { ...args, strategy: strategyArgument }),
    ...connectionArguments({ cwd, globals: hasSavedServers ? { ...globals, nats: undefined } : globals }),
    ...outputArguments(context),
  ];
};

/**
 * Creates the client for the sync group's server-side storage. The NATS client is loaded lazily, so that local queries
 * start quickly.
 */
const createCoordinator = async (
  context: Context,
  { dryRun: isDryRun, maxBytes }: Arguments<'replicate'>,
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
  const syncOptions = {
    ...warnings,
    onQuorumChange,
    clock: context.clock,
    ...(isDryRun ? { isDryRun } : { maxBytes }),
  };
  return credentials.createShareCoordinator(context, replicaConfig, onKeysChanged, syncOptions);
};

const syncInForeground = async (
  context: Context,
  args: Arguments<'replicate'>,
  folder: string,
  strategy: ConflictStrategy,
): Promise<ExitCode | undefined> => {
  const { clock, env, output, random, signal } = context;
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
    coordinator: (replicaConfig) =>
      createCoordinator(context, args, replicaConfig, (keys, rotation) => saveShareKeys(folder, keys, rotation)),
  });
  try {
    const { healthUrl, isEncrypted, region: replicaName, share: syncGroup } = replica;
    const groupText = `'${syncGroup}'${isEncrypted ? ' (encrypted)' : ''}${selectionNote(folder)}`;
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
  { folder, replicaConfig }: PreparedFolder,
  strategy: ConflictStrategy,
): Promise<undefined> => {
  const { clock, output, signal } = context;
  const { region: replicaName, share: syncGroup } = replicaConfig;
  const coordinator = await createCoordinator(context, args, replicaConfig);
  context.onExit(() => coordinator.close());
  const plannedActions = await planDryRun({
    folder,
    region: replicaName,
    share: syncGroup,
    strategy,
    allowsManyDeletions: args.allowDeletions,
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
