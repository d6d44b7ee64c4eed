/**
 * Bundles the project's modules into a few chunks, because loading hundreds of modules dominated a node's startup time.
 * Every module keeps its own file and exports in `dist/`, so it can still be imported by path. Its code is in
 * `dist/chunks/`, grouped by the roles that load it.
 *
 * One bundle per entry point would not work: an isolated actor is located by its module URL, and error classes and
 * facts must keep their identity however they are imported. Node's compile cache does not replace bundling: it is
 * unavailable in Node 20 and in an application's own thread, and does not speed up module resolution.
 *
 * Trade-off: stack traces refer to chunks, and need the source maps to find the original line.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { builtinModules, isBuiltin } from 'node:module';
import { basename, isAbsolute, join, relative, sep } from 'node:path';
import { rolldown } from 'rolldown';
import { esmExternalRequirePlugin } from 'rolldown/plugins';
import { embedScripts } from './embed.mjs';
import { collectLicences } from './licences.mjs';

/**
 * Entry modules of applications, processes and threads. Dynamically imported modules are entries too. An entry that is
 * missing from this list still works, but loads more code than it needs.
 */
const entryPattern =
  /^(cli\/main|actors\/(application\/index|radio\/sampler)|runtime\/isolation\/guest(Thread|Process)|simulation\/(poolThread|index)|client\/(index|inspect|wire|(delivery|remote)\/index)|hardware\/index|index|runtime\/actor|ledger)\.ts$/;

/** Entry points that are published under another path than their source, by their name in `dist/`. */
const sourceByPublishedName = { actor: 'runtime/actor' };

/**
 * Node.js pays for every file that it loads, so the modules that the same roles need share a chunk. These are the entries
 * of the roles whose start must be fast. test/scripts/loadedFiles.integration.test.ts counts their files.
 */
const fastRoles = {
  main: /^cli\/main\.ts$/,
  commandLine: /^cli\/runProcess\.ts$/,
  query: /^cli\/(commandTarget|commands\/actors\/ps)\.ts$/,
  node: /^cli\/commands\/cluster\/node\.ts$/,
  library: /^index\.ts$/,
  guest: /^runtime\/(actor|isolation\/guest(Thread|Process))\.ts$/,
};

