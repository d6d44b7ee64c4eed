import type { AnyActorLogic, AnyActorRef, AnyEventObject } from 'xstate';
import { isMachine } from '../definition/machineNames.ts';
import { placeholderKind } from '../definition/placeholder.ts';
import { createRejectionEvent, isPromiseLogic } from './xstatePrivate.ts';

/** Whether the logic is a task or a promise. Unlike activities and callbacks, these finish by themselves. */
export const isTaskLogic = (logic: AnyActorLogic): boolean => {
  const kind = placeholderKind(logic);
  return kind === undefined ? !isMachine(logic) && logic.start !== undefined && isPromiseLogic(logic) : kind === 'task';
};

export const effectFailedType = 'effect.failed';

/** Returns the event that makes a task or a promise fail. */
export const createFailureEvent = (logic: AnyActorLogic, error?: unknown): AnyEventObject =>
  placeholderKind(logic) === 'task' ? { type: effectFailedType, error } : createRejectionEvent(error);

/** An event for a durable job. */
export interface JobEvent {
  readonly pool: string;
  readonly id: string;
  readonly event: AnyEventObject;
}

interface JobLogic {
  /** Whether abandoning the task cancels its job. If that has failed, the cancellation removes its dead letter. */
  readonly cancels: boolean;
  /** Returns what to tell the job of a task that has stopped waiting for it. */
  createAbandonment(id: string, input: unknown, nowMs: number): JobEvent;
  /** Called when the state of the task has ended before its job, or after the task has failed. */
  onAbandoned(task: AnyActorRef): void;
}

const jobLogicSymbol = Symbol('jobLogic');

/** Marks the logic that `fromJob` returns. */
export const withJobLogic = <Logic extends AnyActorLogic>(logic: Logic, jobLogic: JobLogic): Logic =>
  Object.assign(logic, { [jobLogicSymbol]: jobLogic });

export const findJobLogic = (logic: AnyActorLogic): JobLogic | undefined => Reflect.get(logic, jobLogicSymbol);
