/**
 * Decides what happens to the task, timer or schedule that caused a crash. The restarted actor resumes from the last good
 * state, in which the cause is still pending. Left as it is, it would repeat a side effect and crash the actor
 * endlessly.
 */
import type { AnyActorRef, AnyEventObject } from 'xstate';
import { isMachine } from '../definition/machineNames.ts';
import { placeholderKind } from '../definition/placeholder.ts';
import { errorCode } from '../errors.ts';
import { recordOf } from '../machine/taskRecord.ts';
import { createErrorEvent, isPromiseResult, logicOf } from '../machine/xstatePrivate.ts';
import { type Envelope, internalEnvelope } from '../messaging/envelope.ts';
import { pathOf } from './actorRefs.ts';
import { type CapturedChild, type CapturedDelay, type CapturedState, isActive, isIdempotent } from './capturedState.ts';
import type { MachineState } from './machineState.ts';
import { shortErrorText } from './pendingWork.ts';
import { nextRetry, type RestoreOptions } from './restore.ts';
import { planTaskRetry } from './taskRetries.ts';
import { sourceOfTask } from './taskSlots.ts';

/** What triggered a dispatch: an event between two actors, or the restart of the child `target` during a restore. */
export interface DispatchCause {
  readonly source?: AnyActorRef | undefined;
  readonly target: AnyActorRef;
  readonly event?: AnyEventObject;
  readonly isScheduled?: boolean;
  readonly step?: 'interrupt' | 'restart';
  /** Undoes the changes that a handler has made to a timer's event. */
  readonly resetEvent?: (() => void) | undefined;
}

export interface Crash {
  readonly error: unknown;
  readonly cause: DispatchCause;
  /** The last event that the root machine began to handle in this dispatch. */
  readonly handling: AnyEventObject | undefined;
  /** Whether the new state could not be stored. Repeating the dispatch would fail in the same way. */
  readonly isUnstorable: boolean;
  /** Whether a dead letter could be stored now. Otherwise a failing timer stays in the state, and is retried. */
  readonly hasSpaceForDeadLetter: boolean;
  readonly nowMs: number;
}

export interface CrashRecoveryPlan {
  /** The last good state, without a timer that has become a dead letter. */
  readonly captured: CapturedState;
  readonly deadLetter?: Envelope;
  /** Set if the task or timer has had its last attempt. */
  readonly abandoned?: { readonly work: string; readonly attempts: number };
}

/**
 * How many times a timer whose handler crashes is fired. With backoff, this spans about a minute, which outlasts a
 * short outage.
 */
const timerAttemptsMax = 8;

/**
 * Finds the timer or task that caused a crash, and records whether it is retried or abandoned. Returns
 * undefined if an external event is to blame, because such an event is not repeated.
 */
export const planCrashRecovery = (
  state: MachineState,
  captured: CapturedState,
  crash: Crash,
  restore: RestoreOptions = {},
): CrashRecoveryPlan | undefined => {
  const { cause, nowMs } = crash;
  cause.resetEvent?.();
  const timer = findFailedTimer(state, captured, cause);
  if (timer !== undefined) return planTimerRetry(state, captured, timer, crash);
  const child = captured.children.find(
    (candidate) => isRunningTask(candidate) && (candidate.actor === cause.source || candidate.actor === cause.target),
  );
  if (child === undefined) return undefined;
  const { actor } = child;
  const record = recordOf(actor);
  const lastRetry = record.retry;
  const error = shortErrorText(crash.error);
  // The task's own error counts, even if its `onError` transition has thrown another one.
  const taskError = actor.getSnapshot().error ?? crash.error;
  // `retriesErrors` applies only to an error that `onError` can handle instead.
  const plan = planTaskRetry(record, taskError, nowMs, { ...restore, retriesErrors: true });
  const taskRetry = { ...plan.retry, error };
  const mayRetry = plan.mayRetry && isIdempotent(child, captured, restore.idempotent ?? []);
  const recovery = chooseRecovery(child, crash, mayRetry);
  const deadLetter = deadLetterOf(child, crash);
  if (recovery === 'report' || recovery === 'drop') {
    const sizeField = errorCode(crash.error) === 'STATE_TOO_LARGE' && ({ isTooLarge: true } as const);
    state.markFailed(captured, child, recovery, { letter: deadLetter.event.type, retry: taskRetry, ...sizeField });
    return { captured, deadLetter, abandoned: { work: sourceOfTask(actor), attempts: taskRetry.failures } };
  }
  const retry = recovery === 'retry' ? taskRetry : { ...nextRetry(lastRetry, nowMs), error };
  record.retry = retry;
  // A subscription is retried indefinitely, so only the first of its consecutive failures becomes a dead letter.
  return recovery === 'retry' || retry.failures > 1 ? { captured } : { captured, deadLetter };
};

