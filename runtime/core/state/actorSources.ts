/**
 * Maps the logic of child actors to names and back. Logic cannot be stored, so a stored child has only this name,
 * called its *source*, from which the next process finds the logic.
 */
import type { AnyActorLogic, AnyActorRef, AnyStateMachine } from 'xstate';
import { isMachine, stateNodesOf } from '../definition/machineNames.ts';
import { isTaskLogic } from '../machine/taskLogic.ts';
import { builtInActionOf } from '../machine/xstatePrivate.ts';

/** The source of a child whose logic was created or chosen inside a function, where no later process can find it. */
export const unnamedSource = 'inline';

/** Maps each copy of a child machine that the runtime has made to the machine that the user wrote. */
export const originalMachines = new WeakMap<object, AnyStateMachine>();

export const originalOf = (machine: AnyStateMachine): AnyStateMachine =>
  originalMachines.get(machine.root.machine) ?? machine;

/** Whether a source names inline logic by its position in the machine. */
export const isInlineSource = (source: string): boolean => source.startsWith('xstate.');

interface InlineSpawn {
  readonly source: string;
  readonly logic: AnyActorLogic;
  /** The `id` option of the action. */
  readonly id: unknown;
}

/** Returns the `spawnChild` actions with inline logic, which is named after the action's position. */
export const inlineSpawnsOf = (machine: AnyStateMachine): readonly InlineSpawn[] => {
  const spawnsIn = (position: string, actions: readonly unknown[]): readonly InlineSpawn[] =>
    actions
      .flatMap((action) => builtInActionOf(action) ?? [])
      .filter(({ type, src }) => type === 'xstate.spawnChild' && typeof src === 'object')
      .map(({ src, id }, index) => ({ source: `xstate.spawn.${index}.${position}`, logic: src as AnyActorLogic, id }));
  return [
    ...Object.entries(machine.implementations.actions).flatMap(([name, action]) => spawnsIn(name, [action])),
    ...stateNodesOf(machine.root).flatMap(({ id, entry, exit, transitions, always = [] }) => [
      ...spawnsIn(`${id}.entry`, entry),
      ...spawnsIn(`${id}.exit`, exit),
      ...[...transitions, ['always', always] as const].flatMap(([type, branches]) =>
        spawnsIn(
          `${id}.on.${type}`,
          branches.flatMap(({ actions }) => actions),
        ),
      ),
    ]),
  ];
};

const logicByNameCache = new WeakMap<AnyStateMachine, ReadonlyMap<string, AnyActorLogic>>();

/** The registered actors, and the inline logic of `invoke` and `spawnChild`, which is named after its position. */
export const logicByName = (machine: AnyStateMachine): ReadonlyMap<string, AnyActorLogic> => {
  const cached = logicByNameCache.get(machine);
  if (cached !== undefined) return cached;
  const logics = new Map(Object.entries(machine.implementations.actors as Record<string, AnyActorLogic>));
  for (const { source, logic } of inlineSpawnsOf(machine)) logics.set(source, logic);
  // XState itself gives an inline `invoke` this name.
  for (const { id, config } of stateNodesOf(machine.root))
    for (const [index, { src }] of [config.invoke ?? []].flat().entries())
      if (typeof src !== 'string') logics.set(`xstate.invoke.${index}.${id}`, src);
  logicByNameCache.set(machine, logics);
  return logics;
};

/** Returns a machine and all machines that it can start by name, at any depth. */
export const machinesWithin = (machine: AnyStateMachine): readonly AnyStateMachine[] => {
  const machines = new Set([machine]);
  for (const member of machines)
    for (const logic of logicByName(member).values()) if (isMachine(logic)) machines.add(logic);
  return [...machines];
};

/** Returns the names of the tasks of a machine and its child machines, optionally only those that `filter` accepts. */
export const taskNamesOf = (machine: AnyStateMachine, filter = (_logic: AnyActorLogic) => true): readonly string[] =>
  machinesWithin(machine)
    .flatMap((member) => [...logicByName(member)])
    .flatMap(([name, logic]) => (isTaskLogic(logic) && filter(logic) ? name : []));

export const findLogic = (machine: AnyStateMachine, source: string): AnyActorLogic | undefined =>
  logicByName(machine).get(source);

/** The name of a child's logic within the machine of its parent. */
export const sourceOfChild = (machine: AnyStateMachine, { src }: AnyActorRef): string => {
  if (typeof src === 'string') return src;
  for (const [name, logic] of logicByName(machine))
    if (logic === src || originalMachines.get(logic) === src) return name;
  return unnamedSource;
};
