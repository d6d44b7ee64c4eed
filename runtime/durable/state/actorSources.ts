/**
 * Maps the logic of child actors to names and back. Logic cannot be stored, so a stored child has only this name,
 * called its *source*, from which the next process finds the logic.
 */
import type { AnyActorLogic, AnyActorRef, AnyStateMachine } from 'xstate';
import { stateNodesOf } from '../../core/definition/machineNames.ts';
import { spawnedLogicOf } from '../../core/machine/xstatePrivate.ts';

/** The source of a child whose logic was created or chosen inside a function, where no later process can find it. */
export const unnamedSource = 'inline';

/** Maps each copy of a child machine that the runtime has made to the machine that the user wrote. */
export const originalMachines = new WeakMap<object, AnyStateMachine>();

export const originalOf = (machine: AnyStateMachine): AnyStateMachine =>
  originalMachines.get(machine.root.machine) ?? machine;

/** Whether a source names inline logic by its position in the machine. */
export const isInlineSource = (source: string): boolean => source.startsWith('xstate.');

const logicByNameCache = new WeakMap<AnyStateMachine, ReadonlyMap<string, AnyActorLogic>>();

/** The registered actors, and the inline logic of `invoke` and `spawnChild`, which is named after its position. */
export const logicByName = (machine: AnyStateMachine): ReadonlyMap<string, AnyActorLogic> => {
  const cached = logicByNameCache.get(machine);
  if (cached !== undefined) return cached;
  const logics = new Map(Object.entries(machine.implementations.actors as Record<string, AnyActorLogic>));
  const addSpawned = (position: string, actions: readonly unknown[]): void => {
    for (const [index, logic] of actions.flatMap((action) => spawnedLogicOf(action) ?? []).entries())
      logics.set(`xstate.spawn.${index}.${position}`, logic);
  };
  for (const [name, action] of Object.entries(machine.implementations.actions)) addSpawned(name, [action]);
  for (const { id, config, entry, exit, transitions, always = [] } of stateNodesOf(machine.root)) {
    // XState itself gives an inline `invoke` this name.
    for (const [index, { src }] of [config.invoke ?? []].flat().entries())
      if (typeof src !== 'string') logics.set(`xstate.invoke.${index}.${id}`, src);
    addSpawned(`${id}.entry`, entry);
    addSpawned(`${id}.exit`, exit);
    for (const [type, branches] of [...transitions, ['always', always] as const])
      addSpawned(
        `${id}.on.${type}`,
        branches.flatMap(({ actions }) => actions),
      );
  }
  logicByNameCache.set(machine, logics);
  return logics;
};

export const findLogic = (machine: AnyStateMachine, source: string): AnyActorLogic | undefined =>
  logicByName(machine).get(source);

/** The name of a child's logic within the machine of its parent. */
export const sourceOfChild = (machine: AnyStateMachine, { src }: AnyActorRef): string => {
  if (typeof src === 'string') return src;
  for (const [name, logic] of logicByName(machine))
    if (logic === src || originalMachines.get(logic) === src) return name;
  return unnamedSource;
};
