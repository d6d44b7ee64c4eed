/**
 * The rules of supervision (OTP `supervisor`): what an input leads to. `decide` changes the state and returns what is to
 * be done; it does nothing itself, so what would happen can be asked before it does (`explain`).
 *
 * An input first changes what is wanted (which children should run, which must stop first). Then `advance` takes the
 * next steps: stop in reverse order, start in order, one child at a time, as OTP does. A failed restart is an ordinary
 * input, so a supervisor in a restart loop still answers and can be stopped (OTP `try_again_restart`).
 */
import { carryOut } from './commands.ts';
import {
  type ChildState,
  type ExitReason,
  type FailureRule,
  type InputMoment,
  type Isolation,
  isAbnormal,
  type Remedy,
  type SupervisorAction,
  type SupervisorInput,
  type SupervisorPhase,
  waitMs,
} from './model.ts';
import { forget, groupOf, isRunning, layDown, restartsBefore, type SupervisorState, withoutBackoff } from './state.ts';

type Actions = readonly SupervisorAction[];
const nothing: Actions = [];

export const decide = (state: SupervisorState, input: SupervisorInput, moment: InputMoment): Actions => {
  if (state.phase === 'stopped') return nothing;
  const actions = [...apply(state, input, moment), ...advance(state)];
  state.phase = phaseOf(state);
  return actions;
};

const phaseOf = ({ phase, children }: SupervisorState): SupervisorPhase => {
  if (phase === 'stopping' || phase === 'stopped') return phase;
  if (children.isSettled) return 'running';
  // Children that fail after their first start must not hold up the whole tree.
  const hasFounders = children.founders.size + children.counts.founding > 0;
  return phase === 'starting' && hasFounders ? 'starting' : 'restarting';
};

/** What an input changes before `advance` takes the next step. */
export const apply = (state: SupervisorState, input: SupervisorInput, moment: InputMoment): Actions => {
  switch (input.type) {
    case 'start':
      return nothing;
    case 'shutdown':
      if (state.phase !== 'stopping') beginStop(state, { type: 'shutdown' });
      return nothing;
    case 'child.started':
      return started(state, input, moment);
    case 'child.ignored':
      return declined(state, input, moment);
    case 'child.exited':
      return exited(state, input, moment);
    case 'backoff.ended': {
      const child = currentChild(state, input, 'waiting');
      if (child !== undefined) state.children.put(withoutBackoff(child));
      return nothing;
    }
    case 'shutdown.overdue':
      return currentChild(state, input, 'stopping') === undefined ? nothing : [{ ...input, type: 'kill' }];
    default:
      return carryOut(state, input);
  }
};

type IncarnationId = { readonly id: string; readonly incarnation: number };

/** The child, unless the input is about an older incarnation or comes too late. */
const currentChild = (
  { children }: SupervisorState,
  { id, incarnation }: IncarnationId,
  status: ChildState['status'],
): ChildState | undefined => {
  const child = children.get(id);
  return child?.incarnation === incarnation && child.status === status ? child : undefined;
};

// ── It started ──────────────────────────────────────────────────────────────

const started = (state: SupervisorState, named: IncarnationId, { nowMs }: InputMoment): Actions => {
  const child = currentChild(state, named, 'starting');
  if (child !== undefined) state.children.put({ ...child, status: 'up', upSinceMs: nowMs, ifStartFails: 'restart' });
  return nothing;
};

/**
 * OTP `ignore`: neither up nor failed. If a restart was requested meanwhile, the child starts again. One that declined
 * after it was told to stop has simply stopped.
 */
const declined = (state: SupervisorState, named: IncarnationId, moment: InputMoment): Actions => {
  if (state.children.get(named.id)?.status === 'stopping')
    return exited(state, { ...named, type: 'child.exited', reason: { type: 'normal' } }, moment);
  const child = currentChild(state, named, 'starting');
  if (child === undefined) return nothing;
  const wanted = child.wanted && child.recycle;
  return layDown(state, { ...child, status: 'down', wanted, recycle: false, ignored: true, ifStartFails: 'restart' });
};

