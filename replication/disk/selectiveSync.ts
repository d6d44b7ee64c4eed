/** Implements `--only`, which syncs selected subfolders, as a generated block in this replica's ignore file. */
import { mkdirSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { UsageError } from '../../cluster/errors.ts';
import { readableFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { pathProblem } from '../messages/paths.ts';
import { toReplicatedPath } from '../process/regionFile.ts';
import { localIgnoreFile, readIgnoreFile } from './ignore.ts';
import { formatSelectionRules, parseSelectionRules } from './selectionRules.ts';

/**
 * Converts the values of `--only` to replicated paths. The empty path selects everything.
 * @throws UsageError
 */
const resolveSelection = (root: string, subfolders: readonly string[]): readonly string[] => {
  const paths = subfolders.map((subfolder) => toReplicatedPath(root, resolve(root, subfolder)));
  for (const path of paths.includes('') ? [] : paths) {
    const problem = pathProblem(path);
    if (problem !== undefined)
      throw new UsageError(`--only ${path}: expected a folder in ${root}; the path ${problem}`);
  }
  return paths;
};

/**
 * Restricts this replica to the given subfolders, preserving the other lines of its ignore file.
 * @throws UsageError, FileError
 */
export const restrictToSubfolders = (root: string, subfolders: readonly string[]): void => {
  const paths = resolveSelection(root, subfolders);
  const file = join(root, localIgnoreFile);
  const text = readIgnoreFile(file);
  if (typeof text !== 'string') throw text;
  const selectionRules = paths.includes('') ? '' : formatSelectionRules(paths);
  mkdirSync(dirname(file), { recursive: true });
  writeFileAtomic(readableFile(file, selectionRules + parseSelectionRules(text).userRules));
};

/** Returns the subfolders selected by `--only`, or undefined if everything is synced. */
export const selectedSubfolders = (root: string): readonly string[] | undefined =>
  parseSelectionRules(String(readIgnoreFile(join(root, localIgnoreFile)))).selection;
