import type { AnyActorLogic } from 'xstate';
import { isMachine } from '../definition/machineNames.ts';
import { placeholderKind } from '../definition/placeholder.ts';
import { isPromiseLogic } from './xstatePrivate.ts';

/** Whether the logic is a task or a promise. Unlike activities and callbacks, these finish by themselves. */
export const isTaskLogic = (logic: AnyActorLogic): boolean => {
  const kind = placeholderKind(logic);
  return kind === undefined ? !isMachine(logic) && logic.start !== undefined && isPromiseLogic(logic) : kind === 'task';
};
