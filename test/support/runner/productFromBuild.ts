/**
 * A Vite plugin that makes tests import the product from `dist/` in `npm test` and under `--mode built`. Node.js loads
 * the build natively, whereas vitest would compile every source in every worker and turn each use of an import into a
 * call. Otherwise, tests import the sources, so running a single file needs no build.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import type { Plugin } from 'vite';

const root = join(import.meta.dirname, '../../..');
const dist = join(root, 'dist/');
const isTest = (path: string): boolean => /(^|\/)test\//.test(relative(root, path));

/**
 * Vitest can mock a module, or spy on its exports (`// @spies-on-modules`), only in code that it loads itself. A test that
 * passes errors to a web UI module (`// @imports-sources`) needs the same classes as that module.
 */
const needsSources = (path: string): boolean =>
  /^(?:vi\.mock\(|\/\/ @spies-on-modules|\/\/ @imports-sources)/m.test(readFileSync(path, 'utf8'));

const resolveBuiltFile = (id: string, importer: string): string | undefined => {
  // Tests pass connections and errors to the product, so they use the copy of nats.js that is compiled into it.
  if (/^(nats$|@nats-io\/)/.test(id)) return join(dist, 'test/packages', `${id}.js`);
  const source = join(dirname(importer), id);
  if (!/^\..*\.ts$/.test(id) || isTest(source)) return undefined;
  return join(dist, relative(root, source).replace(/ts$/, 'js'));
};

export const productFromBuild = (): Plugin => ({
  name: 'product-from-build',
  enforce: 'pre',
  config: () => ({ test: { server: { deps: { external: [/\/dist\/.*\.js$/] } } } }),
  resolveId(id, importer) {
    if (importer === undefined || !isTest(importer)) return undefined;
    const built = resolveBuiltFile(id, importer);
    // The web UI is built only as a bundle, so its modules are loaded from source.
    return built !== undefined && existsSync(built) && !needsSources(importer) ? built : undefined;
  },
});
