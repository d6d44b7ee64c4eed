/**
 * Starts a whole cluster on this machine, for `isochron up` and `isochron tour`. Each running cluster has a record in
 * the user's state directory, through which other commands find it.
 */
import { existsSync } from 'node:fs';
import { BusOptionError, NatsServerMissingError } from '../../../bus/errors.ts';
import { type ClusterRecord, ClusterRecords } from '../../../cluster/clusterRecords.ts';
import { commandText } from '../../../cluster/commandText.ts';
import { connectedServerUrl } from '../../../cluster/connect.ts';
import { ClusterEndedError, FileError, messageOf } from '../../../cluster/errors.ts';
import { resolveRealDir } from '../../../cluster/files/clusterFiles.ts';
import {
  makeTemporaryCluster,
  removeTemporaryCluster,
  type TemporaryCluster,
} from '../../../cluster/files/makeCluster.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { type LoadedCluster, loadCluster } from '../../../cluster/files/readCluster.ts';
import { type HostHealth, serveHostHealth } from '../../../cluster/host/hostHealth.ts';
import { startNatsCluster } from '../../../cluster/host/natsCluster.ts';
import type { RunningCluster } from '../../../cluster/host/runningCluster.ts';
import { ensureNatsServer } from '../../../cluster/install/ensureNatsServer.ts';
import { readProcessStart } from '../../../cluster/processIdentity.ts';
import { socketPathProblem } from '../../../cluster/service/listen.ts';
import type { IsochronError } from '../../../protocol/errors.ts';
import { describeExit, type ExitReason } from '../../../runtime/core/child/exitReason.ts';
import type { Context } from '../../context.ts';
import { exitCodes } from '../../exitCodes.ts';
import { warnAboutUnsignedParameters } from './unsignedParameters.ts';

type ClusterSource = { readonly dir: string } | TemporaryCluster;

export interface OpenedCluster {
  readonly cluster: RunningCluster;
  readonly health: HostHealth;
  /** The address of the web UI, or null if it is not being served. */
  readonly webUiUrl: string | null;
  /** The configuration of the cluster and the files of all its nodes. */
  readonly files: LoadedCluster;
}

interface OpenOptions {
  readonly healthPort?: number | undefined;
  /** Whether a missing nats-server is an error. If not, the cluster falls back to the in-memory bus. */
  readonly needsServer: boolean;
}

/** Validates the cluster directory, claims it and starts the cluster. Everything is released when the command ends. */
export const openCluster = async (
  context: Context,
  source: ClusterSource,
  { healthPort, needsServer }: OpenOptions,
): Promise<OpenedCluster> => {
  const { clock, env, output, random } = context;
  const binaryOrError = await obtainServerBinary(context, { isRequired: needsServer });
  const records = new ClusterRecords(env);
  const dir = 'dir' in source ? requireDirectory(source.dir) : await createTemporaryDir(context, source);
  try {
    records.removeAbandoned(dir);
  } catch (error) {
    output.message(`Could not delete the files of a cluster that was killed: ${messageOf(error)}`);
  }
  const files = await loadCluster(dir);
  for (const file of files.updatedFiles) output.message(`${file}: updated to match the cluster's isochron.json`);
  warnAboutUnsignedParameters(context, files, files.snapshot);
  warnAboutLongSocketPaths(context, files);
  const owner = { pid: process.pid, processStart: readProcessStart(process.pid) };
  const record = { dir, nats: null, console: null, health: null, ...owner, temporary: 'preset' in source };
  if (typeof binaryOrError !== 'string') {
    output.message(inMemoryNotice(binaryOrError));
    const { startMemoryCluster } = await import('../../../cluster/host/memoryCluster.ts');
    const health = await serveHostHealth(context, files, healthPort);
    try {
      registerCluster(context, records, { ...record, health: health.url, inMemory: true });
    } catch (error) {
      // An in-memory cluster must run even without a writable home directory, so a failed registration is only
      // reported.
      output.message(`Other commands will not know about this cluster: ${messageOf(error)}`);
    }
    const cluster = startMemoryCluster({
      loadedCluster: files,
      clock,
      random,
      env,
      metrics: health.metrics,
      isServed: true,
    });
    context.onExit(() => cluster.stop());
    health.follow(cluster);
    return { cluster, health, webUiUrl: null, files };
  }
  registerCluster(context, records, record);
  const health = await serveHostHealth(context, files, healthPort);
  const cluster = await startNatsCluster({ loadedCluster: files, clock, random, env, metrics: health.metrics });
  context.onExit(() => cluster.stop());
  const webUiUrl = await serveWebUi(context, files, cluster);
  // Other commands read the server URL from the cluster record, so the record is updated after every reconnect.
  const updateRecord = (): void => {
    try {
      records.update({
        ...record,
        nats: connectedServerUrl(cluster.bus, cluster.nats),
        console: webUiUrl,
        health: health.url,
      });
    } catch (error) {
      cluster.log.warn('record_not_written', { reason: messageOf(error) });
    }
  };
  updateRecord();
  cluster.bus.onStatus(({ type }) => {
    if (type === 'connected') updateRecord();
  });
  health.follow(cluster);
  return { cluster, health, webUiUrl, files };
};

