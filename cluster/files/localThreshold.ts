/** Finds the token threshold of a cluster whose first shares are still in use, so that no membership records it. */
import type { Snapshot } from '../../protocol/membership/types.ts';
import { GroupKeyError, readShareHeader, validatorsOf } from '../../protocol/tokens/groupKey.ts';
import { FileError } from '../errors.ts';
import type { ClusterFiles } from './clusterFiles.ts';
import { readNodeKey } from './sealedKeys.ts';

/** Reads the threshold from a plain or sealed share. A damaged share is skipped, so that it can be replaced. */
export const readLocalThreshold = (files: ClusterFiles, { members }: Pick<Snapshot, 'members'>): number | undefined => {
  for (const { name } of validatorsOf(members)) {
    try {
      const share = readNodeKey(files, name, 'matShare');
      if (share !== undefined) return readShareHeader(share).threshold;
    } catch (error) {
      if (!(error instanceof GroupKeyError || error instanceof FileError)) throw error;
    }
  }
  return undefined;
};
