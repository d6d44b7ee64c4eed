/**
 * With `--mode built`, as in `npm test`, tests import the product from `dist/`. Node loads that itself, while vitest would
 * compile every source in every worker and make each use of an import a call. Without the option, tests import the sources,
 * so a single file needs no build.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { Plugin } from 'vite';

const root = join(import.meta.dirname, '../..');
const dist = join(root, 'dist/');
const isTest = (path: string): boolean => /(^|\/)test\//.test(relative(root, path));

/** Vitest can replace a module only for code that it loads itself. */
const replacesModules = (path: string): boolean => /^vi\.mock\(/m.test(readFileSync(path, 'utf8'));

export const productFromBuild = (): Plugin => ({
  name: 'product-from-build',
  enforce: 'pre',
  config: () => ({ test: { server: { deps: { external: [/\/dist\/.*\.js$/] } } } }),
  resolveId(id, importer) {
    if (importer === undefined || !/^\..*\.ts$/.test(id)) return undefined;
    const source = join(dirname(importer), id);
    if (isTest(source) || !isTest(importer) || replacesModules(importer)) return undefined;
    const built = join(dist, relative(root, source).replace(/ts$/, 'js'));
    // The modules of the page are built only as a whole.
    return existsSync(built) ? built : undefined;
  },
});
