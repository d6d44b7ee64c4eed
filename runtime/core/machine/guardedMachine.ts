/**
 * The runtime runs a copy of each machine and of its child machines. The copy aborts infinite transition loops, warns about
 * delays that are not numbers and, for a durable actor, gives each instance an initial context of its own.
 */
import type { AnyStateMachine } from 'xstate';
import { originalMachines } from '../../durable/state/actorSources.ts';
import { isStorable } from '../../durable/state/values.ts';
import { warnOnce } from '../../options/warnings.ts';
import { isMachine, stateNodesOf } from '../definition/machineNames.ts';
import { deepCopy } from './deepCopy.ts';
import { mapLogicOfChildren, replaceInlineParts } from './xstatePrivate.ts';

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
 * @param unstored the context fields in `durable.except`, or undefined if the actor is not durable
 * @param effectsOf returns the implementations of a machine's placeholders
 */
export const guardedCopyOf = (
  machine: AnyStateMachine,
  unstored: readonly string[] | undefined,
  effectsOf?: EffectBinder,
): AnyStateMachine => {
  const { actions, actors, delays } = machine.implementations;
  const guardLogic = <T>(logic: T): T =>
    isMachine(logic) ? (guardedCopyOf(logic, unstored && [], effectsOf) as T) : logic;
  const guardAction = <T>(action: T): T => withCheckedDelay(machine, action);
  const effects = effectsOf?.(machine);
  const copy = machine.provide({
    actions: { ...mapFields(actions, guardAction), ...effects?.actions },
    actors: { ...mapFields(actors, guardLogic), ...effects?.actors },
    delays: mapFields(delays, (delay, name) => checkedDelay(machine, `the delay '${name}'`, delay)),
  } as never);
  for (const node of stateNodesOf(copy.root)) replaceInlineParts(node, guardAction, guardLogic);
  copy.options = {
    ...copy.options,
    maxIterations: Math.min(copy.options.maxIterations ?? microstepsMax, microstepsMax),
  };
  if (unstored !== undefined) separateContexts(copy, unstored, effectsOf);
  originalMachines.set(copy, machine);
  return copy;
};

const separateContexts = (copy: AnyStateMachine, unstored: readonly string[], effectsOf?: EffectBinder): void => {
  const guard = (logic: unknown): unknown => guardSpawned(logic, effectsOf);
  const { getInitialSnapshot, restoreSnapshot } = copy;
  copy.config = { ...copy.config, context: createContextFactory(copy.config.context, unstored) };
  copy.getInitialSnapshot = (scope, input) => {
    mapLogicOfChildren(scope.self, guard);
    return getInitialSnapshot(scope, input);
  };
  copy.restoreSnapshot = (snapshot, scope) => {
    mapLogicOfChildren(scope.self, guard);
    return restoreSnapshot(snapshot, scope);
  };
};

const spawnedCopies = new WeakMap<AnyStateMachine, AnyStateMachine>();

/** A machine that is passed to `spawn` as an object becomes known only when it is spawned. */
const guardSpawned = (logic: unknown, effectsOf?: EffectBinder): unknown => {
  if (!isMachine(logic) || originalMachines.has(logic)) return logic;
  if (!spawnedCopies.has(logic)) spawnedCopies.set(logic, guardedCopyOf(logic, [], effectsOf));
  return spawnedCopies.get(logic);
};

/**
 * XState shares the objects of an initial context, so one actor's mutation would be stored as another's state. Values that
 * cannot be stored, and unstored fields that a factory fills, stay shared, because they are clients or caches.
 */
const createContextFactory =
  (context: unknown, unstored: readonly string[]) =>
  (args: unknown): Fields => {
    const isFactory = typeof context === 'function';
    const copies = new Map<unknown, unknown>();
    return mapFields((isFactory ? context(args) : context) ?? {}, (value, name) => {
      const isShared = typeof value !== 'object' || (isFactory && unstored.includes(name)) || !isStorable(value);
      return isShared ? value : deepCopy(value, copies);
    });
  };

/** Checks the delay of a `raise` or a `sendTo`. XState also implements `after` with a `raise`. */
const withCheckedDelay = <T>(machine: AnyStateMachine, action: T): T => {
  if (typeof action !== 'function' || !('resolve' in action) || !('delay' in action)) return action;
  const { delay } = action;
  if (delay === undefined || Number.isFinite(delay)) return action;
  if (typeof delay === 'string' && Object.hasOwn(machine.implementations.delays, delay)) return action;
  const checked =
    typeof delay === 'string'
      ? checkedDelay(machine, `the delay '${delay}'`, undefined)
      : checkedDelay(machine, 'the delay of an action', delay);
  return Object.assign(action.bind(undefined), action, { delay: checked });
};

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
