/**
 * Decides what resending the dead letter of a task or a timer does to a running machine. The decision is a `Repair`:
 * either the failed task runs again, or the event is delivered to the machine that is still waiting for it.
 */
import type { AnyActorRef, AnyEventObject, AnyMachineSnapshot } from 'xstate';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import { isMachine } from '../definition/machineNames.ts';
import { findRecord } from '../machine/taskRecord.ts';
import {
  afterEventPrefix,
  handlesErrorEvent,
  hasActiveTransition,
  hasStateId,
  isEventHandled,
  isInvokedChild,
  logicOf,
  parentActorOf,
  selectsTransition,
  stopChildSilently,
} from '../machine/xstatePrivate.ts';
import type { ActorPath } from './actorRefs.ts';
import { sourceOfChild } from './actorSources.ts';
import { type CapturedChild, type CapturedState, isActive, isIdempotent } from './capturedState.ts';
import type { MachineState } from './machineState.ts';
import { reinvoke } from './restoration.ts';
import type { IdempotentTasks } from './restore.ts';
import { taskEventPrefix } from './storedTree.ts';

/** Called for each task just before it starts again. */
type RerunListener = (task: AnyActorRef) => void;

export type Repair =
  /** Starts the failed tasks again, and returns false if none could be started. */
  | { readonly rerun: (onRerun: RerunListener) => boolean }
  /** Delivers the event to `target`. If it is the result of a task, `completedTask` is marked as done first. */
  | { readonly target: AnyActorRef; readonly event: AnyEventObject; readonly completedTask?: AnyActorRef | undefined };

export interface RepairOptions {
  readonly root: AnyActorRef;
  readonly state: MachineState;
  /** See `Envelope.receiver`. */
  readonly receiver: ActorPath | undefined;
  readonly idempotent: IdempotentTasks;
  /** Whether to find the task by the id in the event type. True for an event that is not a stored dead letter. */
  readonly matchesById: boolean;
}

/** Carries out a repair, and returns what it did. */
export const applyRepair = (repair: Repair, onRerun: RerunListener): EventReport['effect'] => {
  if ('rerun' in repair) return repair.rerun(onRerun) ? 'rerun' : 'unhandled';
  if (!selectsTransition(repair.target.getSnapshot(), repair.event)) return 'rejected';
  if (repair.completedTask !== undefined) stopChildSilently(repair.completedTask, { status: 'done' });
  repair.target.send(repair.event);
  return 'transition';
};

/** Splits the event type of a child's result into `done` or `error`, and the child's id. */
const resultPattern = /^xstate\.(done|error)\.actor\.(.+)$/s;

/** Plans what a resent dead letter does. Returns undefined if the machine is no longer waiting for this event. */
export const planRepair = (event: AnyEventObject, options: RepairOptions): Repair | undefined => {
  const { root, state } = options;
  const captured = state.capture(undefined);
  if (captured === undefined) return undefined;
  const failedTasks = captured.children.filter(({ snapshot }) => snapshot.status === 'error');
  const tasksForDeadLetter = failedTasks.filter(({ actor }) => findRecord(actor)?.failure?.letter === event.type);
  // Releases up to 0.5 did not record which dead letter belongs to a task, so their tasks are matched by id.
  const tasksMatchableById = failedTasks.filter(
    ({ actor }) => options.matchesById || findRecord(actor)?.failure === undefined,
  );
  if (event.type.startsWith(taskEventPrefix) && !isEventHandled(captured.snapshot, event.type))
    return planRerun(tasksForDeadLetter, captured, options);
  const [, outcome, storedId = ''] = resultPattern.exec(event.type) ?? [];
  if (outcome === undefined) return planDelivery(event, captured, options);
  const tasks =
    tasksForDeadLetter.length > 0
      ? tasksForDeadLetter
      : tasksMatchableById.filter(({ path }) => path[0] === storedId || path.join('/') === storedId);
  const [task] = tasks;
  // The event is the result of either the task itself or its top-level ancestor. Rebuild the event type from that
  // actor's current id, which a migration may have changed.
  const isResultOfTask = outcome === 'done' && storedId.split('/').length === task?.path.join('/').split('/').length;
  const target = (isResultOfTask && task.parent?.actor) || root;
  const actorId = task?.path.at(isResultOfTask ? -1 : 0) ?? storedId;
  const currentEvent = { ...event, type: `xstate.${outcome}.actor.${actorId}`, actorId };
  if (outcome === 'error' && !handlesErrorEvent(captured.snapshot, currentEvent))
    return planRerun(tasks, captured, options, 1);
  // Do not deliver an old result if the child is running again: its state was re-entered, and it will produce its own
  // result.
  const isSuperseded = task === undefined && captured.snapshot.children[actorId]?.getSnapshot().status === 'active';
  if (isSuperseded || !hasActiveTransition(target.getSnapshot(), currentEvent.type)) return undefined;
  return { target, event: currentEvent, completedTask: isResultOfTask ? task.actor : undefined };
};

