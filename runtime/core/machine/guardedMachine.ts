/**
 * The runtime runs a copy of each machine and of its child machines. The copy aborts infinite transition loops, warns about
 * delays that are not numbers and, for a durable actor, keeps the instances from sharing parts of their contexts.
 */
import type { AnyStateMachine } from 'xstate';
import { isMap, isPlainObject, isSet } from '../../../protocol/valueTypes.ts';
import { warnOnce } from '../../options/warnings.ts';
import { isMachine, stateNodesOf } from '../definition/machineNames.ts';
import { originalMachines } from '../state/actorSources.ts';
import { checkUnstoredFields } from '../state/unstoredFields.ts';
import { isStorable } from '../state/values.ts';
import { deepCopy } from './deepCopy.ts';
import { builtInActionOf, mapLogicOfChildren, replaceInlineParts } from './xstatePrivate.ts';

/**
 * Maximum number of microsteps per event. Exceeding it indicates an infinite `always` or `raise` loop. Real statecharts
 * need only a few microsteps, and reaching this limit takes tens of milliseconds.
 */
const microstepsMax = 1_000;

type Fields = Readonly<Record<string, unknown>>;

type EffectBinder = (machine: AnyStateMachine) => { readonly actions: object; readonly actors: object };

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
  bindEffects?: EffectBinder,
): AnyStateMachine => {
  const { actions, actors, delays } = machine.implementations;
  // `durable.except` applies only to the root machine, so the children of a durable actor get an empty list.
  const wrapLogic = <T>(logic: T): T =>
    isMachine(logic) ? (copyWithSafetyChecks(logic, unstoredFields && [], bindEffects) as T) : logic;
  const wrapAction = <T>(action: T): T =>
    withCheckedDelay(machine, unstoredFields === undefined ? action : withFreshCollections(action, unstoredFields));
  const effects = bindEffects?.(machine);
  const copy = machine.provide({
    actions: { ...mapFields(actions, wrapAction), ...effects?.actions },
    actors: { ...mapFields(actors, wrapLogic), ...effects?.actors },
    delays: mapFields(delays, (delay, name) => checkedDelay(machine, `the delay '${name}'`, delay)),
  } as never);
  for (const node of stateNodesOf(copy.root)) replaceInlineParts(node, wrapAction, wrapLogic);
  copy.options = {
    ...copy.options,
    maxIterations: Math.min(copy.options.maxIterations ?? microstepsMax, microstepsMax),
  };
  if (unstoredFields !== undefined) isolateInitialContexts(machine, copy, unstoredFields, bindEffects);
  originalMachines.set(copy, machine);
  return copy;
};

/** Gives each instance of the machine, and of the machines that it spawns, its own copy of the initial context. */
const isolateInitialContexts = (
  machine: AnyStateMachine,
  copy: AnyStateMachine,
  unstoredFields: readonly string[],
  bindEffects?: EffectBinder,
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
const wrapSpawnedMachine = (logic: unknown, bindEffects?: EffectBinder): unknown => {
  if (!isMachine(logic) || originalMachines.has(logic)) return logic;
  if (!spawnedMachineCache.has(logic)) spawnedMachineCache.set(logic, copyWithSafetyChecks(logic, [], bindEffects));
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
    const fields = (isFactory ? context(args) : context) ?? {};
    if (isFactory) checkUnstoredFields(machine, unstoredFields, fields);
    return mapFields(fields, (value, name) => {
      const isShared = typeof value !== 'object' || (isFactory && unstoredFields.includes(name)) || !isStorable(value);
      return isShared ? value : deepCopy(value, copies);
    });
  };

const isEmptyCollection = (value: unknown): boolean => {
  if (typeof value !== 'object' || value === null || Object.isFrozen(value) || !isStorable(value)) return false;
  if (isMap(value) || isSet(value)) return value.size === 0;
  return (Array.isArray(value) || isPlainObject(value)) && Object.keys(value).length === 0;
};

/**
 * Makes `assign({ items: [] })` create a new array each time. XState gives every instance the same one, so an item that
 * one actor adds in place would be stored in the others. A constant with content stays shared, because a guard may
 * recognise it by identity.
 */
const withFreshCollections = <T>(action: T, unstoredFields: readonly string[]): T => {
  const assignment = builtInActionOf(action)?.assignment;
  if (typeof action !== 'function' || typeof assignment !== 'object') return action;
  const freshAssignment = mapFields(assignment, (value, name) => {
    if (unstoredFields.includes(name) || !isEmptyCollection(value)) return value;
    const emptyCollection = deepCopy(value);
    return () => deepCopy(emptyCollection);
  });
  return Object.assign(action.bind(undefined), action, { assignment: freshAssignment });
};

/** Checks the delay of a `raise` or a `sendTo`. XState also implements `after` with a `raise`. */
const withCheckedDelay = <T>(machine: AnyStateMachine, action: T): T => {
  if (typeof action !== 'function' || !('resolve' in action) || !('delay' in action)) return action;
  const { delay } = action;
  if (delay === undefined || Number.isFinite(delay)) return action;
  if (typeof delay === 'string' && Object.hasOwn(machine.implementations.delays, delay)) return action;
  const checkedDelayFunction =
    typeof delay === 'string'
      ? checkedDelay(machine, `the delay '${delay}'`, undefined)
      : checkedDelay(machine, 'the delay of an action', delay);
  return Object.assign(action.bind(undefined), action, { delay: checkedDelayFunction });
};

/** Returns a delay function that yields the same value as `delay`, and warns if that is not a finite number. */
const checkedDelay =
  ({ id }: AnyStateMachine, label: string, delay: unknown) =>
  (...args: readonly unknown[]): unknown => {
    const delayMs: unknown = typeof delay === 'function' ? delay(...args) : delay;
    if (Number.isFinite(delayMs)) return delayMs;
    const problem =
      typeof delayMs === 'number' ? `is ${delayMs}` : `has the type ${typeof delayMs}, so its event is sent at once`;
    warnOnce('ISOCHRON_INVALID_DELAY', `${id}: ${label}`, `${problem}; it must be a finite number of milliseconds`);
    return delayMs;
  };
