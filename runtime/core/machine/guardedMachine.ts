/**
 * The runtime runs a copy of each machine and of its child machines. The copy aborts infinite transition loops, and
 * rejects delays that are not numbers and promises that nothing awaits. For a durable actor, it also keeps the
 * instances from sharing parts of their contexts, and watches the promises that actions return.
 */
import type { AnyStateMachine } from 'xstate';
import { asyncActionError, requireAction, requireKnownNames } from '../definition/durableRules.ts';
import { isMachine, stateNodesOf } from '../definition/machineNames.ts';
import { isAsyncFunction, requireSynchronous, toSynchronous } from '../definition/synchronous.ts';
import { originalMachines } from '../state/actorSources.ts';
import { checkUnstoredFields } from '../state/unstoredFields.ts';
import { isData } from '../state/values.ts';
import { copyChanges, mayInsertInPlace, trackInsertions } from './copyChanges.ts';
import { deepCopy } from './deepCopy.ts';
import {
  type BuiltInAction,
  builtInActionOf,
  mapGuard,
  mapLogicOfChildren,
  replaceInlineParts,
} from './xstatePrivate.ts';

/**
 * Maximum number of microsteps per event. Exceeding it indicates an infinite `always` or `raise` loop. Real statecharts
 * need only a few microsteps, and reaching this limit takes tens of milliseconds.
 */
const microstepsMax = 1_000;

type Fields = Readonly<Record<string, unknown>>;

type ActionRunner = (system: object, name: string, run: () => unknown) => void;

type EffectBinder = (machine: AnyStateMachine) => {
  readonly actions: object;
  readonly actors: object;
  readonly runOwnAction: ActionRunner;
};

const mapFields = (fields: object, map: (value: unknown, name: string) => unknown): Fields =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, map(value, name)]));

/**
 * Copies a machine and its child machines, adding a microstep limit and delay validation.
 * @param unstoredFields the context fields in `durable.except`, or undefined if the actor is not durable
 * @param bindEffects returns the implementations of a machine's placeholders
 */
export const copyWithSafetyChecks = (
  machine: AnyStateMachine,
  unstoredFields: readonly string[] | undefined,
  bindEffects: EffectBinder,
): AnyStateMachine => {
  const { actions, actors, delays, guards } = machine.implementations;
  // `durable.except` applies only to the root machine, so the children of a durable actor get an empty list.
  const wrapLogic = <T>(logic: T): T =>
    isMachine(logic) ? (copyWithSafetyChecks(logic, unstoredFields && [], bindEffects) as T) : logic;
  const effects = bindEffects(machine);
  const wrapAction = <T>(action: T, name?: unknown): T => {
    const builtIn = builtInActionOf(action);
    // `enqueueActions` chooses its actions at run time, so `defineActor` has not seen them.
    requireAction(machine.id, machine, action);
    if (unstoredFields !== undefined && isAsyncFunction(builtIn?.collect ?? action))
      throw asyncActionError(machine.id, 'machine', (action as CustomAction).name || 'inline');
    if (builtIn?.collect !== undefined) {
      const collect = unstoredFields ? withCopiedInsertions(builtIn.collect, unstoredFields) : builtIn.collect;
      return withWrappedQueue(builtIn, collect, wrapAction) as T;
    }
    if (builtIn?.delay !== undefined) return withCheckedDelay(machine, builtIn) as T;
    if (builtIn?.assignment !== undefined) {
      const checked = withCheckedAssignment(builtIn);
      if (unstoredFields === undefined) return checked as T;
      return withCopiedValues(checked, unstoredFields, mayInsertInPlace(builtIn.assignment)) as T;
    }
    if (unstoredFields === undefined || typeof action !== 'function' || builtIn !== undefined) return action;
    return withWatchedResult(
      withCopiedInsertions(action as CustomAction, unstoredFields),
      typeof name === 'string' ? name : action.name,
      effects.runOwnAction,
    ) as T;
  };
  const copy = machine.provide({
    actions: { ...mapFields(actions, wrapAction), ...effects.actions },
    actors: { ...mapFields(actors, wrapLogic), ...effects.actors },
    guards: mapFields(guards, checkedGuard),
    delays: mapFields(delays, (delay, name) => checkedDelay(machine, `the delay '${name}'`, delay)),
  } as never);
  for (const node of stateNodesOf(copy.root)) replaceInlineParts(node, wrapAction, wrapLogic, checkedGuard);
  copy.options = {
    ...copy.options,
    maxIterations: Math.min(copy.options.maxIterations ?? microstepsMax, microstepsMax),
  };
  if (unstoredFields !== undefined) isolateInitialContexts(machine, copy, unstoredFields, bindEffects);
  else if (typeof machine.config.context === 'function')
    copy.config = { ...copy.config, context: toSynchronous('`context`', machine.config.context) };
  originalMachines.set(copy, machine);
  return copy;
};

