/** The `--actors` option of `isochron sim`. */
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { FileError } from '../../cluster/errors.ts';
import { assertSameInstallation } from '../../cluster/files/modules.ts';
import { importFile } from '../../cluster/machineFile.ts';

/**
 * Returns the URL from which the simulation's threads import the module. It is loaded here first, so that a broken
 * module is reported once instead of in every run.
 * @throws FileError
 */
export const resolveActorsModule = async (cwd: string, path: string | undefined): Promise<string | undefined> => {
  if (path === undefined) return undefined;
  const file = resolve(cwd, path);
  const exports = await importFile(file);
  assertSameInstallation(file);
  if ('children' in exports && typeof exports.children === 'function') return pathToFileURL(file).href;
  throw new FileError(file, '', 'expected a module that exports the function children');
};