/**
 * Plans to deliver an event to its receiver, if that is still waiting for it. For an old dead letter without a receiver,
 * the root machine is preferred. Otherwise, exactly one child machine must handle the event.
 */
const planDelivery = (event: AnyEventObject, captured: CapturedState, options: RepairOptions): Repair | undefined => {
  const { root, receiver } = options;
  const hasPendingTimer = (actor: AnyActorRef): boolean =>
    event.type.startsWith(afterEventPrefix) &&
    captured.delayed.some(({ send }) => send.source === actor && send.event.type === event.type);
  const machines = captured.children.filter((child) => isActive(child) && isMachine(logicOf(child.actor)));
  const [target, secondTarget] = [root, ...machines.map(({ actor }) => actor)]
    .filter((actor) => receiver === undefined || hasPath(actor, receiver))
    .filter((actor) => hasActiveTransition(actor.getSnapshot(), event.type) && !hasPendingTimer(actor));
  return target === root || (target !== undefined && secondTarget === undefined) ? { target, event } : undefined;
};

/** The default id of an invoked child, `<index>.<state id>`, changes when a later version renames that state. */
const hasPath = (actor: AnyActorRef, path: ActorPath): boolean => {
  const parent = parentActorOf(actor);
  const id = path.at(-1);
  if (parent === undefined || id === undefined) return parent === id;
  const { machine } = parent.getSnapshot() as AnyMachineSnapshot;
  const [, index = '', stateId = ''] = /^(\d+\.)(.+)$/s.exec(id) ?? [];
  const isRenamed = index !== '' && !hasStateId(machine, stateId) && actor.id.startsWith(index);
  return (
    (actor.id === id || (isRenamed && isInvokedChild(parent.getSnapshot(), actor.id))) &&
    hasPath(parent, path.slice(0, -1))
  );
};

/** Plans to start at most `limit` of the failed tasks again. Returns undefined if none may run. */
const planRerun = (
  failedTasks: readonly CapturedChild[],
  captured: CapturedState,
  { root, idempotent }: RepairOptions,
  limit = failedTasks.length,
): Repair | undefined => {
  // A task that succeeded, but whose result was lost, must not repeat its effect unless that is safe.
  const mayRun = (task: CapturedChild): boolean =>
    findRecord(task.actor)?.failure?.isIncomplete === true || isIdempotent(task, captured, idempotent);
  const tasks = failedTasks.filter(mayRun).slice(0, limit);
  const start = ({ actor, parent }: CapturedChild, onRerun: RerunListener): boolean => {
    const owner = parent?.actor ?? root;
    const failure = findRecord(actor)?.failure;
    const src = sourceOfChild((owner.getSnapshot() as AnyMachineSnapshot).machine, actor);
    const task = reinvoke({ owner, actor }, failure?.hasInput ? { src, input: () => failure.input } : undefined);
    if (task === undefined) return false;
    onRerun(task);
    task.start();
    return true;
  };
  return tasks.length === 0
    ? undefined
    : { rerun: (onRerun) => tasks.map((task) => start(task, onRerun)).includes(true) };
};
