/**
 * Warns at startup about an actor whose module is missing, which usually means that a bundler left it out. Without this, a
 * template or an actor with `promoteAfter` would fail only when it first needs a thread or a process.
 */
import { existsSync } from 'node:fs';
import { resolveCompiledModule } from '../base/builtModule.ts';
import { warnOnce } from '../options/warnings.ts';
import { type ChildDefinition, leafChildrenOf } from '../supervisor/tree.ts';

export const warnIfModuleMissing = (child: ChildDefinition): void => {
  for (const { kind, definition, options } of leafChildrenOf(child)) {
    const mayBeIsolated = (options.isolation ?? 'inline') !== 'inline' || options.promoteAfter !== undefined;
    if (kind !== 'actor' || !mayBeIsolated || !definition.module?.startsWith('file:')) continue;
    if (existsSync(resolveCompiledModule(new URL(definition.module)))) continue;
    warnOnce(
      'ISOCHRON_MISSING_MODULE',
      definition.name,
      `cannot run in a thread or process, because ${definition.module} does not exist. If you use a bundler, add that file to its output`,
    );
  }
};
