/** Writes the record of exposedKeys.ts. It is a file of its own, so that `isochron status` does not load the key files' code. */
import { existsSync } from 'node:fs';
import { generationOf } from '../../protocol/membership/rebuild.ts';
import type { Snapshot } from '../../protocol/membership/types.ts';
import { type ClusterFiles, clusterPaths } from '../files/clusterFiles.ts';
import { identityFiles } from '../files/plainKeys.ts';
import { readLocalKey } from '../files/servers/currentCertificates.ts';
import { type PendingFile, readableFile } from '../files/write.ts';
import { readExposedIds } from './exposedKeys.ts';
import { runsFromDirectory } from './undelivered.ts';

/** Prepares the record if the change is a hand-over. A rebuild is exempt, because it follows a loss and not a theft. */
export const prepareExposedKeys = (files: ClusterFiles, before: Snapshot, after: Snapshot): readonly PendingFile[] => {
  const isHandOver = generationOf(after) > generationOf(before);
  const isRebuild = after.rebuild?.generation !== before.rebuild?.generation;
  if (!isHandOver || isRebuild || runsFromDirectory(files, after)) return [];
  const members = after.members.filter(
    ({ name, natsKey }) =>
      identityFiles(files, after, name).some((file) => existsSync(file)) &&
      // An outdated copy of the directory can hold keys that have been replaced since.
      (readLocalKey(files, name, 'natsKey') ?? natsKey) === natsKey,
  );
  if (members.length === 0) return [];
  const peerIds = new Set([...readExposedIds(files.dir), ...members.map(({ peerId }) => peerId)]);
  return [readableFile(clusterPaths(files.dir).exposedKeys, `${[...peerIds].join('\n')}\n`)];
};
