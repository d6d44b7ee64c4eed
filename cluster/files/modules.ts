/** Loads the user's modules that `isochron.json` names: a key engine, application actors and a radio source. */
import { existsSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { NodeChildren } from '../../actors/application/api.ts';
import type { NodeWorld } from '../../actors/world.ts';
import {
  type KeyEngine,
  KeyEngineError,
  selfTestDerivation,
  wrapKeyEngine,
} from '../../protocol/identity/keyEngine.ts';
import type { Member } from '../../protocol/membership/types.ts';
import { isSourceModule } from '../../protocol/radio/sourceModule.ts';
import type { ChildDefinition } from '../../runtime/supervisor/tree.ts';
import { FileError, messageOf, systemCodeOf } from '../errors.ts';
import { explainImportError } from '../machineFile.ts';
import { type ClusterFiles, clusterPaths } from './clusterFiles.ts';

/** The field of a configuration file that names a module. */
interface ModuleSetting {
  readonly configFile: string;
  readonly field: string;
  /** The absolute path of the module. */
  readonly file: string;
}

const resolveSetting = (configFile: string, field: string, path: string): ModuleSetting => ({
  configFile,
  field,
  file: resolve(dirname(configFile), path),
});

/** @throws FileError if the module is missing, fails to load, or does not export a function with that name */
const importModule = async <Exports>(
  { configFile, field, file }: ModuleSetting,
  functionName: keyof Exports & string,
): Promise<Exports> => {
  if (!existsSync(file)) throw new FileError(configFile, field, `expected an ES module at ${file}, found none`);
  const exports: Exports = await import(pathToFileURL(file).href).catch((cause: unknown) => {
    const [reason] = explainImportError(file, messageOf(cause), systemCodeOf(cause)).split('\n');
    throw new FileError(configFile, field, `expected an ES module, but ${file} cannot be loaded: ${reason}`, cause);
  });
  if (typeof exports[functionName] === 'function') return exports;
  throw new FileError(configFile, field, `expected a module that exports the function ${functionName}, got ${file}`);
};

/**
 * Loads a key engine (a user's module that derives device keys), tests it, and returns its derivation function.
 * @throws FileError if the module cannot be loaded or returns invalid keys
 */
export const loadKeyEngine = async (configFile: string, path: string | undefined): Promise<NodeWorld['deriveKeys']> => {
  if (path === undefined) return undefined;
  const setting = resolveSetting(configFile, 'keyEngine', path);
  const derive = wrapKeyEngine(await importModule<KeyEngine>(setting, 'deriveKeys'));
  try {
    selfTestDerivation(derive);
  } catch (error) {
    if (!(error instanceof KeyEngineError)) throw error;
    throw new FileError(configFile, setting.field, `${setting.file}: ${error.message}`, error);
  }
  return derive;
};

/** Returns the directory of the `isochron` package that a module imports, or undefined if there is none. */
const findPackage = (importer: string): string | undefined => {
  try {
    return dirname(createRequire(importer).resolve('isochron/package.json'));
  } catch {
    return undefined;
  }
};

/**
 * Checks that a user's module imports the running copy of Isochron. Effects and errors created by a second copy would
 * not be recognised.
 * @throws FileError
 */
export const assertSameInstallation = (file: string): void => {
  const importedPackage = findPackage(realpathSync(file));
  if (importedPackage === undefined || importedPackage === findPackage(import.meta.url)) return;
  const remedy = 'run the command from that installation, for example with npx isochron';
  throw new FileError(file, '', `imports another installation of Isochron, in ${importedPackage}; ${remedy}`);
};

const importChildren = async (setting: ModuleSetting): Promise<NodeChildren> => {
  const { children } = await importModule<{ children: NodeChildren }>(setting, 'children');
  assertSameInstallation(setting.file);
  return children;
};

/**
 * Loads an `actors` module, and returns the supervisor of its children for one node.
 * @throws FileError if the module cannot be loaded or its children are invalid
 */
export const loadApplication = async (
  configFile: string,
  path: string | undefined,
  member: Pick<Member, 'name' | 'role' | 'mac'>,
): Promise<ChildDefinition | undefined> => {
  if (path === undefined) return undefined;
  const setting = resolveSetting(configFile, 'actors', path);
  const children = await importChildren(setting);
  // The runtime is loaded lazily, because most commands only read files.
  const { defineApplication } = await import('../../actors/application/supervisor.ts');
  try {
    return defineApplication(children, member);
  } catch (error) {
    throw new FileError(configFile, setting.field, `${setting.file}, for ${member.name}: ${messageOf(error)}`, error);
  }
};

/**
 * Checks a radio source if it is a module. The sampler loads it again in its own thread.
 * @throws FileError
 */
export const checkSourceModule = async (configFile: string, source: string | undefined): Promise<void> => {
  if (source === undefined || !isSourceModule(source)) return;
  await importModule<{ openSource: unknown }>(resolveSetting(configFile, 'hardware.source', source), 'openSource');
};

/**
 * Checks the modules named in the cluster's `isochron.json`, so that errors point to that file rather than to a node's
 * copy of it.
 * @throws FileError
 */
export const checkClusterModules = async ({ dir, config }: ClusterFiles): Promise<void> => {
  const configFile = clusterPaths(dir).config;
  await loadKeyEngine(configFile, config.keyEngine);
  await checkSourceModule(configFile, config.hardware?.source);
  if (config.actors !== undefined) await importChildren(resolveSetting(configFile, 'actors', config.actors));
};
