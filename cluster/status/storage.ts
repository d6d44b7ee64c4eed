/**
 * Reports how safely JetStream stores the data: its replicas, and whether the servers fsync before they acknowledge.
 */
import { existsSync } from 'node:fs';
import { z } from 'zod';
import { askVerb } from '../../bus/askVerb.ts';
import { BusDeniedError, NoRespondersError } from '../../bus/errors.ts';
import { supportsFsync } from '../../bus/nats/versions.ts';
import { errorText } from '../../protocol/errors.ts';
import { connectJetStream, defaultReplicasFor } from '../../storage/jetstream/connection.ts';
import { isUnavailable, messageWithRemedy } from '../../storage/jetstream/refusals.ts';
import { inspectStreams, type StreamsHealth } from '../../storage/jetstream/streamHealth.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import type { OperatorConnection } from '../connect.ts';
import { UsageError } from '../errors.ts';
import { clusterPaths, readClusterFiles, readNkey, tlsOption } from '../files/clusterFiles.ts';
import type { NodeConfigJson } from '../files/configSchema.ts';
import { nodePaths } from '../files/nodeFiles.ts';
import { deriveSystemAccountKey, hostStoreKey, readServerFile } from '../files/servers/serverFile.ts';
import type { CommandLogin } from '../serverLogin.ts';
import { clusterReplicaCount, validatorStoreLogin } from '../storeLogin.ts';
import { formatNameList } from './view.ts';

export interface StorageReport extends StreamsHealth {
  readonly version: string;
  readonly isClustered: boolean;
  /** Whether every server syncs a write to disk before it is acknowledged, or null if that is unknown. */
  readonly fsync: boolean | null;
  /** Why the streams could not be listed, or null. */
  readonly error: string | null;
  /** Set if the listing failed because JetStream is down, rather than disabled or forbidden. */
  readonly isUnavailable?: true;
}

/** The part of a server's `/jsz` report that matters here. */
const jszSchema = z.object({ config: z.object({ sync_always: z.boolean().default(false) }) });
const timeoutMs = 2_000;
const monitorTimeoutMs = 10_000;
const emptyStreamsHealth: StreamsHealth = { streams: 0, replicas: null, underReplicated: [], nearlyFull: [] };

const fetchStorageReport = async (
  login: CommandLogin,
  targetReplicas: typeof defaultReplicasFor,
  readFsyncSettings: () => Promise<readonly boolean[]>,
): Promise<StorageReport> => {
  const connection = await connectJetStream({ ...login, node: 'operator' });
  try {
    const { version = '', cluster } = connection.info ?? {};
    const isClustered = Boolean(cluster);
    const settings = { replicas: targetReplicas(connection, login.domain), domain: login.domain };
    const health = await inspectStreams(connection, settings).then(
      (streamsHealth) => ({ ...streamsHealth, error: null }),
      (error: unknown) => ({
        ...emptyStreamsHealth,
        error: messageWithRemedy(error),
        ...(isUnavailable(error) && { isUnavailable: true as const }),
      }),
    );
    // Old nats-server versions cannot fsync every write. The version is not checked with a JetStream domain, because
    // the data is then stored on other servers than the connected one.
    const maySync = login.domain !== undefined || supportsFsync(version, isClustered);
    const fsyncSettings = maySync ? await readFsyncSettings() : [false];
    return { ...health, version, isClustered, fsync: fsyncSettings.length === 0 ? null : fsyncSettings.every(Boolean) };
  } finally {
    await connection.close();
  }
};

/**
 * Inspects the user's own servers. They reveal their fsync setting only to the system account and on the monitoring
 * port.
 * @param monitoringUrls the URLs of the servers' monitoring ports
 * @throws UsageError if a monitoring port cannot be read, or the errors of the connection
 */
export const inspectServerStorage = (
  login: CommandLogin,
  monitoringUrls: readonly string[],
  clock: Clock,
): Promise<StorageReport> =>
  fetchStorageReport(login, defaultReplicasFor, () =>
    Promise.all(monitoringUrls.map((monitoringUrl) => readFsyncSetting(monitoringUrl, clock))),
  );

const readFsyncSetting = async (monitoringUrl: string, clock: Clock): Promise<boolean> => {
  try {
    const url = `${monitoringUrl.replace(/\/$/, '')}/jsz`;
    const report = await deadline(clock, monitorTimeoutMs, async (signal) => (await fetch(url, { signal })).json());
    return jszSchema.parse(report).config.sync_always;
  } catch (cause) {
    const reason = cause instanceof z.ZodError ? 'unexpected reply' : errorText((cause as Error).cause ?? cause);
    throw new UsageError(
      `--monitor: expected the monitoring port of a JetStream server, such as http://n1:8222, got '${monitoringUrl}' (${reason})`,
      { cause },
    );
  }
};

/** Why the storage of a cluster cannot be inspected from its cluster directory. */
export const validatorsOnlyText =
  "only validators have access to it; on a validator's machine, run: isochron status --dir NODE_DIRECTORY";

const isHostAbsent = async ({ bus, record }: OperatorConnection): Promise<boolean> =>
  record === undefined &&
  askVerb(bus, 'host', 'supervisor.tree', {}).then(
    () => false,
    (error: unknown) => error instanceof NoRespondersError,
  );

