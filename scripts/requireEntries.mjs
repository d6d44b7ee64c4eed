/**
 * Builds the files to which `require` resolves. Each re-exports an ES module, and has no extension.
 *
 * In a CommonJS project, tsx converts every required `.js` file to CommonJS, while `import()`, threads and processes load
 * the original. Two copies of the library then fail each other's `instanceof` checks. tsx leaves a file without an
 * extension to Node.js, so there is only one copy. Loaders that cannot require an ES module ignore `module-sync`.
 */
import { posix } from 'node:path';

/** @param {string} module the path of an entry point, ending in `.js` */
export const requireConditionFor = (module) => ({ require: { 'module-sync': module.replace(/\.js$/, '-required') } });

/**
 * Returns the file for each `require` condition, with its path relative to `folder`.
 * @param {Record<string, string | { require?: { 'module-sync': string } }>} exports
 * @param {string} folder
 */
export const requireEntries = (exports, folder) =>
  Object.values(exports).flatMap((target) => {
    const path = typeof target === 'string' ? undefined : target.require?.['module-sync'];
    if (path === undefined) return [];
    const module = posix.basename(path).replace(/-required$/, '.js');
    return { fileName: posix.relative(folder, path), source: `export * from './${module}';\n` };
  });
