/** Names the private keys that an admin workstation no longer needs once the nodes are on their own machines. */
import { existsSync } from 'node:fs';
import { relative } from 'node:path';
import { type ClusterFiles, clusterPaths } from '../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../cluster/files/nodeFiles.ts';
import { runsFromDirectory } from '../../cluster/membership/undelivered.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { type CheckResult, ok, warn } from './checkResult.ts';

const namedDevicesMax = 10;

/**
 * A validator's other keys stay useful: they open its delivery backups, and a restored backup logs in with them
 * if the operator key has changed.
 * @param isRunning whether the cluster has responded. Until then, the directories may not have been copied yet.
 */
export const deployedKeysCheck = (
  files: ClusterFiles,
  snapshot: Snapshot,
  isRunning: boolean,
): readonly CheckResult[] => {
  if (runsFromDirectory(files, snapshot)) return [];
  const { authorityKey, node } = clusterPaths(files.dir);
  const devices = snapshot.members
    .filter(({ name, role }) => role === 'device' && existsSync(nodePaths(node(name)).memberKey))
    .filter(({ name }) => !existsSync(nodePaths(node(name)).store))
    .map(({ name }) => `nodes/${name}/`);
  const hasCaKey = snapshot.settings?.caKeys !== undefined;
  // `replace` needs a server's key only if it cannot issue a new one.
  const canIssue = files.config.nats.servers !== undefined && (hasCaKey || existsSync(authorityKey));
  const serverKeys = canIssue ? snapshot.members.map(({ name }) => nodePaths(node(name)).tls('keyFile')) : [];
  const keyFiles = [...(hasCaKey ? [authorityKey] : []), ...serverKeys].filter((file) => existsSync(file));
  const names = [...keyFiles.map((file) => relative(files.dir, file)), ...devices.slice(0, namedDevicesMax)];
  if (devices.length > namedDevicesMax) names.push(`and ${devices.length - namedDevicesMax} more device directories`);
  if (names.length === 0) return [];
  const detail = `once each node is running on its own machine, delete the private keys that this workstation no longer needs: ${names.join(', ')}`;
  return [(isRunning ? warn : ok)('unneeded keys', detail)];
};