// ── It ended ────────────────────────────────────────────────────────────────

/** A child before and after it ended, and why it ended. */
interface EndedChild {
  readonly was: ChildState;
  readonly down: ChildState;
  readonly reason: ExitReason;
}

const exited = (
  state: SupervisorState,
  { id, incarnation, reason }: Extract<SupervisorInput, { type: 'child.exited' }>,
  moment: InputMoment,
): Actions => {
  const was = state.children.get(id);
  if (was === undefined || was.incarnation !== incarnation || !isRunning(was)) return nothing;
  const down: ChildState = { ...was, status: 'down', recycle: false, upSinceMs: undefined, lastExit: reason };
  const ended: EndedChild = { was, down, reason };
  if (wasToStop(was)) return [...reportUnexpected(ended), ...layDown(state, down)];
  if (!hasFailedToStart(ended)) return endedByItself(state, ended, moment);
  switch (was.ifStartFails) {
    case 'restart':
      return endedByItself(state, ended, moment);
    case 'give up':
      // OTP: a static child that fails its first start ends its supervisor, which stops the others in reverse order.
      return remedyOf(was, reason) === 'stop' ? endedForGood(state, ended) : giveUp(state, ended, reason);
    case 'discard':
      return [report(ended, 'discard'), ...forget(state, down)];
    case 'stay down':
      return [report(ended, 'stay down'), ...layDown(state, { ...down, wanted: false })];
  }
};

/** A child that finishes while it starts has not failed. */
const hasFailedToStart = ({ was, reason }: EndedChild): boolean =>
  was.status === 'starting' && reason.type !== 'normal';

/** Stopped by command, with its group or with its supervisor: its end affects no other child. */
const wasToStop = ({ status, recycle, wanted }: ChildState): boolean => status === 'stopping' || recycle || !wanted;

/** Reports a child that stopped in another way than requested. */
const reportUnexpected = (ended: EndedChild): Actions => {
  const { down, reason } = ended;
  const wasKilled = down.rules.shutdown === 'kill' && reason.type === 'killed';
  return wasKilled || !isAbnormal(reason) ? nothing : [report(ended, down.wanted ? 'restart' : 'stay down')];
};

const endedByItself = (state: SupervisorState, ended: EndedChild, moment: InputMoment): Actions => {
  const remedy = remedyOf(ended.was, ended.reason);
  if (remedy === 'escalate') return giveUp(state, ended, ended.reason);
  if (remedy === 'stop' || !isRestarted(ended)) return endedForGood(state, ended);
  return restart(state, ended, remedy === 'resume', moment);
};

/** A restart that failed counts as a failure, whatever the exit reason. */
const isRestarted = (ended: EndedChild): boolean => {
  const { restart: type } = ended.was.rules;
  return type === 'permanent' || (type === 'transient' && (isAbnormal(ended.reason) || hasFailedToStart(ended)));
};

const endedForGood = (state: SupervisorState, ended: EndedChild): Actions => {
  const forgotten = layDown(state, { ...ended.down, wanted: false, ifStartFails: 'restart' });
  if (!endsGroup(state, ended.was)) return [report(ended, 'stay down'), ...forgotten];
  beginStop(state, { type: 'shutdown' });
  return [report(ended, 'end group'), ...forgotten];
};

/** OTP `do_auto_shutdown`: ends the group with the first significant child that ends by itself, or with the last. */
const endsGroup = ({ rules: { autoShutdown }, children }: SupervisorState, { rules }: ChildState): boolean => {
  if (!rules.significant || autoShutdown === 'never') return false;
  const isLeft = ({ rules: other, status, wanted }: ChildState) => other.significant && (wanted || status !== 'down');
  return autoShutdown === 'any' || ![...children].some(isLeft);
};

