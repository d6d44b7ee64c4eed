/**
 * The file that holds a replica's selection (`--only`). It is separate from the replica's ignore file, which users
 * edit, and from `region.json`, from which earlier releases drop the fields that they do not know.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { FileError, systemCodeOf } from '../../cluster/errors.ts';
import { readValidatedJson } from '../../cluster/files/read.ts';
import { jsonText, readableFile, writeFileAtomic } from '../../cluster/files/write.ts';
import { privateDirName } from '../messages/paths.ts';
import { formatSelectionRules } from './selectionRules.ts';

export const selectionFile = `${privateDirName}/selection.json`;

const selectionSchema = z.object({ only: z.array(z.string()) });

/** Returns the saved selection as ignore rules, an empty string if there is none, or the read error. */
export const readSelectionRules = (root: string): string | FileError => {
  try {
    return formatSelectionRules(readValidatedJson(join(root, selectionFile), selectionSchema).only);
  } catch (error) {
    if (!(error instanceof FileError)) throw error;
    return systemCodeOf(error.cause) === 'ENOENT' ? '' : error;
  }
};

/** @param paths the selected paths, or undefined to sync everything */
export const writeSelection = (root: string, paths: readonly string[] | undefined): void => {
  const file = join(root, selectionFile);
  if (paths === undefined) rmSync(file, { force: true });
  else writeFileAtomic(readableFile(file, jsonText({ only: paths })));
};
