/**
 * Decides what a command addresses: a cluster, one node's directory, the applications on a NATS server, or local
 * applications. Those are the user's own processes that were started with `ISOCHRON_INSPECT`, which commands reach
 * through Unix sockets. The order of precedence is documented in docs/cli.md.
 */
import { splitServerUrls, withoutCredentials } from '../bus/nats/servers.ts';
import { IsochronError } from '../protocol/errors.ts';
import { isInspectionRequested } from '../runtime/world/inspection.ts';
import { ClusterUnavailableError, messageOf, UsageError } from './errors.ts';
import { readClusterName } from './files/clusterFiles.ts';
import { nodeConfigSchema } from './files/configSchema.ts';
import { nodePaths } from './files/nodeFiles.ts';
import { readValidatedJson } from './files/read.ts';
import { type Caller, configuredUrlsOf, type FoundCluster, locateCluster, NoClusterError } from './findCluster.ts';
import type { LocalApplications } from './localApplications.ts';
import { findNodeDir } from './status/localNode.ts';

/** The cluster may be stopped, ambiguous or missing. `findCluster` reports that to the commands that need it. */
interface ClusterTarget {
  readonly kind: 'cluster';
  /** How to reach a local application. It is set if the user selected nothing, and nothing was found. */
  readonly hint?: string;
  /** Set if local applications are running, but have the same name. Only commands that would address them fail. */
  readonly ambiguity?: UsageError | undefined;
}

export interface NodeTarget {
  readonly kind: 'node';
  readonly dir: string;
}

export interface ServerTarget {
  readonly kind: 'nats';
  readonly url: string;
  /** False if the URL comes from `NATS_URL`, which may be set for other tools. */
  readonly isSelected: boolean;
}

interface LocalTarget extends LocalApplications {
  readonly kind: 'local';
  /** False if the applications were chosen only because no cluster is running. */
  readonly isSelected: boolean;
}

export type ApplicationTarget = ServerTarget | LocalTarget;
export type Target = ClusterTarget | NodeTarget | ApplicationTarget;

/** A caller whose target may already have been resolved. */
export interface TargetCaller extends Caller {
  readonly target?: Target | undefined;
}

export const isApplication = (target: Target): target is ApplicationTarget =>
  target.kind === 'nats' || target.kind === 'local';

export const targetOf = async (caller: TargetCaller): Promise<Target> => caller.target ?? resolveTarget(caller);

/**
 * @param warn called if the environment specifies one target, but the command addresses another
 * @throws the errors of `connectLocalApplications`
 */
export const resolveTarget = async (caller: Caller, warn: (text: string) => void = () => {}): Promise<Target> => {
  const { env, globals } = caller;
  const hasOption = globals.dir !== undefined || globals.nats !== undefined;
  const isLocalRequested = !hasOption && isInspectionRequested(env);
  const applications = isLocalRequested ? await connectLocally(caller) : undefined;
  if (applications !== undefined) return { kind: 'local', isSelected: true, ...applications };

  const target = await resolveOtherTarget(caller, warn);
  if (target.kind === 'cluster' && !('hint' in target) && globals.login?.creds !== undefined)
    warn('--creds is ignored for a cluster; the command logs in with a key from the cluster directory');
  // If nothing else was found either, the command's own error says so.
  if (isLocalRequested && target.kind !== 'local' && !('hint' in target))
    warn(`ISOCHRON_INSPECT is set, but no local application is running; using ${describeFallback(caller, target)}`);
  return target;
};

const describeFallback = (caller: Caller, target: Target): string => {
  if (isApplication(target)) return describeApplication(target);
  if (target.kind === 'node') return `the node in ${target.dir}`;
  const cluster = tryLocateCluster(caller);
  return cluster instanceof IsochronError ? 'a cluster' : `the cluster in ${cluster.dir}`;
};

/** Resolves the target when `ISOCHRON_INSPECT` has not selected one. */
const resolveOtherTarget = async (caller: Caller, warn: (text: string) => void): Promise<Target> => {
  const { env, globals } = caller;
  const cluster = tryLocateCluster(caller);
  const nodeDir = findNodeDir(caller);
  if (nodeDir !== undefined && !isClusterOfNode(cluster, nodeDir)) return { kind: 'node', dir: nodeDir };
  const hasDir = globals.dir !== undefined || (globals.nats === undefined && Boolean(env.ISOCHRON_DIR));
  const url = globals.nats ?? (env.ISOCHRON_NATS || undefined);
  if (hasDir) return { kind: 'cluster' };
  if (url !== undefined) {
    const isOtherServer =
      cluster instanceof IsochronError
        ? cluster instanceof NoClusterError
        : await isForeignServer(caller, cluster, url);
    return isOtherServer ? { kind: 'nats', url, isSelected: true } : { kind: 'cluster' };
  }
  if (cluster instanceof ClusterUnavailableError) return resolveWithoutCluster(caller, warn);
  if (cluster instanceof IsochronError) return { kind: 'cluster' };
  if (env.NATS_URL && env.NATS_URL !== cluster.nats && isUnknownServer(cluster, env.NATS_URL))
    warn(`using the cluster in ${cluster.dir}, and not NATS_URL; to select that server, pass --nats`);
  return { kind: 'cluster' };
};