/**
 * Inspects the servers that `isochron up` runs. Returns undefined if the directory lacks the host key, or if the server
 * does not accept it because a validator runs that server.
 * @throws the errors of the connection
 */
export const inspectClusterStorage = async (connection: OperatorConnection): Promise<StorageReport | undefined> => {
  const { dir } = connection;
  const keyFile = clusterPaths(dir).key('host');
  if (!existsSync(keyFile)) return undefined;
  const files = readClusterFiles(dir);
  const { nats } = files.config;
  // A validator's server would log each attempt with the host key as an authentication error.
  if (nats.servers !== undefined && (await isHostAbsent(connection))) return undefined;
  const { seed } = readNkey(keyFile);
  const connectionOptions = { servers: connection.login.server, ...tlsOption(dir, nats.tls) };
  const login = { ...connectionOptions, seed: hostStoreKey(seed).seed };
  try {
    return await fetchStorageReport(
      login,
      () => clusterReplicaCount(files),
      () => fetchFsyncSettings({ ...connectionOptions, seed }),
    );
  } catch (error) {
    if (error instanceof BusDeniedError) return undefined;
    throw error;
  }
};

/**
 * Inspects a cluster's servers with a validator's keys. Returns undefined for a device, which has no access.
 * @throws FileError, or the errors of the connection
 */
export const inspectNodeStorage = async (dir: string, config: NodeConfigJson): Promise<StorageReport | undefined> => {
  if (config.role !== 'validator') return undefined;
  const login = validatorStoreLogin(dir, config);
  const ownServer = readServerFile(dir)?.url ?? config.nats.url;
  const serverOwnerCredentials = { ...login, servers: ownServer, seed: readNkey(nodePaths(dir).natsKey).seed };
  return fetchStorageReport(
    login,
    () => login.replicas,
    () => fetchFsyncSettings(serverOwnerCredentials),
  );
};

/**
 * Reads each server's fsync setting through the system account. Only the process that runs a server has those
 * credentials, so the list is empty if the connection fails.
 */
const fetchFsyncSettings = async (
  serverOwnerCredentials: CommandLogin & { readonly seed: string },
): Promise<readonly boolean[]> => {
  const { seed } = deriveSystemAccountKey(serverOwnerCredentials.seed);
  const connection = await connectJetStream({ ...serverOwnerCredentials, seed, node: 'operator' }).catch(
    () => undefined,
  );
  if (connection === undefined) return [];
  try {
    const fsyncSettings: boolean[] = [];
    const options = { strategy: 'stall', stall: 100, maxWait: timeoutMs } as const;
    for await (const reply of await connection.requestMany('$SYS.REQ.SERVER.PING.JSZ', '', options)) {
      const { data } = z.object({ data: jszSchema }).safeParse(reply.json());
      if (data !== undefined) fsyncSettings.push(data.data.config.sync_always);
    }
    return fsyncSettings;
  } finally {
    await connection.close();
  }
};

/** Checks whether the servers could sync every write, but were started with the configuration of an earlier release. */
export const hasOutdatedSyncSetting = ({ fsync, isClustered, version }: StorageReport): boolean =>
  fsync === false && supportsFsync(version, isClustered);

/** Returns the report of an inspection that has failed. */
export const unknownStorageReport = (reason: string): StorageReport => ({
  ...emptyStreamsHealth,
  version: '',
  isClustered: false,
  fsync: null,
  error: reason,
});

/** Describes the storage problems. Streams with the same problem share one line. */
export const describeStorageProblems = ({
  accountError,
  error,
  isAccountNearlyFull,
  nearlyFull,
  underReplicated,
}: StorageReport): readonly string[] => [
  ...(error === null ? [] : [`the streams cannot be listed: ${error}`]),
  ...[...new Set(underReplicated.map(({ problem }) => problem))].map((problem) => {
    const streams = underReplicated.filter((entry) => entry.problem === problem).map(({ stream }) => stream);
    return `under-replicated: ${formatNameList(streams)}: ${problem}`;
  }),
  ...(nearlyFull.length === 0 ? [] : [`nearly full: ${formatNameList(nearlyFull)}: raise nats.maxBytes (--max-bytes)`]),
  ...(isAccountNearlyFull ? ['the NATS account is nearly full: delete data, or raise its limit (max_file)'] : []),
  ...(accountError === undefined ? [] : [`the free space of the NATS account cannot be checked: ${accountError}`]),
];

/** Like `describeStorageProblems`, but storage that is disabled or cannot be inspected from here is not a problem. */
export const confirmedStorageProblems = ({ accountError: _, ...storage }: StorageReport): readonly string[] =>
  storage.error === null || storage.isUnavailable ? describeStorageProblems(storage) : [];

export const replicasText = ({ streams, replicas }: StorageReport): string => {
  if (replicas === null) return 'no streams';
  return `${streams} ${streams === 1 ? 'stream' : 'streams'} with ${replicas === 1 ? '1 replica' : `${replicas} replicas`}`;
};

export const fsyncText = ({ fsync }: StorageReport): string => {
  if (fsync === null) return "unknown; only the servers' monitoring port reports it (--monitor URL)";
  return fsync
    ? 'yes, before each write is acknowledged'
    : 'no; writes are acknowledged before they reach the disk, so a power failure can lose the latest ones';
};
