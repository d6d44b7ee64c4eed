/**
 * Bundles the project's modules into a few chunks, because loading hundreds of modules dominated a node's startup time.
 * Every module keeps its own file and exports in `dist/`, so it can still be imported by path. Its code is in
 * `dist/chunks/`, grouped by the entry points that load it.
 *
 * One bundle per entry point would not work: an isolated actor is located by its module URL, and error classes and
 * facts must keep their identity however they are imported. Node's compile cache is unavailable in Node 20, and does
 * not speed up module resolution.
 *
 * Trade-off: stack traces refer to chunks, and need the source maps to find the original line.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { builtinModules, isBuiltin } from 'node:module';
import { basename, isAbsolute, join, relative, sep } from 'node:path';
import { rolldown } from 'rolldown';
import { esmExternalRequirePlugin } from 'rolldown/plugins';
import { embedScripts } from './embed.mjs';
import { licencesOf } from './licences.mjs';

/**
 * Entry modules of applications, processes and threads. Dynamically imported modules are entries too. An entry that is
 * missing from this list still works, but loads more code than it needs.
 */
const entries =
  /^(cli\/main|actors\/(application\/index|radio\/sampler|tokens\/signer)|runtime\/isolation\/guest(Thread|Process)|simulation\/(poolThread|index)|client\/(index|inspect|wire|(delivery|remote)\/index)|hardware\/index|index|runtime\/actor|actors\/ledger\/index)\.ts$/;

/** Entry points that are published under another path than their source, by their name in `dist/`. */
const publishedAs = { actor: 'runtime/actor', ledger: 'actors/ledger/index' };

/** The entry module of actor threads, and the module that actor definitions import. */
const guest = /(runtime\/isolation\/guestThread|\/actor)\.ts$/;

/** Entries that do not load the runtime. All other entries share the runtime's chunks with isolated actors. */
const light = /(cli\/main|client\/.*|hardware\/index)\.ts$/;

/** The entry whose chunks browsers load, so that they must not contain modules that need Node.js. */
const browser = /client\/remote\/index\.ts$/;

/** Folders that are not published, so their code needs separate chunks. */
const tools = /^(bench|scripts|test)\//;

/**
 * zod is compiled in because it consists of nearly a hundred modules, and nats.js because it works only with a single
 * copy of its core (docs/decisions.md). All other packages stay external.
 */
const compiledIn = /^(zod|nats|@nats-io|tweetnacl)($|\/)/;
const isExternal = (id) => !isAbsolute(id) && !/^(\.|builtin:)/.test(id) && !isBuiltin(id) && !compiledIn.test(id);

/**
 * Turns the `require` calls of nats.js into imports. Otherwise, the helper chunk that every entry loads would import
 * `node:module`, which browsers lack.
 */
const importBuiltins = () => esmExternalRequirePlugin({ external: [/^node:/, ...builtinModules] });

