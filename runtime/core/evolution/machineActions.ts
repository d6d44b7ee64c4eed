/**
 * Finds out which context fields a machine's actions set, and which children they spawn, in order to compare stored
 * states with an edited machine. A *check* is such a comparison before a deployment, as in `isochron check`.
 */
import type { AnyStateMachine } from 'xstate';
import { stateNodesOf } from '../definition/machineNames.ts';
import { type BuiltInAction, builtInActionOf, transitionsOf } from '../machine/xstatePrivate.ts';
import { originalOf } from '../state/actorSources.ts';
import { createDummy } from './dummies.ts';

/** Returns the name by which an action refers to its implementation, or undefined for an inline action. */
export const actionNameOf = (action: unknown): string | undefined => {
  const name = typeof action === 'object' ? (action as { readonly type?: unknown } | null)?.type : action;
  return typeof name === 'string' ? name : undefined;
};

/** Returns the XState actions in a list, including those that it refers to by name. */
export const resolveBuiltInActions = (
  machine: AnyStateMachine,
  actions: readonly unknown[],
): readonly BuiltInAction[] =>
  actions.flatMap((action) => {
    const name = actionNameOf(action);
    return builtInActionOf(name === undefined ? action : machine.implementations.actions[name]) ?? [];
  });

/** Returns the actions that a machine registers or uses, without those of its child machines. */
export const actionsOf = (machine: AnyStateMachine): readonly unknown[] => [
  ...Object.values(machine.implementations.actions),
  ...stateNodesOf(machine.root).flatMap((node) => [
    ...node.entry,
    ...node.exit,
    ...transitionsOf(node).flatMap(({ actions }) => actions),
  ]),
];

const allBuiltInActions = (machine: AnyStateMachine): readonly BuiltInAction[] =>
  resolveBuiltInActions(machine, actionsOf(machine));

/** Wraps a function of a machine, so that it runs once for each machine that the user wrote. */
export const cachedByMachine = <T>(compute: (machine: AnyStateMachine) => T): ((machine: AnyStateMachine) => T) => {
  const cache = new WeakMap<AnyStateMachine, T>();
  return (machine) => {
    if (!cache.has(machine)) {
      const original = originalOf(machine);
      if (!cache.has(original)) cache.set(original, compute(original));
      cache.set(machine, cache.get(original) as T);
    }
    return cache.get(machine) as T;
  };
};

/** The fields that are named in an `assign({ … })`. This runs no code of the application. */
export const assignedFieldsOf = cachedByMachine((machine): readonly string[] => [
  ...new Set(
    allBuiltInActions(machine).flatMap(({ assignment }) =>
      typeof assignment === 'object' ? Object.keys(assignment) : [],
    ),
  ),
]);

export interface Spawn {
  /** The name of the logic, or the logic itself. */
  readonly src: unknown;
  readonly id?: unknown;
}

interface AssignEffects {
  /** Undefined if the fields depend on the event, or the function has rejected the dummies. */
  readonly fields: readonly string[] | undefined;
  readonly spawns: readonly Spawn[];
}

const assignEffects = new WeakMap<BuiltInAction, AssignEffects>();

/**
 * Runs the functions of an `assign` with dummy arguments. Only a check may do this, because a running application
 * promises to run each handler once per event.
 */
export const evaluateAssign = (action: BuiltInAction): AssignEffects => {
  const cached = assignEffects.get(action);
  if (cached !== undefined) return cached;
  const { assignment = {} } = action;
  const spawns: Spawn[] = [];
  let isKnown = true;
  const onSpread = (): void => {
    isKnown = false;
  };
  const dummy = createDummy({ onSpread });
  const spawn = (src: unknown, options?: Pick<Spawn, 'id'>): unknown => spawns.push({ src, id: options?.id }) && dummy;
  const evaluate = (part: unknown): unknown => {
    try {
      const args = { context: createDummy(), event: dummy, self: dummy, system: dummy, spawn };
      return typeof part === 'function' ? part(args, dummy) : part;
    } catch {
      isKnown = false;
      return {};
    }
  };
  if (typeof assignment === 'object') for (const part of Object.values(assignment)) evaluate(part);
  const fields = Object.keys(evaluate(assignment) ?? {});
  const effects = { fields: isKnown || typeof assignment === 'object' ? fields : undefined, spawns };
  assignEffects.set(action, effects);
  return effects;
};

/** Whether an action sets fields that `assignedFieldsOf` cannot name. */
export const hasAssignFunction = cachedByMachine((machine): boolean =>
  allBuiltInActions(machine).some(({ assignment }) => typeof assignment === 'function'),
);

/** All fields that the machine's actions set, or undefined if some action cannot be evaluated. */
export const evaluateAssignedFields = cachedByMachine((machine): readonly string[] | undefined => {
  const fieldLists = allBuiltInActions(machine).map((action) => {
    // The callback of `enqueueActions` is not called, because it often has side effects.
    if (action.type === 'xstate.enqueueActions') return undefined;
    return typeof action.assignment === 'function' ? evaluateAssign(action).fields : [];
  });
  if (fieldLists.includes(undefined)) return undefined;
  return [...assignedFieldsOf(machine), ...fieldLists.flatMap((fields) => fields ?? [])];
});
