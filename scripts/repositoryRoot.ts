/** Locates the sources for the documentation generators, which run from either `scripts/` or `dist/scripts/`. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

const root = ['..', '../..']
  .map((parent) => fileURLToPath(new URL(parent, import.meta.url)))
  .find((folder) => existsSync(join(folder, 'package.json')));
if (root === undefined) throw new Error('no package.json above scripts/');

export const repositoryRoot: string = root;
