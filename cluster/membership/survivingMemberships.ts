/** Reads the memberships that have survived the loss of a cluster, from files and from copies of node directories. */
import { existsSync, statSync } from 'node:fs';
import { snapshotKey } from '../../actors/membership/currentSnapshot.ts';
import { verifySnapshot } from '../../protocol/membership/verify.ts';
import { openStoreCopy } from '../../storage/sqlite/copyStore.ts';
import { type ClusterFiles, readMembership } from '../files/clusterFiles.ts';
import { nodePaths } from '../files/nodeFiles.ts';
import { withFileErrors } from '../files/read.ts';
import type { VerifiedMembership } from './heldMembership.ts';

/** A device of release 0.8 or earlier has its current membership only in its store. */
const readStoredMembership = ({ config }: ClusterFiles, file: string): readonly VerifiedMembership[] => {
  if (!existsSync(file)) return [];
  const store = openStoreCopy(file);
  try {
    const envelope = store.get(snapshotKey);
    if (envelope === undefined) return [];
    const expectations = { systemKey: config.systemKey, clusterId: config.cluster };
    return [{ envelope, snapshot: withFileErrors(file, () => verifySnapshot(envelope, expectations)) }];
  } finally {
    store.close();
  }
};

/** @throws FileError unless the path holds a membership of this cluster */
export const readSurvivingMemberships = (files: ClusterFiles, path: string): readonly VerifiedMembership[] => {
  if (!statSync(path, { throwIfNoEntry: false })?.isDirectory()) return [readMembership(path, files.config)];
  const { membership, store } = nodePaths(path);
  return [readMembership(membership, files.config), ...readStoredMembership(files, store)];
};
