/**
 * The supervision rules (OTP `supervisor`) as a state machine without I/O. `decide` updates the state and returns the
 * actions to perform, so `explain` can run the same rules on a copy.
 *
 * An input first changes the desired state: which children should run, and which must stop first. `advance` then takes
 * the next step towards it. As in OTP, children stop in reverse order and start in order, one at a time. A failed
 * restart is an ordinary input, so a supervisor in a restart loop stays responsive and can be stopped (OTP
 * `try_again_restart`).
 *
 * In a child's state, `wanted` means that it should be running, and `recycle` that it must stop and start again. A
 * child's group is the set of siblings that the strategy restarts with it. A remedy is the reaction that a failure rule
 * selects. An incarnation is the number of one run of a child. The restarts of a bulkhead child do not count against
 * its supervisor's restart intensity.
 */

import type { Isolation } from '../core/child/child.ts';
import { type ExitReason, isAbnormal } from '../core/child/exitReason.ts';
import { backoffDelayMs } from '../options/backoff.ts';
import { applyCommand } from './commands.ts';
import type {
  ChildState,
  FailureRule,
  InputContext,
  Remedy,
  SupervisorAction,
  SupervisorInput,
  SupervisorPhase,
} from './model.ts';
import {
  countExpiredRestarts,
  isRunning,
  markDown,
  removeChild,
  restartGroupOf,
  type SupervisorState,
  withoutBackoff,
} from './state.ts';

type Actions = readonly SupervisorAction[];
const noActions: Actions = [];

export const decide = (state: SupervisorState, input: SupervisorInput, context: InputContext): Actions => {
  if (state.phase === 'stopped') return noActions;
  const actions = [...applyInput(state, input, context), ...advance(state)];
  state.phase = computePhase(state);
  return actions;
};

const computePhase = ({ phase, children }: SupervisorState): SupervisorPhase => {
  if (phase === 'stopping' || phase === 'stopped') return phase;
  if (children.isSettled) return 'running';
  // The startup phase ends once every child has started once, so a child in a restart loop does not delay the tree.
  const isInStartup = children.toStartFirst.size + children.counts.startingFirst > 0;
  return phase === 'starting' && isInStartup ? 'starting' : 'restarting';
};

/** Applies an input to the desired state, before `advance` takes the next step. */
export const applyInput = (state: SupervisorState, input: SupervisorInput, context: InputContext): Actions => {
  switch (input.type) {
    case 'start':
      return noActions;
    case 'shutdown':
      if (state.phase !== 'stopping') beginStop(state, { type: 'shutdown' });
      return noActions;
    case 'child.started':
      return handleStarted(state, input, context);
    case 'child.ignored':
      return handleDeclined(state, input, context);
    case 'child.exited':
      return handleExited(state, input, context);
    case 'backoff.ended': {
      const child = currentChild(state, input, 'waiting');
      if (child !== undefined) state.children.put(withoutBackoff(child));
      return noActions;
    }
    case 'shutdown.overdue':
      return currentChild(state, input, 'stopping') === undefined ? noActions : [{ ...input, type: 'kill' }];
    default:
      return applyCommand(state, input);
  }
};

type IncarnationId = { readonly id: string; readonly incarnation: number };

/** Returns the child, unless the input refers to an older incarnation or is out of date. */
const currentChild = (
  { children }: SupervisorState,
  { id, incarnation }: IncarnationId,
  status: ChildState['status'],
): ChildState | undefined => {
  const child = children.get(id);
  return child?.incarnation === incarnation && child.status === status ? child : undefined;
};

// ── A child started ─────────────────────────────────────────────────────────

const handleStarted = (state: SupervisorState, target: IncarnationId, { nowMs }: InputContext): Actions => {
  const child = currentChild(state, target, 'starting');
  if (child !== undefined) state.children.put({ ...child, status: 'up', upSinceMs: nowMs, ifStartFails: 'restart' });
  return noActions;
};

/**
 * Handles a declined start (OTP `ignore`), which is neither a success nor a failure. If a restart was requested in the
 * meantime, the child starts again. A child that declines after it was told to stop counts as stopped.
 */
const handleDeclined = (state: SupervisorState, target: IncarnationId, context: InputContext): Actions => {
  if (state.children.get(target.id)?.status === 'stopping')
    return handleExited(state, { ...target, type: 'child.exited', reason: { type: 'normal' } }, context);
  const child = currentChild(state, target, 'starting');
  if (child === undefined) return noActions;
  const wanted = child.wanted && child.recycle;
  return markDown(state, { ...child, status: 'down', wanted, recycle: false, ignored: true, ifStartFails: 'restart' });
};

// ── A child exited ──────────────────────────────────────────────────────────

