/** Finds the unencrypted keys of deployed validators in a cluster directory, which no daily command needs. */
import { existsSync, readFileSync } from 'node:fs';
import { type Snapshot, validatorNamesOf } from '../../protocol/membership/types.ts';
import type { Random } from '../../runtime/world/world.ts';
import { runsFromDirectory } from '../membership/undelivered.ts';
import { type ClusterFiles, clusterPaths, readClusterMembership } from './clusterFiles.ts';
import { listFormerKeyFiles, nodePaths } from './nodeFiles.ts';
import { listDirectory } from './read.ts';
import { type NodeKey, prepareSealedKeys } from './sealedKeys.ts';
import { type PendingFile, writeFilesAtomic } from './write.ts';

/** Lists the files with which a node proves its identity. `replace` needs `cert.key` if it cannot issue a new one. */
export const identityFiles = ({ config, dir }: ClusterFiles, { settings }: Snapshot, node: string): string[] => {
  const { authorityKey, node: nodeDir } = clusterPaths(dir);
  const { kexKey, memberKey, natsKey, tls } = nodePaths(nodeDir(node));
  const canIssue = config.nats.servers !== undefined && (settings?.caKeys !== undefined || existsSync(authorityKey));
  return [natsKey, memberKey, kexKey, ...(canIssue ? [tls('keyFile')] : [])];
};

/**
 * Lists the validators' keys, and the keys that open former validators' delivery backups. It lists none if the cluster
 * runs from its directory.
 * @param pendingFiles files that are about to be written, whose keys are listed after those that they replace
 */
export const listPlainKeys = (
  files: ClusterFiles,
  snapshot: Snapshot,
  pendingFiles: readonly PendingFile[] = [],
): readonly NodeKey[] => {
  if (runsFromDirectory(files, snapshot)) return [];
  const { node: nodeDir, nodes } = clusterPaths(files.dir);
  const validators = validatorNamesOf(snapshot);
  return [...new Set([...validators, ...listDirectory(nodes)])].flatMap((node) => {
    const { kexKey, matShare } = nodePaths(nodeDir(node));
    const keyFiles = listFormerKeyFiles(nodeDir(node));
    if (validators.includes(node)) keyFiles.unshift(...identityFiles(files, snapshot, node), matShare);
    else if (existsSync(matShare)) keyFiles.unshift(kexKey);
    return [
      ...keyFiles.filter((file) => existsSync(file)).map((file) => ({ node, file, content: readFileSync(file) })),
      ...pendingFiles.flatMap(({ content, file }) =>
        keyFiles.includes(file) ? { node, file, content: Buffer.from(content) } : [],
      ),
    ];
  });
};

/** Gives every plain key a sealed copy, and returns the plain keys. It deletes nothing. */
export const sealPlainKeys = (files: ClusterFiles, random: Random): readonly NodeKey[] => {
  const keys = listPlainKeys(files, readClusterMembership(files).snapshot);
  const sealedFiles = prepareSealedKeys(files, keys, random);
  if (sealedFiles.length > 0) writeFilesAtomic(files.dir, sealedFiles);
  return keys;
};
