/**
 * `createSystem` is the entry point of the runtime as a library. It validates a tree of supervised actors, opens their
 * World (the injected environment: clock, bus, store and log), and starts the tree as an `ActorSystem`.
 */

import { runInEmptyContext } from '../base/asyncContext.ts';
import { isModuleLoading, startedOnImportMessage } from '../base/builtModule.ts';
import { createClock } from '../clock/clock.ts';
import { autoRunDueCallbacks } from '../clock/virtualClock.ts';
import { attributeUncaughtErrors } from '../core/instance/strayErrors.ts';
import { createActor, createMachine, requireXStateParts } from '../core/machine/xstate.ts';
import { findMissingInternals } from '../core/machine/xstatePrivate.ts';
import { checkOptions } from '../options/check.ts';
import { DefinitionError } from '../options/definitionError.ts';
import { optionTable } from '../options/table.ts';
import { checkNesting, checkSupervisor, defineSupervisor } from '../supervisor/defineSupervisor.ts';
import { type ChildDefinition, type SupervisorDefinition, supervisor as supervisorChild } from '../supervisor/tree.ts';
import { warnNotInspectable } from '../world/inspection.ts';
import { ActorSystem } from './actorSystem.ts';
import type { CreateSystemOptions } from './createSystemOptions.ts';
import { openWorld, type WorldHandle } from './libraryWorld.ts';
import { checkModulesExist } from './missingModules.ts';
import { trackSignals } from './processExit.ts';
import { checkHasStore, lacksNamespace, refuseMissingNamespace, sharedDefinitionsOf } from './storageOptions.ts';

/** The short form of the options, with `children` instead of `tree`. */
interface OptionsWithChildren extends Omit<CreateSystemOptions, 'tree'> {
  /** The children of a default root supervisor, which is named `root` and has the strategy `one_for_one`. */
  readonly children: readonly ChildDefinition[];
  readonly tree?: undefined;
}

/**
 * Starts a supervision tree and resolves when every child is up. Pass either `tree`, or `children` for a default
 * supervisor that restarts each child independently.
 * @throws DefinitionError listing every problem in the tree; StartFailedError if a child fails to start; the store's or
 * the bus's error if either cannot be opened
 */
export const createSystem = async (options: CreateSystemOptions | OptionsWithChildren): Promise<ActorSystem> =>
  // A system may be created during a request, whose context its timers and connections must not inherit.
  runInEmptyContext(() => startSystem({ ...options, tree: resolveTree(options) }));

const resolveTree = (options: CreateSystemOptions | OptionsWithChildren): SupervisorDefinition => {
  if (options.tree !== undefined) {
    if ('children' in options && options.children !== undefined)
      throw new DefinitionError('createSystem', 'children', 'cannot be combined with `tree`; move them into the tree');
    return options.tree;
  }
  if (!Array.isArray(options.children))
    throw new DefinitionError(
      'createSystem',
      'children',
      'must be a list, unless you pass a `tree` from defineSupervisor()',
    );
  return defineSupervisor({ name: 'root', strategy: 'one_for_one', children: options.children });
};

const startSystem = async (options: CreateSystemOptions): Promise<ActorSystem> => {
  if (isModuleLoading()) throw new DefinitionError(options.tree.name, 'module', startedOnImportMessage);
  checkOptions(options.tree?.name ?? 'createSystem', options, optionTable.createSystem);
  requireXStateParts(findMissingInternals(createActor(createMachine({}))));
  checkSupervisor(options.tree);
  checkNesting(options.tree);
  const root = supervisorChild(options.tree);
  checkHasStore(root, options);
  checkModulesExist(root);
  const { world, close } = await resolveWorld(options);
  if (lacksNamespace(root, options)) await refuseMissingNamespace(root, options.tree.name, world).finally(close);
  autoRunDueCallbacks(world.clock);
  const stopAttributingErrors = options.attributeErrors === false ? doNothing : attributeUncaughtErrors();
  const untrackSignals = options.world === undefined ? trackSignals() : doNothing;
  const cleanUp = async (): Promise<void> => {
    // Keep attributing errors for two more turns of the real event loop: exceptions from exiting actors arrive in the
    // next turn, and rejections one turn later.
    const clock = createClock();
    clock.after(0, () => clock.after(0, stopAttributingErrors));
    untrackSignals();
    await close();
  };
  const system = new ActorSystem(world, options, cleanUp);
  await system.started();
  return system;
};

const doNothing = (): void => {};

/** Opens a World, unless the caller supplied one. A supplied World is closed by the caller. */
const resolveWorld = async (options: CreateSystemOptions): Promise<WorldHandle> => {
  const { tree, namespace, world: customWorld } = options;
  if (customWorld !== undefined && options.inspect) warnNotInspectable('it has a custom World');
  const { world, close } =
    customWorld === undefined ? await openWorld(options) : { world: customWorld, close: doNothing };
  if (namespace === undefined) return { world, close };
  const service = { tree: tree.name, namespace, definitions: sharedDefinitionsOf(supervisorChild(tree)) };
  return { world: { ...world, service }, close };
};
