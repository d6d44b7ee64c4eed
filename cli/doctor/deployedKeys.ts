/** Names the private keys that an admin workstation no longer needs once the nodes are on their own machines. */
import { existsSync } from 'node:fs';
import { relative } from 'node:path';
import { commandText } from '../../cluster/commandText.ts';
import { type ClusterFiles, clusterPaths } from '../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../cluster/files/nodeFiles.ts';
import { identityFiles, listPlainKeys } from '../../cluster/files/plainKeys.ts';
import { isSealed } from '../../cluster/files/sealedKeys.ts';
import { runsFromDirectory } from '../../cluster/membership/undelivered.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { type CheckResult, fail, ok, warn } from './checkResult.ts';

const namedDevicesMax = 10;

const systemKeyText =
  'a thief of this workstation would control the cluster permanently; store two offline copies of keys/system.nk, or split it with isochron deputies, and then delete it here';

/** @param isRunning whether the cluster has responded. Until then, the directories may not have been copied yet. */
export const deployedKeysChecks = (
  files: ClusterFiles,
  snapshot: Snapshot,
  isRunning: boolean,
): readonly CheckResult[] => {
  if (runsFromDirectory(files, snapshot)) return [];
  const { authorityKey, key, node } = clusterPaths(files.dir);
  const results = existsSync(key('system')) ? [fail('system key', systemKeyText)] : [];
  const plainKeys = listPlainKeys(files, snapshot);
  // No deletion is advised until every key has a sealed copy.
  if (plainKeys.some((plainKey) => !isSealed(files.dir, plainKey))) {
    const command = commandText(['upgrade', '--dir', files.dir]);
    return [...results, warn('unneeded keys', `some validators' keys have no sealed copy yet; run: ${command}`)];
  }
  const devices = snapshot.members
    .filter(({ name, role }) => role === 'device' && !existsSync(nodePaths(node(name)).store))
    .filter(({ name }) => identityFiles(files, snapshot, name).some((file) => existsSync(file)))
    .map(({ name }) => `nodes/${name}/`);
  const hasSpareCaKey = snapshot.settings?.caKeys !== undefined && existsSync(authorityKey);
  const keyFiles = [...(hasSpareCaKey ? [authorityKey] : []), ...plainKeys.map(({ file }) => file)];
  const names = [...keyFiles.map((file) => relative(files.dir, file)), ...devices.slice(0, namedDevicesMax)];
  if (devices.length > namedDevicesMax) names.push(`and ${devices.length - namedDevicesMax} more device directories`);
  if (names.length === 0) return results;
  const detail = `once each node is running on its own machine, delete the private keys that this workstation no longer needs: ${names.join(', ')}`;
  return [...results, (isRunning ? warn : ok)('unneeded keys', detail)];
};