/** Gives each instance of the machine, and of the machines that it spawns, its own copy of the initial context. */
const isolateInitialContexts = (
  machine: AnyStateMachine,
  copy: AnyStateMachine,
  unstoredFields: readonly string[],
  bindEffects: EffectBinder,
): void => {
  const addSafetyChecks = (logic: unknown): unknown => wrapSpawnedMachine(logic, bindEffects);
  const { getInitialSnapshot, restoreSnapshot } = copy;
  copy.config = { ...copy.config, context: createContextFactory(machine, unstoredFields) };
  copy.getInitialSnapshot = (scope, input) => {
    mapLogicOfChildren(scope.self, addSafetyChecks);
    return getInitialSnapshot(scope, input);
  };
  copy.restoreSnapshot = (snapshot, scope) => {
    mapLogicOfChildren(scope.self, addSafetyChecks);
    return restoreSnapshot(snapshot, scope);
  };
};

const spawnedMachineCache = new WeakMap<AnyStateMachine, AnyStateMachine>();

/** Adds the safety checks to a machine that was passed inline to `spawn`, and so could not be copied in advance. */
const wrapSpawnedMachine = (logic: unknown, bindEffects: EffectBinder): unknown => {
  if (!isMachine(logic) || originalMachines.has(logic)) return logic;
  if (!spawnedMachineCache.has(logic)) {
    requireKnownNames(logic.id, logic);
    spawnedMachineCache.set(logic, copyWithSafetyChecks(logic, [], bindEffects));
  }
  return spawnedMachineCache.get(logic);
};

/**
 * Returns a factory that deep-copies the initial context. XState shares its objects between instances, so one actor's
 * mutation would otherwise be stored in another actor's state. Values that are probably clients or caches stay shared:
 * those that cannot be stored, and `durable.except` fields that come from the machine's own factory.
 */
const createContextFactory =
  (machine: AnyStateMachine, unstoredFields: readonly string[]) =>
  (args: unknown): Fields => {
    const context: unknown = machine.config.context;
    const isFactory = typeof context === 'function';
    const copies = new Map<unknown, unknown>();
    const fields = (isFactory ? requireSynchronous('`context`', context(args)) : context) ?? {};
    if (isFactory) checkUnstoredFields(machine, unstoredFields, fields);
    return mapFields(fields, (value, name) => {
      const isShared = typeof value !== 'object' || (isFactory && unstoredFields.includes(name)) || !isData(value);
      return isShared ? value : deepCopy(value, copies);
    });
  };

/** A built-in action is a function whose properties hold its arguments and its behaviour. */
const withProperties = (action: BuiltInAction, properties: Partial<BuiltInAction>): BuiltInAction =>
  Object.assign((action as unknown as () => void).bind(undefined), action, properties);

const checkedGuard = <T>(guard: T): T => mapGuard(guard, (predicate) => toSynchronous('a guard', predicate));

