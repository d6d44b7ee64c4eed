/** Warns when the failure or the interruption of a task meets a risky default. */
import type { AnyActorRef, AnyEventObject } from 'xstate';
import { warnAboutDefault } from '../../options/riskyDefaults.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { InterruptedError } from '../errors.ts';
import { isTaskLogic } from '../machine/taskLogic.ts';
import { findRecord } from '../machine/taskRecord.ts';
import { hasActiveTransition, logicOf, parentActorOf } from '../machine/xstatePrivate.ts';
import { defaultTaskAttempts } from './crashRecovery.ts';
import { isIdempotentTask } from './taskSlots.ts';

/** Called before a child's error event reaches its parent. */
export const warnAboutFailedTask = (
  { name, restore = {} }: AnyDefinition,
  task: AnyActorRef,
  event: AnyEventObject,
): void => {
  const { idempotent, attempts = defaultTaskAttempts, retriesErrors, backoff } = restore;
  if (event.error instanceof InterruptedError) return;
  if (attempts === 1 || !isTaskLogic(logicOf(task)) || !isIdempotentTask(task, idempotent)) return;
  const isLastAttempt = (findRecord(task)?.retry?.failures ?? 0) + 1 >= attempts;
  if (isLastAttempt && backoff === undefined) warnAboutDefault('defineActor.restore.backoff', name);
  if (
    !isLastAttempt &&
    retriesErrors === undefined &&
    hasActiveTransition(parentActorOf(task)?.getSnapshot(), event.type)
  )
    warnAboutDefault('defineActor.restore.retriesErrors', name);
};

/** Called when an interrupted child takes an `onError` transition. */
export const warnAboutInterruptedTask = ({ name, durable, restore }: AnyDefinition): void => {
  if (durable !== undefined && restore?.idempotent === undefined)
    warnAboutDefault('defineActor.restore.idempotent', name);
};