/** Returns the timer that caused a dispatch. The occurrence of a schedule is converted to a timer that is due. */
const findFailedTimer = (
  state: MachineState,
  { delayed }: CapturedState,
  { event, source, isScheduled }: DispatchCause,
): CapturedDelay | undefined =>
  event !== undefined && isScheduled
    ? state.createDueTimer(`every.${event.type}.${event.atMs}`, event)
    : delayed.find(({ send }) => send.event === event && send.source === source);

const planTimerRetry = (
  state: MachineState,
  captured: CapturedState,
  timer: CapturedDelay,
  { error, isUnstorable, hasSpaceForDeadLetter, nowMs }: Crash,
): CrashRecoveryPlan => {
  const { event, target } = timer.send;
  const deadLetter = internalEnvelope(event, pathOf(target));
  const { delayed } = captured;
  const retry = { ...nextRetry(state.timerRetries.get(event), nowMs), error: shortErrorText(error) };
  const abandoned = { work: event.type, attempts: retry.failures };
  state.timerRetries.set(event, retry);
  if (hasSpaceForDeadLetter && (isUnstorable || retry.failures >= timerAttemptsMax))
    return { captured: { ...captured, delayed: delayed.filter((delay) => delay !== timer) }, deadLetter, abandoned };
  return { captured: delayed.includes(timer) ? captured : { ...captured, delayed: [...delayed, timer] } };
};

/** Returns the event to store for a task that has crashed its actor, so that an operator can resend it. */
const deadLetterOf = ({ actor, path }: CapturedChild, { error, cause, handling, isUnstorable }: Crash): Envelope => {
  const failure = createErrorEvent(path[0] ?? actor.id, error);
  if (isUnstorable) return internalEnvelope(failure);
  // The root machine never sees the event that a subscription sends to a child machine.
  if (path.length > 1 && cause.source === actor && cause.event?.type.startsWith('xstate.') === false)
    return internalEnvelope(cause.event, pathOf(cause.target));
  const { status, output } = actor.getSnapshot();
  // If a nested task succeeded and its child machine then crashed, the root sees only the child's error. Store the
  // task's result as the dead letter instead, so that resending it continues the workflow.
  const isResultLost = status === 'done' && path.length > 1 && handling?.type === failure.type;
  if (isResultLost) return internalEnvelope({ type: `xstate.done.actor.${path.join('/')}`, output }, path.slice(0, -1));
  return internalEnvelope(handling ?? failure);
};

const isRunningTask = (child: CapturedChild): boolean => isActive(child) && !isMachine(logicOf(child.actor));

/**
 * Decides what happens to the child after the restart. `retry` and `resubscribe` run it again. `report` sends an
 * `InterruptedError` to its `onError`. `drop` does neither, because the machine has already received the child's error.
 */
const chooseRecovery = (
  { actor }: CapturedChild,
  crash: Crash,
  mayRetry: boolean,
): 'retry' | 'resubscribe' | 'report' | 'drop' => {
  const { cause, error, isUnstorable } = crash;
  if (cause.step === 'interrupt') return 'drop';
  if (isUnstorable) return 'report';
  const snapshot = actor.getSnapshot();
  const hasResult =
    placeholderKind(logicOf(actor)) === 'task' || isPromiseResult(cause.event) || snapshot.status === 'done';
  if (!hasResult) return 'resubscribe';
  if (mayRetry) return 'retry';
  return snapshot.status === 'error' && Object.is(snapshot.error, error) ? 'drop' : 'report';
};