const withCheckedAssignment = (action: BuiltInAction): BuiltInAction =>
  typeof action.assignment === 'function'
    ? withProperties(action, { assignment: toSynchronous('`assign`', action.assignment as () => unknown) })
    : action;

/** Applies the safety checks to the guards and actions that an `enqueueActions` chooses at run time. */
const withWrappedQueue = (
  action: BuiltInAction,
  collect: NonNullable<BuiltInAction['collect']>,
  wrapAction: (action: unknown) => unknown,
): unknown =>
  withProperties(action, {
    collect: (args, params) => collect({ ...args, check: (guard) => args.check(checkedGuard(guard)) }, params),
    resolve: (...args) => {
      const [snapshot, params, actions] = action.resolve(...args);
      return [snapshot, params, actions?.map((enqueued) => wrapAction(enqueued))];
    },
  });

/** Makes an `assign` copy what it introduces. Fields in `durable.except` stay shared, because they may be caches. */
const withCopiedValues = (action: BuiltInAction, unstoredFields: readonly string[], mayInsert: boolean): unknown =>
  withProperties(action, {
    resolve: (...args) => {
      const previous = args[1].context;
      const copyInsertions = mayInsert && previous ? trackInsertions(previous, unstoredFields) : undefined;
      const result = action.resolve(...args);
      copyInsertions?.();
      // XState has just created this object, so nothing else has seen it.
      const { context } = result[0];
      for (const name of Object.keys(context))
        if (typeof context[name] === 'object' && !unstoredFields.includes(name))
          context[name] = copyChanges(context[name], previous[name]);
      return result;
    },
  });

/**
 * Makes an action copy the objects that it puts into the context in place. That takes two passes over the context, so an
 * action that never reads its context is spared.
 */
const withCopiedInsertions = <Args extends object>(
  action: (args: Args, params: unknown) => unknown,
  unstoredFields: readonly string[],
): typeof action => {
  const wrapper: typeof action = (args, params) => {
    const { context } = args as { readonly context?: Fields };
    let copyInsertions: (() => void) | undefined;
    const trackedArgs = {
      ...args,
      get context() {
        copyInsertions ??= context && trackInsertions(context, unstoredFields);
        return context;
      },
    };
    const result = action(trackedArgs, params);
    copyInsertions?.();
    return result;
  };
  return Object.defineProperty(wrapper, 'name', { value: action.name });
};

type CustomAction = (args: { readonly system: object }, params: unknown) => unknown;

/** XState ignores what an action returns. The wrapper keeps the function's name, which inspectors show. */
const withWatchedResult = (action: CustomAction, name: string, runAction: ActionRunner): CustomAction => {
  const wrapper: CustomAction = (args, params) => runAction(args.system, name, () => action(args, params));
  return Object.defineProperty(wrapper, 'name', { value: action.name });
};

/** Checks the delay of a `raise` or a `sendTo`. XState also implements `after` with a `raise`. */
const withCheckedDelay = (machine: AnyStateMachine, action: BuiltInAction): unknown => {
  const { delay } = action;
  const isName = typeof delay === 'string';
  if (Number.isFinite(delay) || (isName && Object.hasOwn(machine.implementations.delays, delay))) return action;
  return withProperties(action, {
    delay: isName
      ? checkedDelay(machine, `the delay '${delay}'`, undefined)
      : checkedDelay(machine, 'the delay of an action', delay),
  });
};

/** Returns a delay function that throws unless `delay` yields a finite number. XState would send the event at once. */
const checkedDelay =
  ({ id }: AnyStateMachine, label: string, delay: unknown) =>
  (...args: readonly unknown[]): unknown => {
    const delayMs: unknown = typeof delay === 'function' ? delay(...args) : delay;
    if (Number.isFinite(delayMs)) return delayMs;
    const problem =
      typeof delayMs === 'number' || delayMs === undefined ? `is ${delayMs}` : `has the type ${typeof delayMs}`;
    throw new RangeError(`${id}: ${label} ${problem}, but a delay must be a finite number of milliseconds`);
  };