/** Keeps the benchmarks on this project's packages, although `bench/node_modules` has an older nats.js for a rival. */
const rootPackages = (root) => ({
  name: 'root-packages',
  resolveId: {
    filter: { id: compiledIn },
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
  const sources = sourcesOf(root);
  const entryFiles = sources.filter((path) => entries.test(path)).map((path) => join(root, path));
  const build = await rolldown({
    input: [],
    cwd: root,
    // For the platform 'node', the shared helper chunk would import `node:module` even though nothing uses it.
    platform: 'neutral',
    resolve: { mainFields: ['main'] },
    external: isExternal,
    // Lets entries export additional names that other chunks need.
    preserveEntrySignatures: 'allow-extension',
    // tweetnacl tests for `require` before it loads node:crypto, which `importBuiltins` turns into an import.
    transform: { define: { 'typeof require': '"function"' } },
    plugins: [embedScripts(), importBuiltins(), natsForTests(), rootPackages(root), ownFiles(root, sources)],
  });
  const { output } = await build.generate({
    chunkFileNames: ({ moduleIds }) =>
      moduleIds.every((id) => tools.test(withSlashes(relative(root, id))))
        ? 'test/chunks/[name].js'
        : 'chunks/[name].js',
    sourcemap: true,
    // Doc comments remain in the declarations. Dropping them here speeds up thread restarts, which parse all code
    // again.
    comments: { jsdoc: false },
    banner: ({ fileName }) => (fileName === 'cli/main.js' ? '#!/usr/bin/env node' : ''),
    codeSplitting: {
      includeDependenciesRecursively: false,
      groups: [{ debugName: 'reached together', name: chunkNamer(entryFiles) }],
    },
  });
  await build.close();
  const files = [
    ...output,
    ...(await webEntry(root, 'client/inspect')),
    ...(await webEntry(root, 'client/wire', '.web')),
  ];
  return [...files, { fileName: 'LICENSES.txt', source: licencesOf(root, files) }];
};

/**
 * Bundles an entry as one self-contained file for browsers. For `isochron/inspect`, this file replaces the chunked
 * entry. `isochron/wire` gets it as an additional file, because it is faster with Node's own cryptography.
 */
const webEntry = async (root, name, suffix = '') => {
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
const sourcesOf = (root) => {
  const { include } = JSON.parse(readFileSync(join(root, 'tsconfig.json'), 'utf8'));
  const within = (folder) => readdirSync(join(root, folder), { recursive: true }).map((path) => join(folder, path));
  return include
    .flatMap((path) => (path.endsWith('.ts') ? [path] : within(path)))
    .filter((path) => path.endsWith('.ts') && !path.includes('node_modules'))
    .map(withSlashes);
};

/** Gives every source its own file, and makes `import.meta.url` the URL of that file, not of the chunk. */
const ownFiles = (root, sources) => {
  const files = new Map();
  return {
    name: 'own-files',
    buildStart() {
      for (const path of sources) {
        files.set(path, this.emitFile({ type: 'chunk', id: join(root, path), fileName: path.replace(/ts$/, 'js') }));
      }
      for (const [name, source] of Object.entries(publishedAs)) {
        this.emitFile({ type: 'chunk', id: join(root, `${source}.ts`), fileName: `${name}.js` });
        this.emitFile({ type: 'asset', fileName: `${name}.d.ts`, source: `export * from './${source}.js';\n` });
      }
    },
    transform: {
      filter: { code: 'import.meta.url' },
      handler(code, id) {
        const file = files.get(withSlashes(relative(root, id)));
        if (file === undefined) return null;
        const places = urlsIn(this.parse(code, { lang: 'ts' }));
        const parts = places.map(([, end], i) => code.slice(end, places[i + 1]?.[0]));
        return {
          code: [code.slice(0, places[0]?.[0]), ...parts].join(`import.meta.ROLLUP_FILE_URL_${file}`),
          map: null,
        };
      },
    },
  };
};

/** Positions of `import.meta.url` in the code, without those in strings. */
const urlsIn = (node) => {
  if (node === null || typeof node !== 'object') return [];
  // A package resolves from a chunk just as well, and file tracers recognise only the literal expression.
  if (node.type === 'CallExpression' && node.callee.name === 'createRequire') return [];
  if (node.type === 'MemberExpression' && node.object.type === 'MetaProperty' && node.property.name === 'url') {
    return [[node.start, node.end]];
  }
  return Object.values(node).flatMap(urlsIn);
};

/** Groups modules by the entries that reach them, so that no entry loads modules that it does not need. */
const chunkNamer = (entryFiles) => {
  let reached;
  const names = new Map();
  return (id, graph) => {
    reached ??= reachedBy(entryFiles, graph);
    const { by, isEntry } = reached.get(id) ?? {};
    const isOfGuest = by?.some((start) => guest.test(withSlashes(start))) && !id.endsWith('guestThread.ts');
    // The code of an entry must run only when that entry is loaded.
    if (by === undefined || (isEntry && !isOfGuest)) return null;
    // A thread reloads its code after each crash, and an extra file costs it more time than some unused code.
    const isLight = by.some((start) => entryFiles.includes(start) && light.test(withSlashes(start)));
    const isForBrowser = by.some((start) => browser.test(withSlashes(start)));
    const reachedFrom = isOfGuest ? `guest, ${isLight}, ${isForBrowser}` : by.join('|');
    if (!names.has(reachedFrom))
      names.set(reachedFrom, `${names.size}-${basename(id).replace(/^builtin:.*-|\..*/, '')}`);
    return names.get(reachedFrom);
  };
};

/** The entries from which each module is reached. */
const reachedBy = (entryFiles, graph) => {
  const starts = new Set(entryFiles);
  const reached = new Map();
  for (const start of starts) {
    const found = new Set([start]);
    for (const id of found) {
      const { importedIds = [], dynamicallyImportedIds = [] } = graph.getModuleInfo(id) ?? {};
      reached.set(id, { by: [...(reached.get(id)?.by ?? []), start], isEntry: starts.has(id) });
      for (const imported of importedIds) found.add(imported);
      for (const later of dynamicallyImportedIds) starts.add(later);
    }
  }
  return reached;
};
