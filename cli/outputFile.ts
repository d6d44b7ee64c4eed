/** Protects a command's input files from its output options. */
import { statSync } from 'node:fs';
import { resolve } from 'node:path';
import { UsageError } from '../cluster/errors.ts';

/**
 * Checks that an output file is none of the input files. It compares inodes, which also covers links and file systems
 * that ignore letter case.
 * @throws UsageError
 */
export const assertNotAnInput = (
  cwd: string,
  option: string,
  outputFile: string | undefined,
  inputFiles: readonly (string | undefined)[],
): void => {
  const identify = (file: string | undefined): string | undefined => {
    const stats =
      file === undefined ? undefined : statSync(resolve(cwd, file), { bigint: true, throwIfNoEntry: false });
    return stats?.isFile() ? `${stats.dev}:${stats.ino}` : undefined;
  };
  const outputId = identify(outputFile);
  if (outputId !== undefined && inputFiles.map(identify).includes(outputId))
    throw new UsageError(`${option}: ${outputFile} is an input of this command; choose a different output file`);
};
