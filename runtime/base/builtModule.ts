/**
 * Locates and loads the module that exports an isolated actor's definition. The thread or process runs compiled
 * JavaScript, even if the parent application runs from TypeScript source, as the tests do.
 *
 * That thread or process is called the guest.
 */
import { existsSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { commonJsBundleUrl } from '../../protocol/commonJsBundle.ts';
import { recordOrigin } from './definitionOrigins.ts';

/**
 * Returns whether a string is a valid `module` URL. A Windows path such as `C:\\app\\a.mjs` parses as a URL but is not
 * one.
 */
export const isModuleUrl = (module: string): boolean => URL.canParse(module) && !/^[a-z]:/i.test(module);

export const invalidModuleMessage = (module: string): string =>
  `must be a URL, such as import.meta.url or pathToFileURL(path).href; got '${module}'`;

export const missingModuleMessage =
  'is missing: a thread or process needs `module: import.meta.url`, or in CommonJS, `pathToFileURL(__filename).href`';

/** A bundler for CommonJS makes `import.meta.url` undefined, and the definition is then in the bundle itself. */
export const moduleOf = (definition: { readonly module?: string | undefined }): string | undefined =>
  definition.module ?? commonJsBundleUrl;

/** Common compiler output folders. */
const outputFolders = ['dist', 'build', 'lib', 'out'];

/**
 * Maps a `.ts` module to its compiled `.js` file, next to it or in its package's output folder. Otherwise returns it
 * unchanged.
 */
export const resolveCompiledModule = (module: URL): URL => {
  if (module.protocol !== 'file:' || !module.pathname.endsWith('.ts')) return module;
  const source = fileURLToPath(module);
  const compiledFile = source.replace(/\.ts$/, '.js');
  if (existsSync(compiledFile)) return pathToFileURL(compiledFile);
  const root = findPackageRoot(dirname(source));
  if (root === undefined) return module;
  const path = relative(root, compiledFile);
  // With `rootDir: src`, compilers leave that folder out of the output path.
  const paths = [path, path.replace(/^(src|source|app)[/\\]/, '')];
  const outputFile = outputFolders
    .flatMap((folder) => paths.map((candidate) => join(root, folder, candidate)))
    .find((candidate) => existsSync(candidate));
  return outputFile === undefined ? module : pathToFileURL(outputFile);
};

const findPackageRoot = (folder: string): string | undefined => {
  if (existsSync(join(folder, 'package.json'))) return folder;
  const parent = dirname(folder);
  return parent === folder ? undefined : findPackageRoot(parent);
};

// ── Inside the actor's thread or process ────────────────────────────────────

/** The command-line argument that marks a thread or process as running an isolated actor. It is removed at startup. */
export const guestMarkerArgument = 'isochron:actor';

/** The answer is stored on `process`, because another copy of this package may load after the marker was removed. */
const guestFlag: unique symbol = Symbol.for('isochron.guest');
const processWithGuestFlag = process as { [guestFlag]?: true };
if (process.argv.includes(guestMarkerArgument)) processWithGuestFlag[guestFlag] = true;

/**
 * Whether this code runs in the thread or process of an isolated actor or a job. A bundle must not start the
 * application there: `if (!isIsolated) main()`.
 */
export const isIsolated: boolean = processWithGuestFlag[guestFlag] === true;

/** Whether this copy of the package was loaded as the entry point of a thread or process, or before it. */
export const isGuest = process.argv.includes(guestMarkerArgument);

/** The child that this guest runs, once the host has named it. */
export const guestChild: { id?: string; module?: string } = {};

/** The definitions created in this guest. They are the fallback when a bundler has removed the module's exports. */
export const registeredDefinitions: unknown[] = [];

export const registerDefinition = (
  definition: { readonly name: string; readonly module?: string },
  uptimeMs: number,
): void => {
  recordOrigin(definition, uptimeMs);
  if (isGuest) registeredDefinitions.push(definition);
};

/**
 * The key of the flag that is set while a definition's module loads. The flag is stored on `process`, because that
 * module may import another copy of this package.
 */
const loadingFlag: unique symbol = Symbol.for('isochron.loading');
const processWithLoadingFlag = process as { [loadingFlag]?: boolean };

/**
 * Loads a definition's module. While it loads, `createSystem` throws. Otherwise, a module that also starts the
 * application would start it again in every thread.
 */
export const withLoadingFlag = async <T>(load: () => Promise<T>): Promise<T> => {
  processWithLoadingFlag[loadingFlag] = true;
  try {
    return await load();
  } finally {
    processWithLoadingFlag[loadingFlag] = false;
  }
};

/** Sets the flag for a bundle, which a guest starts to evaluate before `withLoadingFlag` asks for its definitions. */
export const markModuleLoading = (): void => {
  processWithLoadingFlag[loadingFlag] = true;
};

export const startedOnImportMessage =
  'starts a system when it is imported only for its definitions: move its actors and jobs into a file of their own, or in a bundle, import `isIsolated` from Isochron and call createSystem only if it is false';

/** Returns whether a module is being loaded only for its definitions. */
export const isModuleLoading = (): boolean => processWithLoadingFlag[loadingFlag] === true;
