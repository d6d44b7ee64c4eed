/**
 * Refuses at startup an actor whose module is missing, which usually means that a bundler left it out. Without this, a
 * template or an actor with `promoteAfter` would fail only when it first needs a thread or a process.
 */
import { existsSync } from 'node:fs';
import { resolveCompiledModule } from '../base/builtModule.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { type ChildDefinition, leafChildrenOf } from '../supervisor/tree.ts';

/** @throws DefinitionError */
export const checkModulesExist = (child: ChildDefinition): void => {
  for (const { kind, definition, options } of leafChildrenOf(child)) {
    const mayBeIsolated = (options.isolation ?? 'inline') !== 'inline' || options.promoteAfter !== undefined;
    if (kind !== 'actor' || !mayBeIsolated || !definition.module?.startsWith('file:')) continue;
    if (existsSync(resolveCompiledModule(new URL(definition.module)))) continue;
    const problem = `names ${definition.module}, which does not exist, so the actor cannot run in a thread or process. If you use a bundler, add that file to its output`;
    throw new DefinitionError(definition.name, 'module', problem);
  }
};