/** A child's state before and after its exit, and the exit reason. */
interface ExitedChild {
  readonly beforeExit: ChildState;
  readonly afterExit: ChildState;
  readonly reason: ExitReason;
}

const handleExited = (
  state: SupervisorState,
  { id, incarnation, reason }: Extract<SupervisorInput, { type: 'child.exited' }>,
  context: InputContext,
): Actions => {
  const beforeExit = state.children.get(id);
  if (beforeExit === undefined || beforeExit.incarnation !== incarnation || !isRunning(beforeExit)) return noActions;
  const afterExit: ChildState = {
    ...beforeExit,
    status: 'down',
    recycle: false,
    upSinceMs: undefined,
    lastExit: reason,
  };
  const exitedChild: ExitedChild = { beforeExit, afterExit, reason };
  if (wasStopRequested(beforeExit)) return [...reportAbnormalStop(exitedChild), ...markDown(state, afterExit)];
  if (!hasFailedToStart(exitedChild)) return handleUnrequestedExit(state, exitedChild, context);
  switch (beforeExit.ifStartFails) {
    case 'restart':
      return handleUnrequestedExit(state, exitedChild, context);
    case 'give up':
      if (beforeExit.rules.isBulkhead === true) return handleUnrequestedExit(state, exitedChild, context);
      // As in OTP, if a static child fails its first start, the supervisor stops the other children in reverse order
      // and exits.
      return selectRemedy(beforeExit, reason) === 'stop'
        ? handlePermanentExit(state, exitedChild)
        : escalate(state, exitedChild, reason);
    case 'discard':
      return [reportAction(exitedChild, 'discard'), ...removeChild(state, afterExit)];
    case 'stay down':
      return [reportAction(exitedChild, 'stay down'), ...markDown(state, { ...afterExit, wanted: false })];
  }
};

/** A child that finishes normally while starting has not failed. */
const hasFailedToStart = ({ beforeExit, reason }: ExitedChild): boolean =>
  beforeExit.status === 'starting' && reason.type !== 'normal';

/**
 * Whether the child was meant to stop, by command or with its group or supervisor. Such an exit affects no other child.
 */
const wasStopRequested = ({ status, recycle, wanted }: ChildState): boolean =>
  status === 'stopping' || recycle || !wanted;

/** Reports a child that exited abnormally while it was being stopped. */
const reportAbnormalStop = (exitedChild: ExitedChild): Actions => {
  const { afterExit, reason } = exitedChild;
  const wasKilled = afterExit.rules.shutdown === 'kill' && reason.type === 'killed';
  return wasKilled || !isAbnormal(reason)
    ? noActions
    : [reportAction(exitedChild, afterExit.wanted ? 'restart' : 'stay down')];
};

const handleUnrequestedExit = (state: SupervisorState, exitedChild: ExitedChild, context: InputContext): Actions => {
  const remedy = selectRemedy(exitedChild.beforeExit, exitedChild.reason);
  if (remedy === 'escalate') return escalate(state, exitedChild, exitedChild.reason);
  if (remedy === 'stop' || !shouldRestart(exitedChild)) return handlePermanentExit(state, exitedChild);
  return restart(state, exitedChild, remedy === 'resume', context);
};

/**
 * Returns whether the child's restart type calls for a restart. A failed start counts as abnormal, whatever its exit
 * reason.
 */
const shouldRestart = (exitedChild: ExitedChild): boolean => {
  const { restart: type } = exitedChild.beforeExit.rules;
  return (
    type === 'permanent' || (type === 'transient' && (isAbnormal(exitedChild.reason) || hasFailedToStart(exitedChild)))
  );
};

/** Leaves an exited child down. If it is significant, this may shut the supervisor down too. */
const handlePermanentExit = (state: SupervisorState, exitedChild: ExitedChild): Actions => {
  const removalActions = markDown(state, { ...exitedChild.afterExit, wanted: false, ifStartFails: 'restart' });
  if (!triggersAutoShutdown(state, exitedChild.beforeExit))
    return [reportAction(exitedChild, 'stay down'), ...removalActions];
  beginStop(state, { type: 'shutdown' });
  return [reportAction(exitedChild, 'end group'), ...removalActions];
};

/**
 * OTP `do_auto_shutdown`: the supervisor shuts down when the first (`any`) or last (`all`) significant child exits by
 * itself.
 */
const triggersAutoShutdown = (
  { rules: { autoShutdown }, children }: SupervisorState,
  { rules }: ChildState,
): boolean => {
  if (!rules.significant || autoShutdown === 'never') return false;
  const isStillActive = ({ rules: siblingRules, status, wanted }: ChildState) =>
    siblingRules.significant && (wanted || status !== 'down');
  return autoShutdown === 'any' || ![...children].some(isStillActive);
};

