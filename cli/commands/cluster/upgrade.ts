/** `isochron upgrade` finds out what a cluster is missing for this version, and upgrades it without downtime. */

import { existsSync } from 'node:fs';
import { startupOnlySettings } from '../../../bus/nats/serverConfig.ts';
import { isLoopback, splitServerUrls } from '../../../bus/nats/servers.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { callerName, type OperatorConnection } from '../../../cluster/connect.ts';
import { UsageError } from '../../../cluster/errors.ts';
import {
  type ClusterFiles,
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
} from '../../../cluster/files/clusterFiles.ts';
import { findUnrevokedMembers } from '../../../cluster/files/formerMembers.ts';
import { listKeptSecrets, removeKeptShares } from '../../../cluster/files/keptShares.ts';
import { prepareSingleServerFiles } from '../../../cluster/files/membershipFiles.ts';
import type { SignedMembership } from '../../../cluster/files/nextMembership.ts';
import { listPlainKeys, sealPlainKeys } from '../../../cluster/files/plainKeys.ts';
import { readText } from '../../../cluster/files/read.ts';
import { isSealed } from '../../../cluster/files/sealedKeys.ts';
import { hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import { linksOf } from '../../../cluster/files/servers/certificateFiles.ts';
import { countMissingServers, migrateToServerPerValidator } from '../../../cluster/files/servers/serverLayout.ts';
import { thresholdAdvice } from '../../../cluster/files/tokenKey.ts';
import { writeFilesAtomic } from '../../../cluster/files/write.ts';
import { commandFor, findCluster } from '../../../cluster/findCluster.ts';
import { pushToNode } from '../../../cluster/membership/heldMembership.ts';
import { type Membership, openMembership, replaceMembership } from '../../../cluster/membership/members.ts';
import { awaitReports, waitForPlacement } from '../../../cluster/membership/placement.ts';
import { findLossyServers } from '../../../cluster/status/servers.ts';
import { findDeniedMethods, renewPermissions } from '../../../cluster/status/singleServer.ts';
import { hasOutdatedSyncSetting, inspectClusterStorage } from '../../../cluster/status/storage.ts';
import { validatorNamesOf } from '../../../protocol/membership/types.ts';
import type { Arguments } from '../../arguments.ts';
import { confirm } from '../../confirm.ts';
import type { Context } from '../../context.ts';
import { deployedKeysChecks } from '../../doctor/deployedKeys.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import { formatCount } from '../../render/text.ts';
import { confirmAndApplyMembership, pushResultLines, reportDelivery } from '../membership/signedChange.ts';
import { observeThreshold, prepareChange } from '../membership/signing.ts';
import { planParameters } from './upgradeParameters.ts';

interface OutdatedReport {
  /** Requests that the nats-server forbids. */
  readonly forbidden: readonly string[];
  /** Nodes that run an earlier version than this CLI. The list includes `host` if the `up` process is outdated. */
  readonly earlier: readonly string[];
  /** Whether a nats-server is configured to acknowledge writes before they are on disk. */
  readonly unsynced: boolean;
}

const emptyOutdatedReport: OutdatedReport = { forbidden: [], earlier: [], unsynced: false };

export const run = async (context: Context, args: Arguments<'upgrade'>): Promise<ExitCode> => {
  if (args.check && (args.ownServers || args.certificates))
    throw new UsageError('--check changes nothing, so omit it to use --own-servers or --certificates');
  if (args.keepLinks !== undefined && !args.certificates) throw new UsageError('--keep-links needs --certificates');
  if (args.ownServers) return changeServerLayout(context);
  if (args.certificates) return renewCertificates(context, args.keepLinks);
  const membership = await openMembership(context);
  const { connection, files } = membership;
  const plan = await planUpgrade(context, membership);
  const notices = await collectNotices(context, membership);
  for (const notice of notices) context.output.message(notice);
  const { snapshot } = membership.currentMembership;
  const lossyServers = connection ? await findLossyServers(files, snapshot, context.clock) : [];
  const report = (outdated: OutdatedReport, planned: readonly string[], steps: readonly string[]): ExitCode => {
    const next = [...lossyServers, ...steps];
    const lines = [...planned, ...(next.length === 0 ? [] : ['Next:', ...next.map((line) => `  ${line}`)])];
    const { cluster } = files.config;
    context.output.result({ cluster, ...outdated, planned, notices, next }, () =>
      lines.length > 0 ? lines.join('\n') : upToDateText(cluster, connection !== undefined),
    );
    return lines.length > 0 ? exitCodes.failure : exitCodes.ok;
  };
  if (plan.lines.length === 0)
    return report(emptyOutdatedReport, [], await findRemainingSteps(context, membership, args.check));
  if (args.check) return report(plan.outdated, plan.lines, [commandFor(context, files.dir, ['upgrade'])]);
  // Signing comes first, so that a missing or expired key changes nothing.
  const signedMembership = await plan.parameters.sign?.();
  context.output.message(plan.lines.join('\n'));
  if (!(await confirm(context, `Upgrade the cluster now?${connection ? ' It will keep running.' : ''}`))) {
    context.output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  removeKeptShares(files.dir);
  sealPlainKeys(files, context.random);
  writeFilesAtomic(files.dir, plan.serverFiles);
  const nextSteps = connection ? await upgrade(context, membership, connection, plan.outdated) : [];
  if (connection !== undefined && nextSteps.length > 0)
    return report(await findOutdated(membership, connection), [], nextSteps);
  const upgraded = signedMembership ? await applyParameters(context, membership, signedMembership) : membership;
  if (upgraded === undefined) return exitCodes.failure;
  const remainingSteps = await findRemainingSteps(context, upgraded, false);
  return report(emptyOutdatedReport, [], [...plan.parameters.next, ...remainingSteps]);
};

/**
 * Finds everything that this command would change. For a stopped cluster, that includes `nats.conf`, which a manually
 * started server uses. The servers' other files are updated at startup.
 */
const planUpgrade = async (context: Context, membership: Membership) => {
  const { connection, currentMembership, files } = membership;
  const outdated = connection ? await findOutdated(membership, connection) : emptyOutdatedReport;
  const serverFiles = (connection ? [] : prepareSingleServerFiles(files, currentMembership.snapshot, 'restart')).filter(
    ({ file, content }) => readText(file) !== content,
  );
  const parameters = await planParameters(context, membership);
  const hasUnsealedKeys = listPlainKeys(files, currentMembership.snapshot).some((key) => !isSealed(files.dir, key));
  const lines = [
    ...outdatedLines(outdated),
    ...serverFiles.map(
      ({ file }) => `Update ${file}, which is out of date. If its server is running, restart it afterwards.`,
    ),
    ...listKeptSecrets(files.dir).map((id) => `Delete the copy of all shares of backup ${id} from keys/dealings/.`),
    ...(hasUnsealedKeys ? ["The upgrade saves a copy of the validators' keys that only the system key can open."] : []),
    ...parameters.lines,
  ];
  return { lines, outdated, parameters, serverFiles };
};

/** Returns the improvements that are the administrator's decision, so that they do not fail the command. */
const collectNotices = async (context: Context, membership: Membership): Promise<readonly string[]> => {
  const { connection, files } = membership;
  const { snapshot } = membership.currentMembership;
  const command = (words: readonly string[]): string => commandFor(context, files.dir, words);
  const missingServerCount = connection ? countMissingServers(files, snapshot) : 0;
  const formerNames = findUnrevokedMembers(files.dir, snapshot).map(({ name }) => name);
  const threshold = snapshot.signsAlone ? undefined : await observeThreshold(membership);
  return [
    missingServerCount > 0 &&
      `${missingServerCount} validators share one nats-server, which is a single point of failure. Give each its own with: ${command(['upgrade', '--own-servers'])}`,
    formerNames.length > 0 &&
      `These former members are not revoked: ${formerNames.join(', ')}. To revoke them, which also ends all current tokens, run: ${command(['mat', 'redeal', '--revoke'])}`,
    deployedKeysChecks(files, snapshot, true).length > 0 &&
      `This directory holds keys that its daily commands do not need. After the upgrade, remove those that this command lists: ${command(['doctor'])}\nOlder copies and backups of the directory still hold these keys, so replace them with a new backup, and destroy them.`,
    threshold && thresholdAdvice({ threshold, validators: validatorNamesOf(snapshot).length }, command),
  ].filter((notice) => typeof notice === 'string');
};

/** Saves and sends the membership with the parameters. Returns undefined, after a warning, if the nodes lack it. */
const applyParameters = async (
  context: Context,
  membership: Membership,
  signedMembership: SignedMembership,
): Promise<Membership | undefined> => {
  const result = await replaceMembership(context, membership, signedMembership);
  const exitCode = reportDelivery(context, membership, signedMembership, result);
  context.output.message(pushResultLines(result, membership.connection !== undefined).join('\n'));
  if (exitCode !== exitCodes.ok || result.isUndelivered) return undefined;
  return { ...membership, connection: result.connection, currentMembership: signedMembership };
};

/** Upgraded validators spread the stored data by themselves. The upgrade is complete only when they have finished. */
const findRemainingSteps = async (
  context: Context,
  { connection, currentMembership: { snapshot }, files }: Membership,
  isCheckOnly: boolean,
): Promise<readonly string[]> => {
  if (connection === undefined) return [];
  const { isSettled, storageProblem } = await awaitReports(context, connection.bus, snapshot);
  let obstacle = isSettled === false ? (storageProblem ?? 'not all servers have joined JetStream') : undefined;
  if (obstacle !== undefined && !isCheckOnly) {
    context.output.message('Waiting for the stored data to spread over the validators.');
    obstacle = await waitForPlacement(context, connection.bus, snapshot);
  }
  if (obstacle === undefined) return [];
  context.output.message(`The stored data is not in place yet: ${obstacle}.`);
  return [commandFor(context, files.dir, ['status'])];
};

const upToDateText = (cluster: string, isRunning: boolean): string =>
  isRunning
    ? `Cluster ${cluster} is up to date.`
    : `Cluster ${cluster} is not running, or is unreachable from here. Its files are up to date.`;

const outdatedLines = ({
  earlier: outdatedNodes,
  forbidden: [firstRequest, ...otherRequests],
  unsynced: isUnsynced,
}: OutdatedReport): readonly string[] => [
  ...(firstRequest === undefined
    ? []
    : [
        `The nats-server still uses permissions from an earlier version: it forbids ${firstRequest} and ${otherRequests.length} more requests.`,
      ]),
  ...(isUnsynced ? ['A nats-server acknowledges writes before they are on disk, so a power cut can lose them.'] : []),
  ...(outdatedNodes.length === 0 ? [] : [`Running an earlier version: ${outdatedNodes.join(', ')}.`]),
];

/** Finds what is out of date. Node versions remain unknown while the server forbids the version request. */
const findOutdated = async (
  { files, currentMembership }: Membership,
  connection: OperatorConnection,
): Promise<OutdatedReport> => {
  const { bus, nodes, record } = connection;
  const names = [...nodes.flatMap(({ name, role }) => (role === 'client' ? [] : [name])), 'host'];
  const [forbiddenRequests, pushResults] = await Promise.all([
    findDeniedMethods(bus),
    Promise.all(names.map((name) => pushToNode(bus, name, { envelope: currentMembership.envelope, by: callerName() }))),
  ]);
  const outdatedNodes = new Set(pushResults.flatMap(({ isOutdated, node }) => (isOutdated ? node : [])));
  const isUnsynced = await hasUnsyncedServer(files, connection);
  // The nodes and servers of `isochron up` are upgraded by restarting it.
  if (record !== undefined && (isUnsynced || outdatedNodes.size > 0)) outdatedNodes.add('host');
  return {
    forbidden: forbiddenRequests,
    earlier: names.filter((name) => outdatedNodes.has(name)),
    unsynced: isUnsynced,
  };
};

/** Checks the servers that validators do not run themselves. */
const hasUnsyncedServer = async ({ config, dir }: ClusterFiles, connection: OperatorConnection): Promise<boolean> => {
  const { natsConf } = clusterPaths(dir);
  const hasOwnFile = config.nats.servers === undefined && existsSync(natsConf);
  if (hasOwnFile && !startupOnlySettings.sync.test(readText(natsConf))) return true;
  const storage = await inspectClusterStorage(connection);
  return storage !== undefined && hasOutdatedSyncSetting(storage);
};

/** Performs the steps that are possible from this machine, and returns instructions for the rest. */
const upgrade = async (
  context: Context,
  membership: Membership,
  connection: OperatorConnection,
  { forbidden: forbiddenRequests }: OutdatedReport,
): Promise<readonly string[]> => {
  const { files, currentMembership } = membership;
  const { clock, output } = context;
  const arePermissionsRenewed =
    forbiddenRequests.length > 0 &&
    (await renewPermissions({ bus: connection.bus, clock }, files, currentMembership.snapshot));
  if (arePermissionsRenewed) output.message('The nats-server permissions were updated.');
  const { earlier: outdatedNodes, forbidden: stillForbidden, unsynced } = await findOutdated(membership, connection);
  if (outdatedNodes.includes('host'))
    return [...restartInstructions(context, files.dir, { isRunning: true }), 'then run this command again'];
  if (unsynced) writeFilesAtomic(files.dir, prepareSingleServerFiles(files, currentMembership.snapshot, 'restart'));
  return [
    ...(stillForbidden.length > 0 || unsynced ? serverInstructions(files, { needsRestart: unsynced }) : []),
    ...(outdatedNodes.length === 0 ? [] : nodeInstructions(outdatedNodes)),
  ];
};

const restartInstructions = (
  context: Context,
  dir: string,
  { isRunning }: { isRunning: boolean },
): readonly string[] => [
  ...(isRunning
    ? [`${commandFor(context, dir, ['down'])}    # the cluster is unavailable until the next command succeeds`]
    : []),
  commandText(['up', dir, '-d', '--wait']),
];

/** Returns instructions for a single, separately run server. A validator's own server is upgraded with its node. */
const serverInstructions = (
  { config, dir }: ClusterFiles,
  { needsRestart }: { needsRestart: boolean },
): readonly string[] =>
  config.nats.servers === undefined
    ? [
        `copy ${clusterPaths(dir).natsConf} to the same path on the nats-server's machine`,
        needsRestart
          ? 'on that machine, restart the nats-server; it rejects the new file in a reload'
          : 'on that machine: sudo nats-server --signal reload    # or restart it if its log shows that it rejected the file',
        'then run this command again',
      ]
    : [];

const nodeInstructions = (names: readonly string[]): readonly string[] => [
  "install this version on each node's machine, and restart the nodes one at a time:",
  ...names.map((name) => `  sudo systemctl restart isochron@${name}`),
  'then run this command again',
];

// ── New certificates ────────────────────────────────────────────────────────

/** Sends new TLS certificates to the nodes as part of a membership update. */
const renewCertificates = async (context: Context, keptLinks: number | undefined): Promise<ExitCode> => {
  const membership = await openMembership(context);
  const { files, currentMembership } = membership;
  if (!existsSync(clusterPaths(files.dir).authority))
    throw new UsageError(
      'this cluster has no certificate authority of its own; renew its certificates with the CA that issued them',
    );
  const renewal = { keptLinks };
  const signedMembership = await prepareChange(context, membership, { type: 'reissueCertificates' }, { renewal });
  if (keptLinks !== undefined && keptLinks < linksOf(currentMembership.snapshot.settings ?? {}).length)
    context.output.warn(
      `clients, nodes and backups whose ca.pem has missed more than ${formatCount(keptLinks, 'CA change')} will need the current file`,
    );
  const { length } = Object.keys(signedMembership.snapshot.settings?.certificates ?? {});
  context.output.message(`Issued new certificates for the CA and ${length} servers; their keys are unchanged.`);
  return confirmAndApplyMembership(context, membership, signedMembership);
};

// ── Switching between one server and a server per validator ─────────────────

const changeServerLayout = async (context: Context): Promise<ExitCode> => {
  const { env, globals, output, random } = context;
  const { dir, record } = findCluster({ ...context, globals: { ...globals, nats: undefined } });
  const files = readClusterFiles(dir);
  const { snapshot } = readClusterMembership(files);
  const question = 'Give each validator a nats-server? The cluster will be unavailable while it restarts.';
  if (!(await confirm(context, question))) {
    output.message('cancelled; nothing was changed');
    return exitCodes.failure;
  }
  const urls = splitServerUrls(globals.nats ?? (env.ISOCHRON_NATS || ''));
  const nodes = await migrateToServerPerValidator(files, snapshot, urls.length === 0 ? undefined : urls, random);
  const isLocal = isLoopback(hostAndPort(readClusterFiles(dir).config.nats.url).host);
  const nextSteps = isLocal
    ? restartInstructions(context, dir, { isRunning: record !== undefined })
    : copyInstructions(dir, nodes);
  output.result({ cluster: files.config.cluster, nodes, next: nextSteps }, () =>
    ['The files are ready. Next:', ...nextSteps.map((line) => `  ${line}`)].join('\n'),
  );
  return exitCodes.ok;
};

const copyInstructions = (dir: string, nodes: readonly string[]): readonly string[] => [
  ...nodes.map(
    (name) =>
      `copy the files in ${clusterPaths(dir).node(name)}/ into ${name}'s directory on its machine; keep the other files there, which hold its data`,
  ),
  "open ports 4222, 5222 and 6222 on the validators' machines, or the ports derived from their URLs",
  'then restart all nodes, validators first; the cluster is unavailable until a majority is back',
  'then stop the old shared nats-server',
];
