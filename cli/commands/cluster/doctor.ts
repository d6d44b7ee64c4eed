/** `isochron doctor` checks this machine, a cluster directory and the running cluster, and suggests fixes. */

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isThisMachine } from '../../../bus/networkInterfaces.ts';
import { connectObserver } from '../../../cluster/connect.ts';
import { ClusterStoppedError, ClusterUnavailableError, messageOf, UsageError } from '../../../cluster/errors.ts';
import { clusterPaths, readClusterFiles } from '../../../cluster/files/clusterFiles.ts';
import {
  dnsServerSchema,
  invalidBootstrapMessage,
  invalidDnsServerMessage,
} from '../../../cluster/files/configSchema.ts';
import { readText } from '../../../cluster/files/read.ts';
import { hostAndPort } from '../../../cluster/files/servers/addresses.ts';
import { listWebsocketListeners } from '../../../cluster/files/servers/websocketListeners.ts';
import { type FoundCluster, findCluster, InMemoryClusterError } from '../../../cluster/findCluster.ts';
import { findNodeDir } from '../../../cluster/status/localNode.ts';
import { isApplication, targetOf } from '../../../cluster/target.ts';
import { isBootstrapAddress } from '../../../protocol/membership/multiaddr.ts';
import { problemsOf } from '../../../protocol/supervisor/problems.ts';
import type { Arguments } from '../../arguments.ts';
import type { Context } from '../../context.ts';
import { bootstrapChecks } from '../../doctor/bootstrap.ts';
import { type CheckResult, type CheckStatus, fail, ok, warn } from '../../doctor/checkResult.ts';
import { directoryChecks, locallyRunningNodes } from '../../doctor/directory.ts';
import { localNodeChecks } from '../../doctor/localNode.ts';
import { machineChecks } from '../../doctor/machine.ts';
import { runningClusterChecks } from '../../doctor/servers.ts';
import { isNetworkUrl, type ServerUse } from '../../doctor/serverVersion.ts';
import { standaloneServerChecks } from '../../doctor/storage.ts';
import { type ExitCode, exitCodes } from '../../exitCodes.ts';
import type { Colour } from '../../output.ts';
import { wrappedTableLines } from '../../render/table.ts';
import { formatCount } from '../../render/text.ts';

export const run = async (baseContext: Context, args: Arguments<'doctor'>): Promise<ExitCode | undefined> => {
  const context = { ...baseContext, globals: { ...baseContext.globals, dir: args.dir ?? baseContext.globals.dir } };
  const bootstrap = args.bootstrap;
  const results =
    bootstrap === undefined ? await runAllChecks(context, args) : await checkBootstrap(context, args, bootstrap);
  const checks = results.map((check) => ({ ...check, detail: context.output.rewriteCommands(check.detail) }));
  const isOk = checks.every(({ status }) => status !== 'fail');
  context.output.result({ ok: isOk, checks }, () =>
    [...wrappedTableLines(columns, mergeIdentical(checks), context.output), '', formatSummary(checks)].join('\n'),
  );
  return isOk ? exitCodes.ok : exitCodes.failure;
};

const runAllChecks = async (context: Context, args: Arguments<'doctor'>): Promise<readonly CheckResult[]> => {
  const target = await targetOf(context);
  if (isApplication(target))
    return [
      ...(await machineChecks(context, { serverCount: 0, isApplication: true })),
      ...(target.kind === 'nats'
        ? await standaloneServerChecks(context, target.url, args.monitor)
        : await localApplicationChecks({ ...context, target })),
    ];
  const nodeDir = findNodeDir(context);
  if (nodeDir !== undefined) return localNodeChecks(context, nodeDir);
  return [...(await machineChecks(context, findServerUse(context))), ...(await clusterChecks({ ...context, target }))];
};

const localApplicationChecks = async (context: Context): Promise<readonly CheckResult[]> => {
  const { nodes: processes } = await (await connectObserver(context)).gatherer.gather({ trees: true });
  return processes.map(({ name, tree }) => {
    if (tree === undefined) return fail(name, 'is not responding');
    const failures = problemsOf([tree]).flatMap(({ text, isFailure }) => (isFailure ? text : []));
    return failures.length === 0
      ? ok(name, `responding as process ${tree.pid}`)
      : warn(name, `${failures.join('; ')}; see the details with: isochron status ${name}`);
  });
};

/** @throws UsageError */
const checkBootstrap = async ({ clock, cwd, globals }: Context, args: Arguments<'doctor'>, from: string) => {
  if (!isBootstrapAddress(from)) throw new UsageError(`--bootstrap: ${invalidBootstrapMessage}, got '${from}'`);
  const dnsServers = args.dnsServer;
  const invalidServer = dnsServers.find((text) => !dnsServerSchema.safeParse(text).success);
  if (invalidServer !== undefined)
    throw new UsageError(`--dns-server: ${invalidDnsServerMessage}, got '${invalidServer}'`);
  const caFile = globals.dir === undefined ? undefined : clusterPaths(resolve(cwd, globals.dir)).authority;
  return bootstrapChecks({
    from,
    dnsServers: dnsServers.length === 0 ? undefined : dnsServers,
    ca: caFile !== undefined && existsSync(caFile) ? readText(caFile) : undefined,
    clock,
  });
};

