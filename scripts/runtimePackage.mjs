/**
 * Builds `isochron-actors`, which contains the runtime without the cluster. XState is a peer dependency, and SQLite,
 * prom-client and OpenTelemetry are optional peers. All other dependencies are pure JavaScript and are bundled. That
 * includes nats.js, so the version whose private API the bus uses never conflicts with the application's own.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { rolldown } from 'rolldown';
import { collectLicences, findPackageFolder, licenceSeparator } from './licences.mjs';
import { requireConditionFor, requireEntries } from './requireEntries.mjs';
import { typesVersionsFor } from './typesVersions.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
const dist = join(root, 'dist');
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

/** The module in `dist/` behind each export of the package. */
const moduleByExport = { '.': 'index', './actor': 'actor', './remote': 'client/remote/index' };
/** Modules that threads and processes load by their path. */
const loadedByPath = ['runtime/isolation/guestThread', 'runtime/isolation/guestProcess'];
const optionalPeers = ['libsql', 'prom-client', '@opentelemetry/api'];
const isPeer = (id) => ['xstate', ...optionalPeers].some((name) => id === name || id.startsWith(`${name}/`));
/** Packages that internal declarations refer to, but that users need not install. */
const stubbedPackages = [...optionalPeers, 'nats', '@nats-io/jetstream', '@nats-io/kv'];

/** Writes the files of the package into `folder`. */
export const writeRuntimePackage = async (folder) => {
  const output = await bundleRuntime();
  for (const file of output) write(folder, file.fileName, file.type === 'chunk' ? file.code : file.source);
  write(folder, 'LICENSE', readFileSync(join(root, 'LICENSE')));
  const licences = [readFileSync(join(dist, 'LICENSES.txt'), 'utf8'), collectLicences(root, output)];
  write(folder, 'LICENSES.txt', licences.join(licenceSeparator));
  write(folder, 'README.md', readFileSync(join(root, 'scripts', 'runtimePackage.md')));
  const typeFiles = Object.values(moduleByExport).map((name) => `${name}.d.ts`);
  for (const [path, text] of collectDeclarations(typeFiles)) write(folder, path, text);
  const packageManifest = runtimeManifest();
  for (const { fileName, source } of requireEntries(packageManifest.exports, '.')) write(folder, fileName, source);
  write(folder, 'package.json', `${JSON.stringify(packageManifest, null, 2)}\n`);
};

/** Bundles `dist/` again with its dependencies. The source maps still lead to the TypeScript sources. */
const bundleRuntime = async () => {
  const entries = [...Object.values(moduleByExport), ...loadedByPath];
  const build = await rolldown({
    input: Object.fromEntries(entries.map((name) => [name, join(dist, `${name}.js`)])),
    platform: 'node',
    external: isPeer,
    preserveEntrySignatures: 'allow-extension',
    plugins: [{ name: 'source-maps-of-dist', load: withSourceMap }],
  });
  const { output } = await build.generate({
    chunkFileNames: 'chunks/[name].js',
    comments: { jsdoc: false },
    codeSplitting: { includeDependenciesRecursively: false, groups: [{ debugName: 'as in dist', name: chunkNameFor }] },
    sourcemap: true,
    charset: 'ascii',
    // The output directory takes the place of the repository root, so that no source path leaves the package.
    dir: root,
  });
  await build.close();
  return output;
};

const withSourceMap = (id) =>
  id.startsWith(dist) && existsSync(`${id}.map`)
    ? { code: readFileSync(id, 'utf8'), map: readFileSync(`${id}.map`, 'utf8') }
    : null;

/**
 * Names the chunk of a module. The layout of `dist/` is preserved, because the code locates its thread and process
 * entries by relative path.
 */
const chunkNameFor = (id) => {
  const folder = findPackageFolder(root, id);
  // Browsers load this package, so it must not share a chunk with packages that need Node.js.
  if (folder?.endsWith('eventsource-parser')) return 'eventsource-parser';
  if (folder !== undefined) return 'packages';
  return basename(dirname(id)) === 'chunks' ? basename(id, '.js') : null;
};

const runtimeManifest = () => {
  const { version, keywords, license, repository, homepage, bugs, type, engines } = manifest;
  const ranges = { ...manifest.dependencies, ...manifest.peerDependencies };
  const entryPoints = Object.entries(moduleByExport).map(([path, name]) => [
    path,
    { types: `./${name}.d.ts`, ...requireConditionFor(`./${name}.js`), default: `./${name}.js` },
  ]);
  const exports = { ...Object.fromEntries(entryPoints), './package.json': './package.json' };
  return {
    name: 'isochron-actors',
    description: 'Supervised, durable and distributed XState actors: the Isochron runtime without the cluster.',
    ...{ version, keywords, license, repository, homepage, bugs, type, engines },
    types: './index.d.ts',
    exports,
    typesVersions: typesVersionsFor(exports),
    peerDependencies: Object.fromEntries(['xstate', ...optionalPeers].map((name) => [name, ranges[name]])),
    peerDependenciesMeta: Object.fromEntries(optionalPeers.map((name) => [name, { optional: true }])),
  };
};

const write = (folder, path, text) => {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
};

/**
 * Collects the given declaration files and their imports, including those of zod. Types from other packages are
 * stubbed, because those packages may not be installed.
 */
const collectDeclarations = (entryFiles) => {
  const files = new Map();
  const zod = join(root, 'node_modules', 'zod');
  const queue = entryFiles.map((path) => ({ path, source: join(dist, path) }));
  while (queue.length > 0) {
    const { path, source } = queue.pop();
    if (files.has(path)) continue;
    const importPattern = /(?<=(?:from|import\()\s*)(["'])([^"'\n]+)\1/g;
    // zod's translated error messages are not needed.
    const sourceText = readFileSync(source, 'utf8').replace(/^export \* as locales .*$/m, '');
    const text = sourceText.replace(importPattern, (specifier, _, target) => {
      if (target.startsWith('.')) {
        const file = target.replace(/\.(ts|js)$/, '.d.ts');
        const importedFile = { path: posix.join(posix.dirname(path), file), source: join(dirname(source), file) };
        if (existsSync(importedFile.source)) queue.push(importedFile);
        return specifier;
      }
      if (target === 'zod') queue.push({ path: 'peers/zod/index.d.ts', source: join(zod, 'index.d.ts') });
      const stubName = stubbedPackages.includes(target) ? target.replace('/', '-') : undefined;
      const name = target === 'zod' ? 'zod/index' : stubName;
      const peers = posix.relative(posix.dirname(path), 'peers').replace(/^(?!\.)/, './');
      return name === undefined ? specifier : `'${peers}/${name}.js'`;
    });
    files.set(path, text);
  }
  for (const [name, types] of buildTypeStubs(files.values())) files.set(`peers/${name}.d.ts`, types);
  return files;
};

/** Returns a stub declaration file for each of `stubbedPackages`, with the names imported from it. */
const buildTypeStubs = (texts) => {
  const allDeclarations = [...texts].join('\n');
  return stubbedPackages.map((target) => {
    const name = target.replace('/', '-');
    const importLists = [
      ...allDeclarations.matchAll(new RegExp(`import (?:type )?{([^}]*)} from '[^']*peers/${name}\\.js'`, 'g')),
    ];
    const names = new Set(
      importLists.flatMap(([, list]) =>
        list.split(',').map((typeName) => typeName.replace(/^\s*(?:type )?/, '').trim()),
      ),
    );
    return [name, `${[...names].map((typeName) => `export type ${typeName} = any;`).join('\n')}\nexport {};\n`];
  });
};
