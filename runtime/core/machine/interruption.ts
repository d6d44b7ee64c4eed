/**
 * Lets an operator end a task that hangs. The request is an internal event, so it reaches the actor in any process or
 * thread by the same route as a resent dead letter, and no caller can forge it.
 */
import type { AnyActorRef } from 'xstate';
import { InterruptedError } from '../errors.ts';
import { pathOf } from '../state/actorRefs.ts';
import { sourceOfTask } from '../state/taskSlots.ts';
import { createFailureEvent } from './taskLogic.ts';
import { logicOf } from './xstatePrivate.ts';

export const interruptType = 'isochron.interrupt';

/** Returns the task with this path, or the only one with this name. */
export const findTask = (tasks: readonly AnyActorRef[], pathOrName: string): AnyActorRef | undefined => {
  const namedTasks = tasks.filter((task) => sourceOfTask(task) === pathOrName);
  return (
    tasks.find((task) => pathOf(task).join('/') === pathOrName) ?? (namedTasks.length === 1 ? namedTasks[0] : undefined)
  );
};

/** Aborts a task's signal, and makes the task fail. Call it in a dispatch. */
export const interruptTask = (task: AnyActorRef): void => {
  const logic = logicOf(task);
  // XState aborts a promise's signal only on this event. The resulting snapshot is discarded.
  logic.transition(task.getSnapshot(), { type: 'xstate.stop' }, { self: task, system: task.system } as never);
  task.send(createFailureEvent(logic, new InterruptedError(task.id, sourceOfTask(task), 'by an operator')));
};