/**
 * Returns how the cluster uses this machine's nats-server. If the cluster configuration is unreadable, it assumes one
 * server and leaves the error to other checks.
 */
const findServerUse = (context: Context): ServerUse => {
  try {
    const files = readClusterFiles(findCluster(context).dir);
    const { servers, url } = files.config.nats;
    const isRemote = [url, ...(servers ?? [])].every((serverUrl) => !isThisMachine(hostAndPort(serverUrl).host));
    if (isRemote && locallyRunningNodes(files).length === 0) return { serverCount: 0 };
    return {
      serverCount: servers?.length ?? 1,
      isNetworked: isNetworkUrl(url),
      websockets: listWebsocketListeners(files),
    };
  } catch {
    return { serverCount: 1 };
  }
};

const clusterChecks = async (context: Context): Promise<readonly CheckResult[]> => {
  let cluster: FoundCluster;
  try {
    cluster = findCluster(context);
  } catch (error) {
    if (error instanceof InMemoryClusterError) return [warn('cluster', error.message)];
    if (error instanceof ClusterUnavailableError) return [ok('cluster', 'none found; specify one with --dir')];
    const { dir } = context.globals;
    // The other files in the directory are checked even if its configuration cannot be read.
    if (dir === undefined) return [fail('cluster', messageOf(error))];
    return directoryChecks(resolve(context.cwd, dir), undefined, context.clock);
  }
  const { dir, nats, record } = cluster;
  const connectionResult = await connectObserver(context).then(
    (observer) => ({ observer }),
    (error: unknown) => ({ error }),
  );
  const isReachable = 'observer' in connectionResult;
  const liveCheckResults = isReachable
    ? await runningClusterChecks(context, connectionResult.observer)
    : [unreachableResult(connectionResult.error, cluster)];
  const fileResults = await directoryChecks(dir, record !== undefined || isReachable ? nats : undefined, context.clock);
  return [
    ...fileResults,
    ...(record === undefined ? [] : [ok('cluster', `supervised by process ${record.pid}`)]),
    ...liveCheckResults,
  ];
};

/**
 * Returns the check result for an unreachable cluster. A stopped local cluster is only a warning, because the user may
 * have stopped it on purpose.
 */
const unreachableResult = (error: unknown, { record }: FoundCluster): CheckResult => {
  if (error instanceof ClusterStoppedError)
    return warn('cluster', `${error.cluster} is not running, so its health is unknown; start it with: ${error.start}`);
  if (record !== undefined) return fail('NATS', messageOf(error));
  const advice = `on each validator's machine, run: isochron doctor --dir NODE_DIRECTORY`;
  return fail('cluster', `cannot be reached, so its health is unknown: ${messageOf(error)}; ${advice}`);
};

/** Up to this many checks with identical results each get their own row. */
const identicalRowsMax = 5;
const listedNamesMax = 3;

/** Merges identical results, because a large cluster has hundreds of them. `--json` still lists every check. */
const mergeIdentical = (checks: readonly CheckResult[]): readonly CheckResult[] => {
  const groups = new Map<string, CheckResult[]>();
  for (const check of checks) {
    const groupKey = `${check.status} ${check.detail}`;
    const group = groups.get(groupKey);
    if (group === undefined) groups.set(groupKey, [check]);
    else group.push(check);
  }
  return [...groups.values()].flatMap((group) => {
    const [first] = group;
    if (first === undefined || group.length <= identicalRowsMax) return group;
    const names = group.slice(0, listedNamesMax).map(({ name }) => name);
    return { ...first, name: `${names.join(', ')} and ${group.length - listedNamesMax} more` };
  });
};

const formatSummary = (checks: readonly CheckResult[]): string => {
  const countWithStatus = (status: CheckStatus): number => checks.filter((check) => check.status === status).length;
  return `${countWithStatus('ok')} ok, ${formatCount(countWithStatus('warn'), 'warning')}, ${countWithStatus('fail')} failed`;
};

const colours: Readonly<Record<CheckStatus, Colour>> = { ok: 'green', warn: 'yellow', fail: 'red' };

const columns = [
  { title: 'CHECK', text: ({ name }: CheckResult) => name },
  { title: 'RESULT', text: ({ status }: CheckResult) => status, colour: ({ status }: CheckResult) => colours[status] },
  { title: 'DETAIL', text: ({ detail }: CheckResult) => detail },
];
