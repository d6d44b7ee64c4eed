/** Finds a local node directory, so that `status` and `doctor` can run on a node's own machine. */
import { accessSync, constants, existsSync, readdirSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { isInUse } from '../../storage/sqlite/database.ts';
import { ClusterHiddenError, isAccessDenied, systemCodeOf } from '../errors.ts';
import { clusterPaths, isClusterDir, resolveRealDir } from '../files/clusterFiles.ts';
import { nodePaths } from '../files/nodeFiles.ts';
import type { Caller } from '../findCluster.ts';

/** Checks for any one of the key files, so that `doctor` can recognise a node directory with missing keys. */
export const isNodeDir = (dir: string): boolean => {
  const { memberKey, natsKey, kexKey } = nodePaths(dir);
  return [memberKey, natsKey, kexKey].some((file) => existsSync(file));
};

/**
 * Returns the node directory given by `--dir` or `ISOCHRON_DIR`, or the one that contains the current folder. Inside a
 * cluster directory, the current folder selects the cluster, as for every other command.
 */
export const findNodeDir = ({ cwd, env, globals }: Pick<Caller, 'cwd' | 'env' | 'globals'>): string | undefined => {
  const explicitDir = globals.dir ?? (globals.nats === undefined ? env.ISOCHRON_DIR || undefined : undefined);
  if (explicitDir !== undefined)
    return isNodeDir(resolve(cwd, explicitDir)) ? resolveRealDir(resolve(cwd, explicitDir)) : undefined;
  if (globals.nats !== undefined) return undefined;
  let nodeDir: string | undefined;
  for (let dir = resolve(cwd); !isClusterDir(dir); dir = dirname(dir)) {
    if (nodeDir === undefined && isNodeDir(dir)) nodeDir = resolveRealDir(dir);
    if (dirname(dir) === dir) return nodeDir;
  }
  return undefined;
};

/** Checks whether a node is running, by testing the lock on its store. */
export const isNodeRunning = (dir: string): boolean => isInUse(nodePaths(dir).store);

/**
 * Looks for signs of life in a cluster directory that has no record. Records are per user, and a container can hide
 * processes and ports, but a running node's lock on its store is visible everywhere. Returns undefined if no node runs.
 */
export const findHiddenCluster = (dir: string): ClusterHiddenError | undefined => {
  const { node: nodeDir, nodes: nodesDir } = clusterPaths(dir);
  try {
    const name = (unlessMissing(() => readdirSync(nodesDir)) ?? []).find((candidate) => {
      // A store that this user cannot open looks unlocked.
      unlessMissing(() => accessSync(nodePaths(nodeDir(candidate)).store, constants.R_OK));
      return isNodeRunning(nodeDir(candidate));
    });
    return name === undefined ? undefined : new ClusterHiddenError(dir, `its node ${name} is running`);
  } catch (error) {
    if (!isAccessDenied(error)) throw error;
    return new ClusterHiddenError(dir, "it may be running, because this user cannot check its nodes' locks");
  }
};

const unlessMissing = <T>(read: () => T): T | undefined => {
  try {
    return read();
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes(systemCodeOf(error))) return undefined;
    throw error;
  }
};