const giveUp = (state: SupervisorState, ended: EndedChild, exit: ExitReason): Actions => {
  state.children.put(ended.down);
  beginStop(state, exit);
  return [report(ended, 'give up')];
};

/** No child should run from now on. If there are several reasons for the end, the first is kept. */
const beginStop = (state: SupervisorState, exit: ExitReason): void => {
  state.phase = 'stopping';
  state.exit ??= exit;
  for (const child of state.children) state.children.put({ ...withoutBackoff(child), wanted: false });
};

// ── It is restarted ─────────────────────────────────────────────────────────

/** Each attempt uses one restart of the budget, even if it fails; a group restart uses one too. */
const restart = (state: SupervisorState, ended: EndedChild, resume: boolean, moment: InputMoment): Actions => {
  const { was, down, reason } = ended;
  const { id } = was.rules;
  if (countRestart(state, moment) > state.rules.intensity)
    return giveUp(state, ended, { type: 'shutdown', gaveUp: { id, reason } });
  const failures = failuresOf(was, moment);
  const delayMs = waitMs(was.rules.backoff, failures, moment.fraction);
  // A failed start is retried in a later turn at the earliest, so that a command can stop the loop.
  const waits = delayMs > 0 || was.status === 'starting';
  const group = groupOf(state, was);
  state.children.put({
    ...down,
    failures,
    restarts: was.restarts + 1,
    isolation: isAbnormal(reason) ? isolationOf(was, failures) : was.isolation,
    ifStartFails: 'restart',
    resume,
    status: waits ? 'waiting' : 'down',
  });
  for (const member of group) state.children.put(withGroup(member));
  const forgotten = group.filter(isIdle).flatMap((member) => forget(state, member));
  const wait: Actions = waits ? [{ type: 'waitBackoff', id, incarnation: was.incarnation, delayMs }] : nothing;
  return [report(ended, 'restart'), ...wait, ...forgotten];
};

/** OTP `add_restart`: a sliding window that includes its edge. Returns the number of restarts in it. */
const countRestart = (state: SupervisorState, { nowMs }: InputMoment): number => {
  state.restartTimes.splice(0, restartsBefore(state, nowMs));
  return state.restartTimes.push(nowMs);
};

/**
 * Each member stops and starts again, even one that had ended or was stopped by command (OTP `start_children` starts
 * all). A temporary one does not come back; one that waits for its own backoff keeps waiting.
 */
const withGroup = (child: ChildState): ChildState => {
  if (child.rules.restart === 'temporary') return isRunning(child) ? { ...child, wanted: false } : child;
  const revived = child.wanted ? child : { ...child, wanted: true, ifStartFails: 'restart' as const };
  return isRunning(child) ? { ...revived, recycle: true } : revived;
};

/** A temporary child that was added and never started: OTP drops it with its group. */
const isIdle = ({ rules, status, wanted }: ChildState): boolean =>
  rules.restart === 'temporary' && status === 'down' && !wanted;

// ── How to react to one failure ─────────────────────────────────────────────

/** The first matching failure rule decides; a normal exit is not a failure. */
const remedyOf = ({ rules }: ChildState, reason: ExitReason): Remedy =>
  (isAbnormal(reason) ? rules.failures.find((rule) => matches(rule, reason)) : undefined)?.remedy ?? 'restart';

const matches = ({ states, events, codes, reasons }: FailureRule, reason: ExitReason): boolean => {
  const error = reason.type === 'error' ? reason : undefined;
  const at = 'at' in reason ? reason.at : undefined;
  return (
    (reasons === undefined || reasons.includes(reason.type)) &&
    (codes === undefined || (error !== undefined && codes.includes(error.code))) &&
    (events === undefined || (at !== undefined && events.includes(at.event))) &&
    (states === undefined || (at !== undefined && states.some((state) => isWithin(at.state, state))))
  );
};

/** State texts read `a.b` for nested states and `a(b | c)` for parallel ones. */
const isWithin = (text: string, state: string): boolean =>
  text === state || text.startsWith(`${state}.`) || text.startsWith(`${state}(`);

