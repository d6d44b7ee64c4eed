/** Loads an isolated actor's definition from its module, inside its thread or process (the guest). */
import { existsSync } from 'node:fs';
import { errorText } from '../../protocol/errors.ts';
import { isError } from '../../protocol/valueTypes.ts';
import type { Clock } from '../../timing/clock.ts';
import { deadline } from '../../timing/waiting.ts';
import { registeredDefinitions, withLoadingFlag } from '../base/builtModule.ts';
import type { AnyDefinition } from '../core/definition/define.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { isInspectorOpen } from '../watchdog/inspector.ts';
import { describeFiles, listLoadedPaths } from './loadedFiles.ts';
import type { GuestPort, GuestSpec } from './messages.ts';
import { compareWithExport } from './sameCode.ts';

const remedy = "Export the definition that you pass, or use isolation: 'inline'";

/**
 * Returns the definition that the host was passed, and tells the host which files it came from.
 * @throws DeadlineError if the module's top-level `await` does not settle, which the watchdog cannot see because the
 * event loop is free; the errors of `loadPassedDefinition`
 */
export const loadDefinition = async (spec: GuestSpec, port: GuestPort, clock: Clock): Promise<AnyDefinition> => {
  const { module, load } = spec;
  const startedAtMs = clock.elapsed();
  const run = () => loadPassedDefinition(spec, (problem) => port.send({ type: 'unverified', problem }));
  const hasTimeout = !isInspectorOpen();
  const definition = await (hasTimeout ? deadline(clock, load.timeoutMs, run, { what: `loading ${module}` }) : run());
  const loadMs = clock.elapsed() - startedAtMs;
  port.send({ type: 'loaded', code: { files: describeFiles(load.paths ?? listLoadedPaths(module)), loadMs } });
  return definition;
};

/**
 * @param warn is called if the guest cannot tell whether the module's export is the definition that the host was passed
 * @throws DefinitionError if the module exports other code; the errors of `findDefinition`
 */
const loadPassedDefinition = async (spec: GuestSpec, warn: (problem: string) => void): Promise<AnyDefinition> => {
  const { module, name, passed, outdatedBuild } = spec;
  const definition = await findDefinition(module, name).catch((error: unknown) => {
    if (outdatedBuild === undefined) throw error;
    const message = `has an outdated build: ${outdatedBuild}. Build it again, because loading the source failed`;
    throw new DefinitionError(name, 'module', `${message}: ${errorText(error)}`);
  });
  const comparison = compareWithExport(passed, definition);
  if (comparison.verdict === 'different') {
    const message = `${module} exports other code than was passed, and a thread or process can run only the export.`;
    throw new DefinitionError(name, 'module', `${message} The passed definition ${comparison.reason}. ${remedy}`);
  }
  if (comparison.verdict === 'unknown')
    warn(`runs the export of ${module}, which may not be the code that was passed: ${comparison.reason}. ${remedy}`);
  return definition;
};

/**
 * Imports a module and returns its definition with the given name.
 * @throws DefinitionError if the module does not exist or does not export the definition; any error thrown by the
 * module
 */
export const findDefinition = async (module: string, name: string): Promise<AnyDefinition> => {
  const exportedDefinitions = Object.values(await importModule(module, name)).filter(isDefinition);
  const definition = [...exportedDefinitions, ...registeredDefinitions.filter(isDefinition)].find(
    (candidate) => candidate.name === name,
  );
  if (definition !== undefined) return definition;
  const exportsText =
    exportedDefinitions.length === 0
      ? 'no actors'
      : `only ${exportedDefinitions.map((candidate) => `'${candidate.name}'`).join(', ')}`;
  throw new DefinitionError(name, 'module', `${module} exports ${exportsText}: export the definition itself`);
};

const isDefinition = (value: unknown): value is AnyDefinition => {
  const { name, machine } = (value ?? {}) as Partial<AnyDefinition>;
  return typeof name === 'string' && typeof machine?.provide === 'function';
};

const importModule = async (module: string, name: string): Promise<object> => {
  try {
    return await withLoadingFlag(async () => (await import(module)) as object);
  } catch (error) {
    const { code } = (error ?? {}) as { readonly code?: unknown };
    // The same code is used if one of the module's imports is missing, and Node's message then names that import.
    const isMissing = code === 'ERR_MODULE_NOT_FOUND' && module.startsWith('file:') && !existsSync(new URL(module));
    if (isMissing) throw new DefinitionError(name, 'module', `${module} does not exist`);
    if (code === 'ERR_UNKNOWN_FILE_EXTENSION' && /\.[cm]?tsx?$/.test(module)) {
      const remedy = "compile it first, or run under tsx with Node.js 24 or with isolation: 'process'";
      throw new DefinitionError(
        name,
        'module',
        `${module} is TypeScript, which this thread or process cannot load: ${remedy}`,
      );
    }
    // Rethrow errors from the module's own code unchanged.
    if (isError(error)) throw error;
    throw new DefinitionError(name, 'module', `${module} threw ${errorText(error)}`);
  }
};
