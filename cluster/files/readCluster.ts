/** Reads and validates a whole cluster directory before `up` starts anything. */

import { existsSync } from 'node:fs';
import { isAbsolute, relative, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { ServerUser } from '../../bus/nats/serverConfig.ts';
import { startupParameters } from '../../protocol/membership/signedParameters.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { ownValue } from '../../protocol/ownValue.ts';
import { isSourceModule } from '../../protocol/radio/sourceModule.ts';
import { FileError } from '../errors.ts';
import { type ClusterFiles, clusterPaths, readClusterFiles, readClusterMembership, readNkey } from './clusterFiles.ts';
import { type NodeConfigJson, nodeConfigSchema } from './configSchema.ts';
import { isBrokenJson, restoreMembership } from './emptiedFiles.ts';
import { checkClusterModules } from './modules.ts';
import { type NodeFiles, nodePaths, readNodeFiles } from './nodeFiles.ts';
import { readValidatedJson } from './read.ts';
import { withOwnServerFirst } from './servers/addresses.ts';
import { hostStoreKey, readServerFile, serverUsers } from './servers/serverFile.ts';
import { jsonText, readableFile, writeFileAtomic } from './write.ts';

export interface LoadedCluster extends ClusterFiles {
  /** The verified membership, which lists the nodes and their public keys. */
  readonly snapshot: Snapshot;
  /** `membership.json` as it was read. */
  readonly envelope: unknown;
  /** The seed from `keys/host.nk`, with which `up` connects. */
  readonly hostSeed: string;
  /** The NATS server's users. */
  readonly users: readonly ServerUser[];
  /** Nodes of this cluster, validators first. */
  readonly nodes: readonly NodeFiles[];
  /** Node configurations that were rewritten to match the cluster's `isochron.json`. */
  readonly updatedFiles: readonly string[];
}

/** @throws FileError */
export const loadCluster = async (dir: string): Promise<LoadedCluster> => {
  const files = withAbsoluteSourceModule(readClusterFiles(dir));
  const paths = clusterPaths(files.dir);
  const { envelope, snapshot } = readClusterMembership(files);
  const host = readNkey(paths.key('host'));
  const publicKeys = {
    host: host.publicKey,
    operator: readNkey(paths.key('operator')).publicKey,
    viewer: readNkey(paths.key('viewer')).publicKey,
    store: hostStoreKey(host.seed).publicKey,
  };
  await checkClusterModules(files);
  const members = snapshot.members.filter(({ role }) => role !== 'client');
  if (members.length === 0) throw new FileError(paths.membership, 'members', 'expected at least one validator');
  rejectUnknownNodes(files, members);
  const nodes: NodeFiles[] = [];
  const changedConfigs: NodeConfigFile[] = [];
  // Skips devices without a directory here, such as those that `isochron join` created on their own machines.
  for (const { name, role } of members.filter(
    (member) => member.role === 'validator' || existsSync(paths.node(member.name)),
  )) {
    const configFile = mergeClusterConfig(paths.node(name), name, files);
    if (configFile.isChanged) changedConfigs.push(configFile);
    const { membership } = nodePaths(paths.node(name));
    if (role === 'device' && isBrokenJson(membership)) restoreMembership(membership, envelope);
    nodes.push(await readNode(files, configFile));
  }
  // Write last, so that an invalid cluster is left unchanged.
  for (const { file, config } of changedConfigs) writeFileAtomic(readableFile(file, jsonText(config)));
  return {
    ...files,
    parameters: startupParameters(files.config, snapshot.settings),
    snapshot,
    envelope,
    hostSeed: host.seed,
    users: serverUsers(snapshot, publicKeys),
    nodes,
    updatedFiles: changedConfigs.map(({ file }) => file),
  };
};

/**
 * Makes the path of the cluster's radio module absolute. The nodes inherit this setting, and would resolve a relative
 * path against their own directories.
 */
const withAbsoluteSourceModule = (files: ClusterFiles): ClusterFiles => {
  const { config, dir } = files;
  if (config.hardware === undefined || !isSourceModule(config.hardware.source)) return files;
  const hardware = { ...config.hardware, source: resolve(dir, config.hardware.source) };
  return { ...files, config: { ...config, hardware } };
};

/**
 * Reads a local node of the cluster.
 * @throws FileError
 */
export const readNode = ({ config, dir }: ClusterFiles, configFile: NodeConfigFile): Promise<NodeFiles> => {
  // The cluster's radio setting is not copied to the node files, so removing it from the cluster configuration is
  // enough to disable it.
  const hardware = configFile.config.hardware ?? config.hardware;
  const nodeConfig = { ...configFile.config, ...(hardware === undefined ? {} : { hardware }) };
  return readNodeFiles(clusterPaths(dir).node(nodeConfig.name), nodeConfig);
};

/**
 * Rejects a `nodeUrls` entry for an unknown node, which is probably a typo.
 * @throws FileError
 */
const rejectUnknownNodes = ({ dir, config }: ClusterFiles, members: readonly { readonly name: string }[]): void => {
  const unknownName = Object.keys(config.nats.nodeUrls ?? {}).find((name) =>
    members.every((member) => member.name !== name),
  );
  if (unknownName === undefined) return;
  const knownNames = members.map(({ name }) => name).join(', ');
  throw new FileError(clusterPaths(dir).config, `nats.nodeUrls.${unknownName}`, `expected a node name: ${knownNames}`);
};

interface NodeConfigFile {
  readonly file: string;
  readonly config: NodeConfigJson;
  /** Whether the configuration differs from the file. */
  readonly isChanged: boolean;
}

/**
 * Applies the cluster's preset, parameters, modules and server URLs to a node's configuration. The signed
 * parameters take precedence, but the node needs the others, and release 0.10 reads them all from that file.
 */
export const mergeClusterConfig = (nodeDir: string, name: string, { dir, config }: ClusterFiles): NodeConfigFile => {
  const { config: file } = nodePaths(nodeDir);
  const storedConfig = readValidatedJson(file, nodeConfigSchema);
  const { keyEngine: _keyEngine, actors: _actors, ...nodeSettings } = storedConfig;
  const { preset, parameters } = config;
  const { url: _url, servers: _servers, ...otherNatsSettings } = nodeSettings.nats;
  const keyEngine = config.keyEngine && rebaseModulePath(nodeDir, dir, config.keyEngine);
  const actors = config.actors && rebaseModulePath(nodeDir, dir, config.actors);
  const mergedConfig = {
    ...nodeSettings,
    preset,
    parameters,
    ...(keyEngine === undefined ? {} : { keyEngine }),
    ...(actors === undefined ? {} : { actors }),
    nats: { ...otherNatsSettings, ...resolveNodeServers(nodeDir, name, config.nats) },
  };
  return { file, config: mergedConfig, isChanged: !isDeepStrictEqual(mergedConfig, storedConfig) };
};

/**
 * Writes the cluster's modules to the configuration file of a node that joins a running cluster, because the node's
 * process reads them from that file. The other settings are left alone: after a move, the file has newer server URLs.
 */
export const saveClusterModules = ({ file, config: { actors, keyEngine } }: NodeConfigFile): void => {
  const storedConfig = readValidatedJson(file, nodeConfigSchema);
  const config = { ...storedConfig, ...(actors && { actors }), ...(keyEngine && { keyEngine }) };
  if (!isDeepStrictEqual(config, storedConfig)) writeFileAtomic(readableFile(file, jsonText(config)));
};

/** Returns the servers for a node: its entry in `nodeUrls`, or else all servers with its own first. */
const resolveNodeServers = (
  nodeDir: string,
  name: string,
  { url, nodeUrls, servers }: ClusterFiles['config']['nats'],
): Pick<NodeConfigJson['nats'], 'url' | 'servers'> => {
  const urlOverride = ownValue(nodeUrls, name);
  if (urlOverride !== undefined || servers === undefined) return { url: urlOverride ?? url };
  const ownUrl = readServerFile(nodeDir)?.url;
  return { url: ownUrl ?? url, servers: withOwnServerFirst(servers, ownUrl) };
};

/** Converts a module path in the cluster's configuration to a path relative to a node directory. */
const rebaseModulePath = (nodeDir: string, dir: string, module: string): string =>
  isAbsolute(module) ? module : relative(nodeDir, resolve(dir, module));
