/**
 * Resolves the argument that says where durable actors are stored: a NATS server URL, a database, a backup, or a
 * cluster or node directory.
 */
import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { standaloneClusterName } from '../bus/findProcesses.ts';
import { UsageError } from '../cluster/errors.ts';
import { isClusterDir, readClusterName, resolveRealDir } from '../cluster/files/clusterFiles.ts';
import { nodePaths } from '../cluster/files/nodeFiles.ts';
import { loginFailureText, resolveServerLogin } from '../cluster/serverLogin.ts';
import { findNodeDir, isNodeDir } from '../cluster/status/localNode.ts';
import {
  clusterStoreLogin,
  findClusterOfServer,
  findClustersWithActors,
  hasOwnActors,
  listNodeDirs,
  readNodeConfig,
  validatorStoreLogin,
} from '../cluster/storeLogin.ts';
import { IsochronError } from '../protocol/errors.ts';
import { isServerUrl, type ServerOptions } from '../runtime/durable/admin/stores.ts';
import { isBrokerFailure } from '../storage/broker.ts';
import type { Context } from './context.ts';

export interface StoreLocation {
  /** A server URL, or the absolute path of a file. */
  readonly place: string;
  readonly login?: ServerOptions;
  /** The cluster or node directory that the user specified. */
  readonly dir?: string;
  /** The stores of nodes in that directory that hold further actors of the application. */
  readonly nodeStores?: readonly string[];
}

/** @throws FileError, UsageError, or the errors of the connection */
export const resolveStoreLocation = async (context: Context, text: string): Promise<StoreLocation> => {
  if (isServerUrl(text)) return locateOnServer(context, text).catch(throwWithLoginAdvice);
  const path = resolve(context.cwd, text);
  if (!existsSync(path) || !statSync(path).isDirectory()) return { place: path };
  const dir = resolveRealDir(path);
  if (isNodeDir(dir)) return locateInNode(dir);
  if (!isClusterDir(dir)) throw new UsageError(`${dir} is neither a cluster directory nor a node directory`);
  const login = await clusterStoreLogin(context, dir);
  const nodeDirs = listNodeDirs(dir).filter((node) => hasOwnActors(node.dir));
  return { place: login.servers, login, dir, nodeStores: nodeDirs.map((node) => nodePaths(node.dir).store) };
};

const locateInNode = (dir: string): StoreLocation => {
  const config = readNodeConfig(dir);
  const { store } = nodePaths(dir);
  if (config.role !== 'validator') return { place: store, dir };
  const login = validatorStoreLogin(dir, config);
  return { place: login.servers, login, dir, nodeStores: hasOwnActors(dir) ? [store] : [] };
};

/**
 * A cluster's server stores the actors of that cluster's application. An application without a cluster can use the
 * server too, and a URL means that application if it has stored anything there.
 */
const locateOnServer = async (context: Context, url: string): Promise<StoreLocation> => {
  const { clock, output } = context;
  const login = resolveServerLogin(context, url);
  const cluster = await findClusterOfServer(url, clock);
  if (cluster === undefined) return { place: url, login };
  const hasCredentials = login.seed !== undefined || login.creds !== undefined;
  const directoryLogin = await findDirectoryLogin(context, cluster, url);
  if (directoryLogin !== undefined && !hasCredentials) return { place: url, login: directoryLogin };
  const fullLogin = { ...(directoryLogin?.tls && { tls: directoryLogin.tls }), ...login };
  const owners = await findClustersWithActors(fullLogin, [standaloneClusterName, cluster], clock);
  if (owners.length > 1 && cluster !== standaloneClusterName)
    output.message(`This server also stores the actors of cluster ${cluster}. To use those, specify its directory.`);
  const [owner = directoryLogin?.cluster ?? standaloneClusterName] = owners;
  return { place: url, login: { ...fullLogin, cluster: owner } };
};

/** Returns the login in the directory that `--dir` specifies, if that directory belongs to the given cluster. */
const findDirectoryLogin = async (context: Context, cluster: string, url: string) => {
  const nodeDir = findNodeDir(context);
  if (nodeDir !== undefined) {
    const config = readNodeConfig(nodeDir);
    const isUsable = config.cluster === cluster && config.role === 'validator';
    return isUsable ? { ...validatorStoreLogin(nodeDir, config), servers: url } : undefined;
  }
  const text = context.globals.dir ?? context.env.ISOCHRON_DIR;
  const dir = text && resolve(context.cwd, text);
  return dir && readClusterName(dir) === cluster ? clusterStoreLogin(context, dir, url) : undefined;
};

/**
 * Returns the location of actors on a NATS server.
 * @throws UsageError with `databaseText` for any other location, or what `resolveStoreLocation` throws
 */
export const resolveServerLocation = async (context: Context, text: string, databaseText: string) => {
  const { place, login } = await resolveStoreLocation(context, text);
  if (login !== undefined) return { place, login };
  throw new UsageError(
    `specify a NATS server URL, such as nats://127.0.0.1:4222, or a cluster or validator directory. ${databaseText}`,
  );
};

/** A directory was searched for actors in vain. They may be on another machine, so this is not an empty result. */
export const noStoredActorsError = ({ dir, nodeStores = [] }: StoreLocation): IsochronError => {
  const advice =
    nodeStores.length > 0
      ? `the nodes store their own actors in ${nodeStores.join(', ')}; specify one of those files`
      : "a device's actors, and durable actors that are neither keyed nor singletons, are in the directory of their own node";
  return new IsochronError('NOT_FOUND', 404, `no stored actors were found through ${dir}: ${advice}`);
};

/** Rethrows a connection error with advice on which login options to pass. The error code is unchanged. */
export const throwWithLoginAdvice = (error: unknown): never => {
  if (error instanceof IsochronError) error.message = loginFailureText(error);
  throw error;
};

/** Explains a JetStream timeout in a command that is safe to repeat. @param outcome what the failure left undone */
export const withJetStreamAdvice = <T>(outcome: string, work: Promise<T>): Promise<T> =>
  work.catch((error: unknown) => {
    if (isBrokerFailure(error, 'timeout', 'unavailable'))
      error.message = `${outcome}, because JetStream is not responding (${error.message}). Servers that have just started can need a minute, so repeat this command`;
    throw error;
  });
