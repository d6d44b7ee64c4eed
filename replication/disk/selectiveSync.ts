/** Implements `--only`, which syncs selected subfolders. */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { FileError, UsageError } from '../../cluster/errors.ts';
import { pathProblem, privateDirName } from '../messages/paths.ts';
import { toReplicatedPath } from '../process/regionFile.ts';
import { localIgnoreFile, readIgnoreFile } from './ignore.ts';
import { readSelectionWithBlock, removeSelectionBlock } from './legacySelection.ts';
import { type Selection, topLevelPaths, writeSelection } from './selectionFile.ts';

/**
 * Converts the values of `--only` to replicated paths. The empty path selects everything.
 * @throws UsageError
 */
const resolveSelection = (root: string, subfolders: readonly string[]): Selection => {
  const paths = subfolders.map((subfolder) => toReplicatedPath(root, resolve(root, subfolder)));
  if (paths.includes('')) return undefined;
  for (const [index, path] of paths.entries()) {
    const problem = pathProblem(path);
    if (problem !== undefined)
      throw new UsageError(`--only ${subfolders[index]}: expected a folder in ${root}; the path ${problem}`);
  }
  return topLevelPaths(paths);
};

/**
 * Returns whether the values of `--only` differ from the folder's selection. Nothing is changed.
 * @throws UsageError
 */
export const changesSelection = (root: string, subfolders: readonly string[]): boolean =>
  subfolders.length > 0 && !isDeepStrictEqual(resolveSelection(root, subfolders), readSelectionWithBlock(root));

/**
 * Restricts this replica to the given subfolders.
 * @throws UsageError, FileError
 */
export const restrictToSubfolders = (root: string, subfolders: readonly string[]): void => {
  const selection = resolveSelection(root, subfolders);
  // An unreadable ignore file may still hold a selection block, which would later narrow the new selection.
  const text = readIgnoreFile(join(root, localIgnoreFile));
  if (typeof text !== 'string') throw text;
  mkdirSync(join(root, privateDirName), { recursive: true });
  writeSelection(root, selection);
  removeSelectionBlock(root);
};

/** Returns the subfolders selected by `--only`, or undefined if there is no readable selection. */
export const selectedSubfolders = (root: string): Selection => {
  const selection = readSelectionWithBlock(root);
  return selection instanceof FileError ? undefined : selection;
};