const connectLocally = async (caller: Caller): Promise<LocalApplications | undefined> =>
  (await import('./localApplications.ts')).connectLocalApplications(caller);

const tryLocateCluster = (caller: Caller): FoundCluster | IsochronError => {
  try {
    return locateCluster(caller);
  } catch (error) {
    if (error instanceof IsochronError) return error;
    throw error;
  }
};

/** Whether the cluster that was found, such as the only running one, is the one that the node belongs to. */
const isClusterOfNode = (cluster: FoundCluster | IsochronError, nodeDir: string): boolean => {
  if (cluster instanceof IsochronError) return false;
  try {
    return readClusterName(cluster.dir) === readValidatedJson(nodePaths(nodeDir).config, nodeConfigSchema).cluster;
  } catch {
    // The commands that work in a node directory report its invalid files themselves.
    return false;
  }
};

/** Whether the cluster lists none of these URLs. False if its configuration is unreadable, as the command reports. */
const isUnknownServer = ({ dir, record }: FoundCluster, url: string): boolean => {
  if (readClusterName(dir) === null) return false;
  const knownUrls = [...configuredUrlsOf(dir), ...splitServerUrls(record?.nats ?? '')];
  return !splitServerUrls(url).some((candidate) => knownUrls.includes(candidate));
};

const probeTimeoutMs = 2_000;

/**
 * Whether the server at a URL belongs to something other than this cluster. An unknown URL may be another address of
 * the cluster, such as a tunnel, so the server's own name decides. A server that does not respond counts as the
 * cluster's, so that commands still work offline.
 */
const isForeignServer = async ({ clock }: Caller, cluster: FoundCluster, url: string): Promise<boolean> => {
  if (!isUnknownServer(cluster, url)) return false;
  const { clusterNameOf, probeServerInfo } = await import('./host/servers/serverInfo.ts');
  const infos = await Promise.all(splitServerUrls(url).map((text) => probeServerInfo(text, clock, probeTimeoutMs)));
  const info = infos.find((candidate) => candidate !== undefined);
  return info !== undefined && clusterNameOf(info) !== readClusterName(cluster.dir);
};

/** Without a selection and without a cluster, the applications at `NATS_URL` come first, and local ones second. */
const resolveWithoutCluster = async (caller: Caller, warn: (text: string) => void): Promise<Target> => {
  let hint = 'to reach an application without NATS, start it with ISOCHRON_INSPECT=1';
  let ambiguity: UsageError | undefined;
  const applications = await connectLocally(caller).catch((error: unknown): undefined => {
    if (error instanceof UsageError) ambiguity = error;
    // An unusable socket directory is only a hint, so that it does not hide the "no cluster" error.
    hint = messageOf(error);
  });
  const { NATS_URL: url } = caller.env;
  const server = url ? ({ kind: 'nats', url, isSelected: false } as const) : undefined;
  if (applications === undefined) return server ?? { kind: 'cluster', hint, ambiguity };
  if (server !== undefined) {
    const { listApplications } = await import('./serverApplications.ts');
    if (await listApplications(caller, server).then(Boolean, () => false)) return server;
    warn(`no application was found at NATS_URL; using the local application ${applications.names.join(', ')}`);
  }
  return { kind: 'local', isSelected: false, ...applications };
};

/** Returns a phrase such as `the application at nats://127.0.0.1:4222`. */
export const describeApplication = (target: ApplicationTarget): string =>
  target.kind === 'nats'
    ? `the application at ${withoutCredentials(target.url)}`
    : `the local application ${target.names.join(', ')}`;

/**
 * Rejects a command that needs a cluster. If the user selected no application, the real problem is that no cluster is
 * running, which has another exit code.
 * @throws UsageError or ClusterUnavailableError, always
 */
export const rejectApplication = async (
  caller: Caller,
  target: ApplicationTarget,
  command: string,
  advice = 'it needs a cluster, which you can select with --dir',
): Promise<never> => {
  // A server without applications may belong to a cluster on other machines, which this lookup then reports.
  if (target.kind === 'nats') await (await import('./serverApplications.ts')).listApplications(caller, target);
  const message = `${command} does not apply to ${describeApplication(target)}: ${advice}`;
  throw target.isSelected ? new UsageError(message) : new ClusterUnavailableError(message);
};
