/**
 * The supervision rules (OTP `supervisor`) as a state machine without I/O. `decide` updates the state and returns the
 * actions to perform, so `explain` can run the same rules on a copy.
 *
 * An input first changes the desired state: which children should run, and which must stop first. `advance` then takes
 * the next step towards it. As in OTP, children stop in reverse order and start in order, one at a time. A failed
 * restart is an ordinary input, so a supervisor in a restart loop stays responsive and can be stopped (OTP
 * `try_again_restart`).
 */
import { applyCommand } from './commands.ts';
import {
  backoffDelayMs,
  type ChildState,
  type ExitReason,
  type FailureRule,
  type InputContext,
  type Isolation,
  isAbnormal,
  type Remedy,
  type SupervisorAction,
  type SupervisorInput,
  type SupervisorPhase,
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

export const decide = (state: SupervisorState, input: SupervisorInput, moment: InputContext): Actions => {
  if (state.phase === 'stopped') return noActions;
  const actions = [...applyInput(state, input, moment), ...advance(state)];
  state.phase = phaseOf(state);
  return actions;
};

const phaseOf = ({ phase, children }: SupervisorState): SupervisorPhase => {
  if (phase === 'stopping' || phase === 'stopped') return phase;
  if (children.isSettled) return 'running';
  // Children that fail after their first start must not delay the startup of the whole tree.
  const isInStartup = children.toStartFirst.size + children.counts.startingFirst > 0;
  return phase === 'starting' && isInStartup ? 'starting' : 'restarting';
};

/** Applies an input to the desired state, before `advance` takes the next step. */
export const applyInput = (state: SupervisorState, input: SupervisorInput, moment: InputContext): Actions => {
  switch (input.type) {
    case 'start':
      return noActions;
    case 'shutdown':
      if (state.phase !== 'stopping') beginStop(state, { type: 'shutdown' });
      return noActions;
    case 'child.started':
      return handleStarted(state, input, moment);
    case 'child.ignored':
      return handleDeclined(state, input, moment);
    case 'child.exited':
      return handleExited(state, input, moment);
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
const handleDeclined = (state: SupervisorState, target: IncarnationId, moment: InputContext): Actions => {
  if (state.children.get(target.id)?.status === 'stopping')
    return handleExited(state, { ...target, type: 'child.exited', reason: { type: 'normal' } }, moment);
  const child = currentChild(state, target, 'starting');
  if (child === undefined) return noActions;
  const wanted = child.wanted && child.recycle;
  return markDown(state, { ...child, status: 'down', wanted, recycle: false, ignored: true, ifStartFails: 'restart' });
};

// ── A child exited ──────────────────────────────────────────────────────────

/** A child's state before and after its exit, and the exit reason. */
interface ExitedChild {
  readonly was: ChildState;
  readonly down: ChildState;
  readonly reason: ExitReason;
}

const handleExited = (
  state: SupervisorState,
  { id, incarnation, reason }: Extract<SupervisorInput, { type: 'child.exited' }>,
  moment: InputContext,
): Actions => {
  const was = state.children.get(id);
  if (was === undefined || was.incarnation !== incarnation || !isRunning(was)) return noActions;
  const down: ChildState = { ...was, status: 'down', recycle: false, upSinceMs: undefined, lastExit: reason };
  const ended: ExitedChild = { was, down, reason };
  if (wasMeantToStop(was)) return [...reportUnexpected(ended), ...markDown(state, down)];
  if (!hasFailedToStart(ended)) return handleUnrequestedExit(state, ended, moment);
  switch (was.ifStartFails) {
    case 'restart':
      return handleUnrequestedExit(state, ended, moment);
    case 'give up':
      // As in OTP, if a static child fails its first start, the supervisor stops the other children in reverse order
      // and exits.
      return remedyOf(was, reason) === 'stop' ? handlePermanentExit(state, ended) : escalate(state, ended, reason);
    case 'discard':
      return [reportAction(ended, 'discard'), ...removeChild(state, down)];
    case 'stay down':
      return [reportAction(ended, 'stay down'), ...markDown(state, { ...down, wanted: false })];
  }
};

/** A child that finishes normally while starting has not failed. */
const hasFailedToStart = ({ was, reason }: ExitedChild): boolean =>
  was.status === 'starting' && reason.type !== 'normal';

/**
 * Whether the child was meant to stop, by command or with its group or supervisor. Such an exit affects no other child.
 */
const wasMeantToStop = ({ status, recycle, wanted }: ChildState): boolean =>
  status === 'stopping' || recycle || !wanted;

/** Reports a child that exited abnormally while it was being stopped. */
const reportUnexpected = (ended: ExitedChild): Actions => {
  const { down, reason } = ended;
  const wasKilled = down.rules.shutdown === 'kill' && reason.type === 'killed';
  return wasKilled || !isAbnormal(reason) ? noActions : [reportAction(ended, down.wanted ? 'restart' : 'stay down')];
};

const handleUnrequestedExit = (state: SupervisorState, ended: ExitedChild, moment: InputContext): Actions => {
  const remedy = remedyOf(ended.was, ended.reason);
  if (remedy === 'escalate') return escalate(state, ended, ended.reason);
  if (remedy === 'stop' || !shouldRestart(ended)) return handlePermanentExit(state, ended);
  return restart(state, ended, remedy === 'resume', moment);
};

/** Applies the restart type. A failed restart counts as a failure, whatever its exit reason. */
const shouldRestart = (ended: ExitedChild): boolean => {
  const { restart: type } = ended.was.rules;
  return type === 'permanent' || (type === 'transient' && (isAbnormal(ended.reason) || hasFailedToStart(ended)));
};

const handlePermanentExit = (state: SupervisorState, ended: ExitedChild): Actions => {
  const removals = markDown(state, { ...ended.down, wanted: false, ifStartFails: 'restart' });
  if (!triggersAutoShutdown(state, ended.was)) return [reportAction(ended, 'stay down'), ...removals];
  beginStop(state, { type: 'shutdown' });
  return [reportAction(ended, 'end group'), ...removals];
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
  const isStillActive = ({ rules: other, status, wanted }: ChildState) =>
    other.significant && (wanted || status !== 'down');
  return autoShutdown === 'any' || ![...children].some(isStillActive);
};

const escalate = (state: SupervisorState, ended: ExitedChild, exit: ExitReason): Actions => {
  state.children.put(ended.down);
  beginStop(state, exit);
  return [reportAction(ended, 'give up')];
};

/** Marks all children for stopping. If this is called more than once, the first exit reason wins. */
const beginStop = (state: SupervisorState, exit: ExitReason): void => {
  state.phase = 'stopping';
  state.exit ??= exit;
  for (const child of state.children) state.children.put({ ...withoutBackoff(child), wanted: false });
};

// ── Restarting ──────────────────────────────────────────────────────────────

/** Restarts a child and its group. Each attempt counts once against the restart intensity, even if it fails. */
const restart = (state: SupervisorState, ended: ExitedChild, resume: boolean, moment: InputContext): Actions => {
  const { was, down, reason } = ended;
  const { id } = was.rules;
  if (countRestart(state, moment) > state.rules.intensity)
    return escalate(state, ended, { type: 'shutdown', gaveUp: { id, reason } });
  const failures = consecutiveFailures(was, moment);
  const delayMs = backoffDelayMs(was.rules.backoff, failures, moment.fraction);
  // A failed start is never retried synchronously, so that a command can break the loop.
  const waits = delayMs > 0 || was.status === 'starting';
  const group = restartGroupOf(state, was).filter(({ wanted }) => wanted || state.rules.keepsStopped !== true);
  state.children.put({
    ...down,
    failures,
    restarts: was.restarts + 1,
    isolation: isAbnormal(reason) ? isolationForRestart(was, failures) : was.isolation,
    ifStartFails: 'restart',
    resume,
    status: waits ? 'waiting' : 'down',
  });
  for (const member of group) state.children.put(markForGroupRestart(member));
  const removals = group.filter(isUnstartedTemporary).flatMap((member) => removeChild(state, member));
  const wait: Actions = waits ? [{ type: 'waitBackoff', id, incarnation: was.incarnation, delayMs }] : noActions;
  return [reportAction(ended, 'restart'), ...wait, ...removals];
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
  const revived = child.wanted ? child : { ...child, wanted: true, ifStartFails: 'restart' as const };
  return isRunning(child) ? { ...revived, recycle: true } : revived;
};

/** Whether this is a temporary child that was added but never started. OTP removes it when its group restarts. */
const isUnstartedTemporary = ({ rules, status, wanted }: ChildState): boolean =>
  rules.restart === 'temporary' && status === 'down' && !wanted;

// ── Failure rules and backoff ───────────────────────────────────────────────

/** The first matching failure rule decides. A normal exit is not a failure. */
const remedyOf = ({ rules }: ChildState, reason: ExitReason): Remedy =>
  (isAbnormal(reason) ? rules.failures.find((rule) => matchesFailureRule(rule, reason)) : undefined)?.remedy ??
  'restart';

const matchesFailureRule = ({ states, events, codes, reasons }: FailureRule, reason: ExitReason): boolean => {
  const error = reason.type === 'error' ? reason : undefined;
  const at = 'at' in reason ? reason.at : undefined;
  return (
    (reasons === undefined || reasons.includes(reason.type)) &&
    (codes === undefined || (error !== undefined && codes.includes(error.code))) &&
    (events === undefined || (at !== undefined && events.includes(at.event))) &&
    (states === undefined || (at !== undefined && states.some((state) => isStateOrSubstate(at.state, state))))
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
  const ranLong = upSinceMs !== undefined && nowMs - upSinceMs >= rules.backoff.resetAfterMs;
  return ranLong ? 1 : failures + 1;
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

const reportAction = ({ was, reason }: ExitedChild, next: ReportAction['next']): ReportAction => ({
  type: 'report',
  id: was.rules.id,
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
    return advanceAll(state);
  const { toStop, counts } = children;
  if (counts.stopping > 0) return noActions;
  if (toStop.last !== undefined) return [markStopping(state, toStop.last)];
  if (phase === 'stopping') return finishStop(state);
  const next = counts.starting > 0 ? undefined : firstToStart(state);
  return next === undefined ? noActions : [markStarting(state, next)];
};

const advanceAll = (state: SupervisorState): Actions => {
  const { toStop, toStart, toStartFirst, counts } = state.children;
  if (state.phase === 'stopping' && counts.running === 0) return finishStop(state);
  const firstStart = counts.startingFirst === 0 ? toStartFirst.first : undefined;
  if (toStop.size + toStart.size === 0 && firstStart === undefined) return noActions;
  const next = firstStart === undefined ? toStart.all() : [...toStart.all(), firstStart];
  return [
    ...toStop.all().map((child) => markStopping(state, child)),
    ...next.map((child) => markStarting(state, child)),
  ];
};

const finishStop = (state: SupervisorState): Actions => {
  state.phase = 'stopped';
  return [{ type: 'exit', reason: state.exit ?? { type: 'shutdown' } }];
};

/** With `rest_for_one`, later members wait for a member that is in backoff. With `one_for_all`, all members wait. */
const firstToStart = ({ rules, children }: SupervisorState): ChildState | undefined => {
  const [nextRestart, firstStart] = [children.toStart.first, children.toStartFirst.first];
  const next =
    nextRestart === undefined || (firstStart !== undefined && firstStart.position < nextRestart.position)
      ? firstStart
      : nextRestart;
  const blocking = children.waiting.first;
  if (next === undefined || blocking === undefined) return next;
  return rules.strategy === 'rest_for_one' && next.position < blocking.position ? next : undefined;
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