/** Consecutive failures including this one; a child that ran long enough starts again at one. */
const failuresOf = ({ upSinceMs, failures, rules }: ChildState, { nowMs }: InputMoment): number => {
  const ranLong = upSinceMs !== undefined && nowMs - upSinceMs >= rules.backoff.resetAfterMs;
  return ranLong ? 1 : failures + 1;
};

const stronger: Readonly<Record<Isolation, Isolation>> = { inline: 'thread', thread: 'process', process: 'process' };

/** A child that keeps failing gets a stronger isolation, until it is started by command. */
const isolationOf = ({ rules, isolation }: ChildState, failures: number): Isolation =>
  rules.promoteAfter !== undefined && failures % rules.promoteAfter === 0 ? stronger[isolation] : isolation;

type Report = Extract<SupervisorAction, { type: 'report' }>;

const report = ({ was, reason }: EndedChild, next: Report['next']): Report => ({
  type: 'report',
  id: was.rules.id,
  reason,
  next,
});

// ── The next steps ──────────────────────────────────────────────────────────

/**
 * Members of a group stop in reverse order and start in order, one at a time. Independent children (`one_for_one`,
 * `dynamic`) do not wait for each other: each restarts when it is its turn, however long the others take. Only the first
 * starts of `one_for_one` follow the order, and so does its end.
 */
const advance = (state: SupervisorState): Actions => {
  const { phase, rules, children } = state;
  if (rules.strategy === 'dynamic' || (rules.strategy === 'one_for_one' && phase !== 'stopping'))
    return advanceAll(state);
  const { leaving, counts } = children;
  if (counts.stopping > 0) return nothing;
  if (leaving.last !== undefined) return [stop(state, leaving.last)];
  if (phase === 'stopping') return end(state);
  const next = counts.starting > 0 ? undefined : firstToStart(state);
  return next === undefined ? nothing : [start(state, next)];
};

const advanceAll = (state: SupervisorState): Actions => {
  const { leaving, arriving, founders, counts } = state.children;
  if (state.phase === 'stopping' && counts.running === 0) return end(state);
  const founder = counts.founding === 0 ? founders.first : undefined;
  if (leaving.size + arriving.size === 0 && founder === undefined) return nothing;
  const next = founder === undefined ? arriving.all() : [...arriving.all(), founder];
  return [...leaving.all().map((child) => stop(state, child)), ...next.map((child) => start(state, child))];
};

const end = (state: SupervisorState): Actions => {
  state.phase = 'stopped';
  return [{ type: 'exit', reason: state.exit ?? { type: 'shutdown' } }];
};

/** Later members wait for one that is in backoff; with one_for_all every member does. */
const firstToStart = ({ rules, children }: SupervisorState): ChildState | undefined => {
  const [again, founder] = [children.arriving.first, children.founders.first];
  const next = again === undefined || (founder !== undefined && founder.place < again.place) ? founder : again;
  const blocking = children.waiting.first;
  if (next === undefined || blocking === undefined) return next;
  return rules.strategy === 'rest_for_one' && next.place < blocking.place ? next : undefined;
};

const start = (state: SupervisorState, child: ChildState): SupervisorAction => {
  const { rules, isolation, resume } = child;
  const incarnation = child.incarnation + 1;
  state.children.put({ ...child, status: 'starting', incarnation, resume: false, ignored: false });
  return { type: 'start', id: rules.id, incarnation, isolation, resume };
};

const stop = (state: SupervisorState, child: ChildState): SupervisorAction => {
  const { rules, incarnation } = child;
  const { id, shutdown } = rules;
  state.children.put({ ...child, status: 'stopping' });
  if (shutdown === 'kill') return { type: 'kill', id, incarnation };
  return { type: 'stop', id, incarnation, deadlineMs: shutdown === 'infinity' ? undefined : shutdown };
};