const registerCluster = (context: Context, records: ClusterRecords, record: ClusterRecord): void => {
  records.claim(record);
  context.onExit(() => records.release(record.dir, record.pid));
};

const warnAboutLongSocketPaths = ({ output }: Context, { nodes }: LoadedCluster): void => {
  const [problem] = nodes.flatMap(({ dir }) => socketPathProblem(nodePaths(dir).serviceSocket) ?? []);
  if (problem !== undefined) output.message(`Some nodes cannot create their service.sock: ${problem}`);
};

/** Serves the web UI and returns its address. A failure is only logged, because the cluster works without it. */
const serveWebUi = async (context: Context, files: LoadedCluster, cluster: RunningCluster): Promise<string | null> => {
  const [{ serveClusterWebUi }, { Gatherer }] = await Promise.all([
    import('../../../cluster/webUi/server.ts'),
    import('../../../cluster/status/gather.ts'),
  ]);
  const nats = cluster.nats ?? files.config.nats.url;
  const gatherer = new Gatherer({ bus: cluster.bus, clock: context.clock, host: () => cluster.tree() });
  return serveClusterWebUi(context, {
    files,
    role: 'viewer',
    gatherer,
    locate: () => ({ dir: files.dir, nats: connectedServerUrl(cluster.bus, nats), record: undefined }),
  }).catch((error: unknown) => {
    cluster.log.warn('page_unavailable', { reason: messageOf(error) });
    return null;
  });
};

/** @throws FileError if the directory does not exist */
const requireDirectory = (dir: string): string => {
  if (existsSync(dir)) return resolveRealDir(dir);
  throw new FileError(dir, '', `expected a cluster, found none; create it with: ${commandText(['init', dir])}`);
};

/**
 * Returns the path of nats-server, or the error if it cannot be obtained and is not required.
 * @throws NatsServerMissingError, BusOptionError
 */
export const obtainServerBinary = async (
  { env, output, signal }: Context,
  { isRequired }: { readonly isRequired: boolean },
): Promise<string | IsochronError> => {
  try {
    return await ensureNatsServer({ env, signal, announce: (message) => output.message(message) });
  } catch (error) {
    const isServerMissing = error instanceof NatsServerMissingError || error instanceof BusOptionError;
    if (isServerMissing && !isRequired) return error;
    throw error;
  }
};

/** Explains why the cluster is running in memory, what that means, and how to change it. */
const inMemoryNotice = (reason: IsochronError): string => {
  const remedy = reason instanceof NatsServerMissingError ? '' : '; correct or unset that variable';
  return `Running on the in-memory bus, which the web UI and other terminals cannot reach. ${reason.message}${remedy}`;
};

const createTemporaryDir = async (context: Context, plan: TemporaryCluster): Promise<string> => {
  const dir = await makeTemporaryCluster(plan, context.clock, context.random);
  context.onExit(() => removeTemporaryCluster(dir));
  return dir;
};

export const clusterEndedError = (reason: ExitReason): ClusterEndedError => {
  if (reason.type !== 'error') return new ClusterEndedError(`the cluster exited: ${describeExit(reason)}`);
  const code = Number(/^EXIT_(\d+)$/.exec(reason.code)?.[1] ?? exitCodes.failure);
  return new ClusterEndedError(reason.message.replace(/^isochron: /, ''), code);
};