/** Makes the supervisor stop its other children and exit, so that its own supervisor handles the failure. */
const escalate = (state: SupervisorState, exitedChild: ExitedChild, exitReason: ExitReason): Actions => {
  state.children.put(exitedChild.afterExit);
  beginStop(state, exitReason);
  return [reportAction(exitedChild, 'give up')];
};

/** Marks all children for stopping. If this is called more than once, the first exit reason wins. */
const beginStop = (state: SupervisorState, exitReason: ExitReason): void => {
  state.phase = 'stopping';
  state.exit ??= exitReason;
  for (const child of state.children) state.children.put({ ...withoutBackoff(child), wanted: false });
};

// ── Restarting ──────────────────────────────────────────────────────────────

/** Restarts a child and its group. Each attempt counts once against the restart intensity, even if it fails. */
const restart = (state: SupervisorState, exitedChild: ExitedChild, resume: boolean, context: InputContext): Actions => {
  const { beforeExit, afterExit, reason } = exitedChild;
  const { id } = beforeExit.rules;
  if (beforeExit.rules.isBulkhead !== true && countRestart(state, context) > state.rules.intensity)
    return escalate(state, exitedChild, { type: 'shutdown', gaveUp: { id, reason } });
  const failures = consecutiveFailures(beforeExit, context);
  const delayMs = backoffDelayMs(beforeExit.rules.backoff, failures, context.fraction);
  // A failed start is never retried synchronously, so that a command can break the loop.
  const needsBackoff = delayMs > 0 || beforeExit.status === 'starting';
  const group = restartGroupOf(state, beforeExit).filter(({ wanted }) => wanted || state.rules.keepsStopped !== true);
  state.children.put({
    ...afterExit,
    failures,
    restarts: beforeExit.restarts + 1,
    isolation: isAbnormal(reason) ? isolationForRestart(beforeExit, failures) : beforeExit.isolation,
    ifStartFails: 'restart',
    resume,
    status: needsBackoff ? 'waiting' : 'down',
  });
  for (const member of group) state.children.put(markForGroupRestart(member));
  const removals = group.filter(isUnstartedTemporary).flatMap((member) => removeChild(state, member));
  const backoffActions: Actions = needsBackoff
    ? [{ type: 'waitBackoff', id, incarnation: beforeExit.incarnation, delayMs }]
    : noActions;
  return [reportAction(exitedChild, 'restart'), ...backoffActions, ...removals];
};

/**
 * Records a restart and returns the number of restarts in the sliding window, whose boundary is inclusive (OTP
 * `add_restart`).
 */
const countRestart = (state: SupervisorState, { nowMs }: InputContext): number => {
  state.restartTimes.splice(0, countExpiredRestarts(state, nowMs));
  return state.restartTimes.push(nowMs);
};

/**
 * Marks a group member for a restart, even if it had exited or was stopped by command (OTP `start_children` starts all
 * members). A temporary child is not restarted, and a child in backoff keeps waiting.
 */
const markForGroupRestart = (child: ChildState): ChildState => {
  if (child.rules.restart === 'temporary') return isRunning(child) ? { ...child, wanted: false } : child;
  const enabledChild = child.wanted ? child : { ...child, wanted: true, ifStartFails: 'restart' as const };
  return isRunning(child) ? { ...enabledChild, recycle: true } : enabledChild;
};

/**
 * Whether this is a temporary child that was added but never started. As in OTP, a restart of its siblings removes it.
 */
const isUnstartedTemporary = ({ rules, status, wanted }: ChildState): boolean =>
  rules.restart === 'temporary' && status === 'down' && !wanted;

// ── Failure rules and backoff ───────────────────────────────────────────────

/** The first matching failure rule decides. A normal exit is not a failure. */
const selectRemedy = ({ rules }: ChildState, reason: ExitReason): Remedy =>
  (isAbnormal(reason) ? rules.failures.find((rule) => matchesFailureRule(rule, reason)) : undefined)?.remedy ??
  'restart';

const matchesFailureRule = ({ states, events, codes, reasons }: FailureRule, reason: ExitReason): boolean => {
  const error = reason.type === 'error' ? reason : undefined;
  const crashLocation = 'at' in reason ? reason.at : undefined;
  return (
    (reasons === undefined || reasons.includes(reason.type)) &&
    (codes === undefined || (error !== undefined && codes.includes(error.code))) &&
    (events === undefined || (crashLocation !== undefined && events.includes(crashLocation.event))) &&
    (states === undefined ||
      (crashLocation !== undefined && states.some((state) => isStateOrSubstate(crashLocation.state, state))))
  );
};

