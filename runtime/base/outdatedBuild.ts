/** Decides whether a thread or process loads a TypeScript module's build or its source. */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { resolveCompiledModule } from './builtModule.ts';

export interface ModuleChoice {
  /** The URL to import. */
  readonly href: string;
  /** Why the source is imported although there is a build. It names the outdated file. */
  readonly outdatedBuild?: string;
}

/** Matches the specifier of an import or re-export, except that of a declaration that is only for types. */
const importPattern = /\b(?:import|export)\b(?!\s+type\s+[{*\w])\s*(?:\(\s*|[^'";()=]*?\bfrom\s*)?['"]([^'"]+)['"]/g;
/** Matches the usual path aliases, such as `@/money`, `~/money`, `#lib/money` and `src/money`. */
const aliasPattern = /^(?:[@~#$]|src(?=\/))\/?(.+)$/;

const isFile = (path: string): boolean => existsSync(path) && statSync(path).isFile();

/** TypeScript lets an import name the source, the output, or neither extension. */
const findSource = (path: string): string | undefined =>
  [path.replace(/\.js$/, '.ts'), `${path}.ts`, `${path}/index.ts`].find(
    (file) => /\.(?:ts|json)$/.test(file) && isFile(file),
  );

/** Only the application's loader knows what an alias means, so its path is looked up in each enclosing directory. */
const findImportedSource = (directory: string, specifier: string): string | undefined => {
  if (specifier.startsWith('.')) return findSource(resolve(directory, specifier));
  const [, path] = aliasPattern.exec(specifier) ?? [];
  if (path === undefined) return undefined;
  const isProjectRoot = isFile(resolve(directory, 'package.json')) || dirname(directory) === directory;
  return (
    findSource(resolve(directory, path)) ??
    (isProjectRoot ? undefined : findImportedSource(dirname(directory), specifier))
  );
};

const compiledFileOf = (source: string): string => fileURLToPath(resolveCompiledModule(pathToFileURL(source)));

/** Compares the module and the sources that it imports with their builds. */
const findOutdatedBuild = (entrySource: string): string | undefined => {
  const sources = new Set([entrySource]);
  for (const source of sources) {
    const ownBuild = compiledFileOf(source);
    // A source without a build of its own was bundled into that of the module, or was added after the build. JSON
    // files count as such sources.
    const build = ownBuild === source ? compiledFileOf(entrySource) : ownBuild;
    if (statSync(build).mtimeMs < statSync(source).mtimeMs) return `${build} is older than ${source}`;
    if (source.endsWith('.json')) continue;
    for (const [, specifier = ''] of readFileSync(source, 'utf8').matchAll(importPattern)) {
      const imported = findImportedSource(dirname(source), specifier);
      if (imported !== undefined) sources.add(imported);
    }
  }
  return undefined;
};

/** A choice lasts as long as the process, like the code that the process itself has loaded. */
const choices = new Map<string, ModuleChoice>();

/** Returns the build of a module, unless it is older than the source that this process runs. */
export const chooseModuleFile = (module: string): ModuleChoice => {
  const knownChoice = choices.get(module);
  if (knownChoice !== undefined) return knownChoice;
  const source = new URL(module);
  const { href } = resolveCompiledModule(source);
  if (href === source.href || !existsSync(source)) return { href };
  const outdatedBuild = findOutdatedBuild(fileURLToPath(source));
  const choice = outdatedBuild === undefined ? { href } : { href: source.href, outdatedBuild };
  choices.set(module, choice);
  return choice;
};
