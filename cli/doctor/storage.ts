/** Checks how safely JetStream stores the data of a cluster, or of applications on the user's own NATS servers. */
import { withoutCredentials } from '../../bus/nats/servers.ts';
import { recommendedServerVersion } from '../../bus/nats/versions.ts';
import type { OperatorConnection } from '../../cluster/connect.ts';
import { messageOf, UsageError } from '../../cluster/errors.ts';
import type { NodeConfigJson } from '../../cluster/files/configSchema.ts';
import { loginFailureText, resolveServerLogin } from '../../cluster/serverLogin.ts';
import {
  describeStorageProblems,
  fsyncText,
  hasOutdatedSyncSetting,
  inspectClusterStorage,
  inspectNodeStorage,
  inspectServerStorage,
  replicasText,
  type StorageReport,
} from '../../cluster/status/storage.ts';
import type { Context } from '../context.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';
import { serverVersionCheck } from './serverVersion.ts';

const replicaChecks = (report: StorageReport): readonly CheckResult[] => {
  const problems = describeStorageProblems(report);
  return problems.length === 0
    ? [ok('storage', replicasText(report))]
    : problems.map((problem) => warn('storage', problem));
};

/** If a server is too old to sync, the `application` component warns about the actors that are stored on it. */
const clusterFsyncCheck = (report: StorageReport): CheckResult => {
  if (hasOutdatedSyncSetting(report)) return warn('fsync', `${fsyncText(report)}; correct this with: isochron upgrade`);
  return ok(
    'fsync',
    report.fsync === false
      ? `not supported by nats-server ${report.version}, which matters only if an application stores actors on it`
      : fsyncText(report),
  );
};

/** Returns nothing without access to JetStream. The check `copies` then has the validators' own reports. */
const clusterServerChecks = (inspection: Promise<StorageReport | undefined>) =>
  inspection.then(
    (report) => (report === undefined ? [] : [...replicaChecks(report), clusterFsyncCheck(report)]),
    (error: unknown) => [warn('storage', `cannot be checked: ${messageOf(error)}`)],
  );

export const clusterStorageChecks = (connection: OperatorConnection): Promise<readonly CheckResult[]> =>
  clusterServerChecks(inspectClusterStorage(connection));

export const nodeStorageChecks = (dir: string, config: NodeConfigJson): Promise<readonly CheckResult[]> =>
  clusterServerChecks(inspectNodeStorage(dir, config));

export const standaloneServerChecks = async (
  context: Context,
  url: string,
  monitoringUrls: readonly string[],
): Promise<readonly CheckResult[]> => {
  const login = resolveServerLogin(context, url);
  let report: StorageReport;
  try {
    report = await inspectServerStorage(login, monitoringUrls, context.clock);
  } catch (error) {
    if (error instanceof UsageError) throw error;
    return [fail('NATS', `${loginFailureText(error)}. For an Isochron cluster, pass its directory with --dir`)];
  }
  const remedy = `set sync_interval: always on nats-server ${recommendedServerVersion} or later`;
  const fsyncDetail = report.fsync === false ? `${fsyncText(report)}; ${remedy}` : fsyncText(report);
  return [
    serverVersionCheck(`${withoutCredentials(url)} runs`, report.version, report.isClustered ? 3 : 1),
    ...replicaChecks(report),
    report.fsync === true ? ok('fsync', fsyncDetail) : warn('fsync', fsyncDetail),
  ];
};
