/**
 * Writes the type declarations that the package's exports need. It does not check types, which is the job of
 * `npm run check` and takes several times as long.
 */
import { execFile } from 'node:child_process';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';

/** Returns the paths of the written files, relative to `dist/`. */
export const writeDeclarations = async (root, tsc) => {
  // Each thread would infer the same zod and XState types again, so one thread is faster than several.
  const args = [tsc, '-p', join(root, 'tsconfig.types.json'), '--singleThreaded', '--listEmittedFiles'];
  // tsc is a Go program. With less frequent garbage collection, it still needs under 400 MB.
  const env = { GOGC: '400', ...process.env };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env }).catch((error) => {
    throw new Error(`${error.message}${error.stdout.replace(/^TSFILE: .*\n/gm, '')}`);
  });
  return [...stdout.matchAll(/^TSFILE: +(.+)$/gm)].map(([, path]) => relative(join(root, 'dist'), path));
};
