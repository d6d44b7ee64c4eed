/** Refuses the parts of a durable definition that could otherwise lose or repeat a side effect. */
import type { AnyStateMachine } from 'xstate';
import { DefinitionError } from '../../options/definitionError.ts';
import { findJobLogic, isTaskLogic } from '../machine/taskLogic.ts';
import { isInlineSource, logicByName, machinesWithin } from '../state/actorSources.ts';

/** @throws DefinitionError if the machine has a task. Call it for a definition without `restore.idempotent`. */
export const requireNoTasks = (actor: string, machine: AnyStateMachine): void => {
  const names = machinesWithin(machine)
    .flatMap((member) => [...logicByName(member)])
    .flatMap(([name, logic]) => (isTaskLogic(logic) && findJobLogic(logic) === undefined ? name : []));
  if (names.length === 0) return;
  const list = [...new Set(names)].map((name) => `'${name}'`).join(', ');
  throw new DefinitionError(
    actor,
    'restore.idempotent',
    `is required, because a restart can interrupt a task (${list}). Write one of these:
  restore: { idempotent: ${names.some(isInlineSource) ? 'true' : `[${list}]`} } // It runs again. List only the tasks that are safe to run twice.
  restore: { idempotent: [] } // It never runs twice: it takes \`onError\` with an unknown outcome, or becomes a dead letter.`,
  );
};
