/**
 * The file that holds a replica's selection (`--only`). It is separate from the replica's ignore file, which users
 * edit, and from `region.json`, from which a release drops the fields that it does not know.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { FileError, systemCodeOf } from '../../cluster/errors.ts';
import { readValidatedJson } from '../../cluster/files/read.ts';
import { jsonText, readableFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { ignoreFile, isWithin, privateDirName } from '../messages/paths.ts';

export const selectionFile = `${privateDirName}/selection.json`;

const selectionSchema = z.object({ only: z.array(z.string()) });

/** The selected paths, or undefined if everything is synced. */
export type Selection = readonly string[] | undefined;

/** Removes duplicates, and the paths that lie within another selected path. */
export const topLevelPaths = (paths: readonly string[]): readonly string[] =>
  [...new Set(paths)].filter((path) => !paths.some((ancestor) => ancestor !== path && isWithin(path, ancestor)));

/** The directories that lead to a selected path are synced too, and so is the shared ignore file. */
export const isSelected = (selection: Selection, path: string, isFolder: boolean): boolean =>
  selection === undefined ||
  path === ignoreFile ||
  selection.some((selected) => isWithin(path, selected) || (isFolder && isWithin(selected, path)));

/** Returns the saved selection, or the read error. */
export const readSelection = (root: string): Selection | FileError => {
  try {
    return topLevelPaths(readValidatedJson(join(root, selectionFile), selectionSchema).only);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    return systemCodeOf(error.cause) === 'ENOENT' ? undefined : error;
  }
};

export const writeSelection = (root: string, paths: Selection): void => {
  const file = join(root, selectionFile);
  if (paths === undefined) rmSync(file, { force: true });
  else writeFileAtomic(readableFile(file, jsonText({ only: paths })));
};