/**
 * Returns whether a state text is `state` or one of its substates. Nested states are written `a.b`, and parallel states
 * `a(b | c)`.
 */
const isStateOrSubstate = (text: string, state: string): boolean =>
  text === state || text.startsWith(`${state}.`) || text.startsWith(`${state}(`);

/** Returns the number of consecutive failures, including this one. The count resets after `resetAfterMs` of uptime. */
const consecutiveFailures = ({ upSinceMs, failures, rules }: ChildState, { nowMs }: InputContext): number => {
  const wasStable = upSinceMs !== undefined && nowMs - upSinceMs >= rules.backoff.resetAfterMs;
  return wasStable ? 1 : failures + 1;
};

const strongerIsolation: Readonly<Record<Isolation, Isolation>> = {
  inline: 'thread',
  thread: 'process',
  process: 'process',
};

/**
 * Returns the isolation for the next start. A child that keeps failing is promoted to a stronger isolation, until it is
 * started by command.
 */
const isolationForRestart = ({ rules, isolation }: ChildState, failures: number): Isolation =>
  rules.promoteAfter !== undefined && failures % rules.promoteAfter === 0 ? strongerIsolation[isolation] : isolation;

type ReportAction = Extract<SupervisorAction, { type: 'report' }>;

const reportAction = ({ beforeExit, reason }: ExitedChild, next: ReportAction['next']): ReportAction => ({
  type: 'report',
  id: beforeExit.rules.id,
  reason,
  next,
});

// ── The next steps ──────────────────────────────────────────────────────────

/**
 * Returns the next start and stop actions. Group members stop in reverse order and start in order, one at a time.
 * Independent children (`one_for_one`, `dynamic`) restart without waiting for each other; with `one_for_one`, only the
 * initial startup and the shutdown are ordered.
 */
const advance = (state: SupervisorState): Actions => {
  const { phase, rules, children } = state;
  if (rules.strategy === 'dynamic' || (rules.strategy === 'one_for_one' && phase !== 'stopping'))
    return advanceIndependently(state);
  const { toStop, counts } = children;
  if (counts.stopping > 0) return noActions;
  if (toStop.last !== undefined) return [markStopping(state, toStop.last)];
  if (phase === 'stopping') return finishStop(state);
  const nextChild = counts.starting > 0 ? undefined : firstToStart(state);
  return nextChild === undefined ? noActions : [markStarting(state, nextChild)];
};

const advanceIndependently = (state: SupervisorState): Actions => {
  const { toStop, toStart, toStartFirst, counts } = state.children;
  if (state.phase === 'stopping' && counts.running === 0) return finishStop(state);
  const nextInitialChild = counts.startingFirst === 0 ? toStartFirst.first : undefined;
  if (toStop.size + toStart.size === 0 && nextInitialChild === undefined) return noActions;
  const childrenToStart = nextInitialChild === undefined ? toStart.all() : [...toStart.all(), nextInitialChild];
  return [
    ...toStop.all().map((child) => markStopping(state, child)),
    ...childrenToStart.map((child) => markStarting(state, child)),
  ];
};

const finishStop = (state: SupervisorState): Actions => {
  state.phase = 'stopped';
  return [{ type: 'exit', reason: state.exit ?? { type: 'shutdown' } }];
};

/**
 * Returns the earliest child that may start now. A child in backoff blocks the later children with `rest_for_one`, and
 * all children with `one_for_all`.
 */
const firstToStart = ({ rules, children }: SupervisorState): ChildState | undefined => {
  const nextChildToRestart = children.toStart.first;
  const firstStart = children.toStartFirst.first;
  const nextChild =
    nextChildToRestart === undefined || (firstStart !== undefined && firstStart.position < nextChildToRestart.position)
      ? firstStart
      : nextChildToRestart;
  const firstInBackoff = children.waiting.first;
  if (nextChild === undefined || firstInBackoff === undefined) return nextChild;
  return rules.strategy === 'rest_for_one' && nextChild.position < firstInBackoff.position ? nextChild : undefined;
};

const markStarting = (state: SupervisorState, child: ChildState): SupervisorAction => {
  const { rules, isolation, resume } = child;
  const incarnation = child.incarnation + 1;
  state.children.put({ ...child, status: 'starting', incarnation, resume: false, ignored: false });
  return { type: 'start', id: rules.id, incarnation, isolation, resume };
};

const markStopping = (state: SupervisorState, child: ChildState): SupervisorAction => {
  const { rules, incarnation } = child;
  const { id, shutdown } = rules;
  state.children.put({ ...child, status: 'stopping' });
  if (shutdown === 'kill') return { type: 'kill', id, incarnation };
  return { type: 'stop', id, incarnation, deadlineMs: shutdown === 'infinity' ? undefined : shutdown };
};
