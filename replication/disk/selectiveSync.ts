/**
 * Implements `--only`, which syncs selected subfolders. The selection has its own file. A copy of it is kept in this
 * replica's ignore file, so that a rollback to release 0.9 does not publish the whole folder.
 */
import { mkdirSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { UsageError } from '../../cluster/errors.ts';
import { readableFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { pathProblem } from '../messages/paths.ts';
import { toReplicatedPath } from '../process/regionFile.ts';
import { EffectiveRules, localIgnoreFile, readIgnoreFile } from './ignore.ts';
import { readSelectionRules, writeSelection } from './selectionFile.ts';
import { formatSelectionRules, parseSelectionRules } from './selectionRules.ts';

/**
 * Converts the values of `--only` to replicated paths. The empty path selects everything.
 * @throws UsageError
 */
const resolveSelection = (root: string, subfolders: readonly string[]): readonly string[] => {
  const paths = subfolders.map((subfolder) => toReplicatedPath(root, resolve(root, subfolder)));
  for (const [index, path] of paths.includes('') ? [] : paths.entries()) {
    const problem = pathProblem(path);
    if (problem !== undefined)
      throw new UsageError(`--only ${subfolders[index]}: expected a folder in ${root}; the path ${problem}`);
  }
  return paths;
};

/**
 * Returns whether the values of `--only` differ from the folder's selection. Nothing is changed.
 * @throws UsageError
 */
export const changesSelection = (root: string, subfolders: readonly string[]): boolean => {
  if (subfolders.length === 0) return false;
  const paths = resolveSelection(root, subfolders);
  const rules = paths.includes('') ? '' : formatSelectionRules(paths);
  const copy = readIgnoreFile(join(root, localIgnoreFile));
  if (typeof copy !== 'string' || readSelectionRules(root) !== rules) return true;
  return rules === '' ? parseSelectionRules(copy).selection !== undefined : !copy.includes(rules);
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
  const isEverything = paths.includes('');
  mkdirSync(dirname(file), { recursive: true });
  writeSelection(root, isEverything ? undefined : paths);
  const selectionRules = isEverything ? '' : formatSelectionRules(paths);
  writeFileAtomic(readableFile(file, selectionRules + parseSelectionRules(text).userRules));
};

/**
 * Saves the selection of a folder that an earlier release has set up, or puts back the copy that such a release needs.
 * Unreadable files are left to the scan, which reports them.
 */
export const repairSelection = (root: string): void => {
  const file = join(root, localIgnoreFile);
  const text = readIgnoreFile(file);
  const savedRules = readSelectionRules(root);
  if (typeof text !== 'string' || typeof savedRules !== 'string') return;
  const { selection: copy } = parseSelectionRules(text);
  if (savedRules === '' && copy !== undefined) writeSelection(root, copy);
  if (savedRules !== '' && copy === undefined) writeFileAtomic(readableFile(file, savedRules + text));
};

/** Returns the subfolders selected by `--only`, or undefined if everything is synced. */
export const selectedSubfolders = (root: string): readonly string[] | undefined =>
  new EffectiveRules(root, undefined).selection;
