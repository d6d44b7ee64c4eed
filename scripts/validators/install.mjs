/**
 * Installs the validators that only `npm run check` uses, when they are first needed. They have their own lockfile,
 * because their dependencies would double the number of packages that `npm ci` installs.
 */
import { execSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const manifests = ['package.json', 'package-lock.json'];

/** Returns the directory that contains the validators' `node_modules`. */
export const installValidators = () => {
  const folder = join(import.meta.dirname, '../../node_modules/.cache/validators');
  const stamp = join(folder, '.installed');
  const expectedStamp = manifests.map((name) => readFileSync(join(import.meta.dirname, name), 'utf8')).join('');
  if (existsSync(stamp) && readFileSync(stamp, 'utf8') === expectedStamp) return folder;
  rmSync(stamp, { force: true });
  mkdirSync(folder, { recursive: true });
  for (const name of manifests) copyFileSync(join(import.meta.dirname, name), join(folder, name));
  execSync('npm ci --prefix . --include=dev --ignore-scripts --no-audit --no-fund', { cwd: folder, stdio: 'inherit' });
  writeFileSync(stamp, expectedStamp);
  return folder;
};