/** Browsers cannot load code for Node.js, and the parts that the library loads on demand must not load the cluster. */
const roles = { ...fastRoles, browser: /^client\/remote\//, libraryPart: /^(bus|runtime|storage)\// };

/** A guest reloads its code after each crash, so its modules are split only for the smallest other roles. */
const rolesThatSplitGuests = ['guest', 'main', 'commandLine', 'browser'];

/** Large dependencies. An entry that does not import one of them never loads it through a shared chunk. */
const heavyPatterns = [/^xstate$/, /node_modules\/zod\//, /node_modules\/nats\//, /^runtime\/system\/system\.ts$/];

/** Entries that run when they are loaded, so that they must not share a chunk. */
const programPattern = /^(cli\/main|runtime\/isolation\/guest(Thread|Process))\.ts$/;

/** Folders that are not published, so their code needs separate chunks. */
const unpublishedPattern = /^(bench|scripts|test)\//;

/**
 * zod is compiled in because it consists of nearly a hundred modules, and nats.js because it works only with a single
 * copy of its core (docs/contributing/dependencies.md). Every start needs a small part of @scure/base and @exodus/bytes,
 * and compiling them in drops the rest. All other packages stay external.
 */
const bundledPackagePattern = /^(zod|nats|@nats-io|tweetnacl|@scure\/base|@exodus\/bytes)($|\/)/;
const isPackage = (id) => !isAbsolute(id) && !/^(\.|builtin:)/.test(id) && !isBuiltin(id);

/** These files are copied next to the chunks. Compiling them in would hide their `require` from other bundlers. */
const packageLoaders = ['protocol/loadCbor.cjs', 'runtime/observability/log/loadPino.cjs'];
const isPackageLoader = (id) => packageLoaders.some((path) => basename(path) === basename(id));

const isExternal = (id) => (isPackage(id) ? !bundledPackagePattern.test(id) : isPackageLoader(id));

/**
 * Turns the `require` calls of nats.js into imports. Otherwise, the helper chunk that every entry loads would import
 * `node:module`, which browsers lack.
 */
const importBuiltins = () => esmExternalRequirePlugin({ external: [/^node:/, ...builtinModules] });

/**
 * Resolves the benchmarks' imports from the root, because `bench/node_modules` has an older nats.js for another
 * library.
 */
const rootPackagesPlugin = (root) => ({
  name: 'root-packages',
  resolveId: {
    filter: { id: bundledPackagePattern },
    handler(id, importer) {
      return importer?.startsWith(join(root, 'bench', sep)) ? this.resolve(id, join(root, 'index.ts')) : null;
    },
  },
});

/** Exposes the compiled-in nats.js to tests, because errors from another copy would fail its `instanceof` checks. */
const natsForTests = () => ({
  name: 'nats-for-tests',
  buildStart() {
    for (const id of ['nats', '@nats-io/jetstream', '@nats-io/kv'])
      this.emitFile({ type: 'chunk', id, fileName: `test/packages/${id}.js` });
  },
});

/** Gives a path forward slashes, which the patterns above and output names need on Windows too. */
export const withSlashes = (path) => path.replaceAll(sep, '/');

/** Returns the files of `dist/`. */
export const bundle = async (root) => {
  const sources = listSources(root);
  const entryFiles = sources.filter((path) => entryPattern.test(path)).map((path) => join(root, path));
  const build = await rolldown({
    input: [],
    cwd: root,
    // Not 'node', for which the shared helper chunk would import `node:module` and so fail to load in browsers.
    platform: 'neutral',
    resolve: { mainFields: ['main'] },
    external: isExternal,
    makeAbsoluteExternalsRelative: false,
    // A module may be imported lazily by one role, and share a chunk because another role always needs it.
    checks: { ineffectiveDynamicImport: false },
    // Lets entries export additional names that other chunks need.
    preserveEntrySignatures: 'allow-extension',
    // tweetnacl tests for `require` before it loads node:crypto, which `importBuiltins` turns into an import.
    transform: { define: { 'typeof require': '"function"' } },
    plugins: [
      embedScripts(),
      importBuiltins(),
      natsForTests(),
      rootPackagesPlugin(root),
      filePerModulePlugin(root, sources),
    ],
  });
  const { output } = await build.generate({
    chunkFileNames: ({ moduleIds }) =>
      moduleIds.every((id) => unpublishedPattern.test(withSlashes(relative(root, id))))
        ? 'test/chunks/[name].js'
        : 'chunks/[name].js',
    paths: (id) => (isPackageLoader(id) ? `./${basename(id)}` : id),
    sourcemap: true,
    // V8 keeps the text of each file, and needs twice the memory if it contains a character such as `…`.
    charset: 'ascii',
    // Doc comments remain in the declarations. Dropping them here speeds up thread restarts, which parse all code
    // again.
    comments: { jsdoc: false },
    banner: ({ fileName }) => (fileName === 'cli/main.js' ? '#!/usr/bin/env node' : ''),
    codeSplitting: {
      includeDependenciesRecursively: false,
      groups: [{ debugName: 'reached together', name: createChunkNamer(root, entryFiles) }],
    },
  });
  await build.close();
  const files = [
    ...output,
    ...packageLoaders.map((path) => ({ fileName: `chunks/${basename(path)}`, source: readFileSync(join(root, path)) })),
    ...(await bundleForBrowsers(root, 'client/inspect')),
    ...(await bundleForBrowsers(root, 'client/wire', '.web')),
  ];
  return [...files, { fileName: 'LICENSES.txt', source: collectLicences(root, files) }];
};

/**
 * Bundles an entry as one self-contained file for browsers. For `isochron/inspect`, this file replaces the chunked
 * entry. `isochron/wire` gets it as an additional file, because it is faster with Node's own cryptography.
 */
const bundleForBrowsers = async (root, name, suffix = '') => {
  const build = await rolldown({
    input: { [name + suffix]: join(root, `${name}.ts`) },
    cwd: root,
    platform: 'neutral',
    plugins: [browserCryptography(root)],
  });
  const { output } = await build.generate({ entryFileNames: '[name].js', sourcemap: true, comments: { jsdoc: false } });
  await build.close();
  return output;
};

const browserCryptography = (root) => ({
  name: 'browser-cryptography',
  resolveId: { filter: { id: /\/crypto\.ts$/ }, handler: () => join(root, 'protocol/cryptoReference.ts') },
});

/** All modules that tsc compiles. */
const listSources = (root) => {
  const { include } = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8'));
  const listFolder = (folder) => readdirSync(join(root, folder), { recursive: true }).map((path) => join(folder, path));
  return include
    .flatMap((path) => (path.endsWith('.ts') ? [path] : listFolder(path)))
    .filter((path) => path.endsWith('.ts') && !path.includes('node_modules'))
    .map(withSlashes);
};

/** Gives every source its own file, and makes `import.meta.url` the URL of that file, not of the chunk. */
const filePerModulePlugin = (root, sources) => {
  const files = new Map();
  return {
    name: 'own-files',
    buildStart() {
      for (const path of sources) {
        files.set(path, this.emitFile({ type: 'chunk', id: join(root, path), fileName: path.replace(/ts$/, 'js') }));
      }
      for (const [name, source] of Object.entries(sourceByPublishedName)) {
        this.emitFile({ type: 'chunk', id: join(root, `${source}.ts`), fileName: `${name}.js` });
        this.emitFile({ type: 'asset', fileName: `${name}.d.ts`, source: `export * from './${source}.js';\n` });
      }
    },
    transform: {
      filter: { code: 'import.meta.url' },
      handler(code, id) {
        const file = files.get(withSlashes(relative(root, id)));
        if (file === undefined) return null;
        const ranges = findMetaUrlRanges(this.parse(code, { lang: 'ts' }));
        const parts = ranges.map(({ end }, i) => code.slice(end, ranges[i + 1]?.start));
        return {
          code: [code.slice(0, ranges[0]?.start), ...parts].join(`import.meta.ROLLUP_FILE_URL_${file}`),
          map: null,
        };
      },
    },
  };
};

/** Positions of `import.meta.url` in the code, without those in strings. */
const findMetaUrlRanges = (node) => {
  if (node === null || typeof node !== 'object') return [];
  // Leave `createRequire(import.meta.url)` unchanged. Packages resolve equally well from a chunk, and tools that trace
  // dependencies recognise only the literal expression.
  if (node.type === 'CallExpression' && node.callee.name === 'createRequire') return [];
  if (node.type === 'MemberExpression' && node.object.type === 'MetaProperty' && node.property.name === 'url') {
    return [{ start: node.start, end: node.end }];
  }
  return Object.values(node).flatMap(findMetaUrlRanges);
};

/**
 * Groups modules by the roles that load them, and by the heavy dependencies that all their entries import. A module that
 * no fast role needs is grouped by its entries instead.
 */
const createChunkNamer = (root, entryFiles) => {
  const pathOf = (id) => withSlashes(isAbsolute(id) ? relative(root, id) : id);
  const describeEntry = ([id, modules]) => ({
    id,
    modules,
    role: Object.keys(roles).find((role) => roles[role].test(pathOf(id))),
    heavy: heavyPatterns.filter((pattern) => [...modules].some((module) => pattern.test(pathOf(module)))),
  });
  let allEntries;
  const names = new Map();
  return (id, graph) => {
    allEntries ??= [...findModulesByEntry(entryFiles, graph)].map(describeEntry);
    const entries = allEntries.filter(({ modules }) => modules.has(id));
    if (entries.length === 0 || programPattern.test(pathOf(id))) return null;
    const roleKey = groupByRoles(entries);
    // Any other entry stays in its own file, so that its code runs only when it is imported.
    if (roleKey === undefined && entries.some((entry) => entry.id === id)) return null;
    const groupKey = roleKey ?? entries.map((entry) => entry.id).join();
    if (!names.has(groupKey)) names.set(groupKey, `${names.size}-${basename(id).replace(/^builtin:.*-|\..*/, '')}`);
    return names.get(groupKey);
  };
};

/** Returns the group of a module that these entries load, or undefined if none of them has a fast role. */
const groupByRoles = (entries) => {
  const isLoadedBy = (role) => entries.some((entry) => entry.role === role);
  if (!Object.keys(fastRoles).some(isLoadedBy)) return undefined;
  const ownRoles = (isLoadedBy('guest') ? rolesThatSplitGuests : Object.keys(roles)).filter(isLoadedBy);
  const sharedHeavy = heavyPatterns.filter((pattern) => entries.every(({ heavy }) => heavy.includes(pattern)));
  return [...ownRoles, ...sharedHeavy].join();
};

/** The modules that each entry imports statically, including the entry itself. */
const findModulesByEntry = (entryFiles, graph) => {
  const modulesByEntry = new Map(entryFiles.map((id) => [id, new Set([id])]));
  for (const modules of modulesByEntry.values())
    for (const id of modules) {
      const { importedIds = [], dynamicallyImportedIds = [] } = graph.getModuleInfo(id) ?? {};
      for (const importedId of importedIds) modules.add(importedId);
      for (const entryId of dynamicallyImportedIds)
        if (!modulesByEntry.has(entryId)) modulesByEntry.set(entryId, new Set([entryId]));
    }
  return modulesByEntry;
};
