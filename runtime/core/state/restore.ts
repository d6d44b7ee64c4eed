/**
 * The options for storing and restoring a machine, and the pure functions that decide when its timers fire after a restore.
 * XState itself loses `after` timers on a restore.
 */
import type { AnyStateMachine, MachineContext } from 'xstate';
import { isBytes } from '../../../protocol/valueTypes.ts';
import { backoffMs } from '../../../timing/backoff.ts';
import { wasClockSetSince } from '../../../timing/unsetClock.ts';
import { DefinitionError } from '../../options/definitionError.ts';
import { eventTypesOf, stateNodesOf } from '../definition/machineNames.ts';
import type { RenamedStates } from '../evolution/stateNames.ts';
import type { DelayedEvent, PersistedState, RetryState } from '../machine/persistedState.ts';
import { machinesWithin } from './actorSources.ts';

/**
 * When a delayed event fires after a restore.
 * - `deadline`: at its original wall-clock time, or at once if that has passed.
 * - `remaining`: after the rest of its delay, as if no time had passed.
 * - `restart`: after its full delay.
 */
export type RestorePolicy = 'deadline' | 'remaining' | 'restart';
const restorePolicies: readonly string[] = ['deadline', 'remaining', 'restart'] satisfies RestorePolicy[];

/** How an actor's state is stored. */
export interface DurableOptions<Field = string> {
  /**
   * The version of the context and the states, a positive integer. Raise it whenever stored states become incompatible.
   */
  readonly version: number;
  /** Converts a state of an older version to this version. If it throws, `unreadable` decides what happens. */
  readonly migrate?: (old: PersistedState, fromVersion: number) => PersistedState;
  /**
   * The new paths of renamed states, as in `{ charging: 'paying' }`. Their timers, invokes, history and idempotency keys
   * move with them. For a child machine, put its name or id first: `{ 'reminders/wait': 'waiting' }`.
   */
  readonly renamed?: RenamedStates;
  /** Context fields that are not stored, such as progress. After a restore, they have their initial values. */
  readonly except?: readonly string[];
  /**
   * Top-level context fields by which keyed actors can be queried with `where`. If the initial context is an object
   * literal, it must list them.
   */
  readonly index?: readonly Field[];
  /**
   * What happens if the stored state is unusable. With `refuse`, the default, the actor does not start, and nothing is
   * changed. With `restart`, it starts from scratch.
   */
  readonly unreadable?: 'restart' | 'refuse';
  /**
   * Called once for a state that was set aside and can be restored again, for example after a rollback. `current` is the
   * state that the actor has reached since. Return the state to continue from: either one, or a merge of both.
   */
  readonly recover?: (setAside: PersistedState, current: PersistedState | undefined) => PersistedState;
}

/** Policies by delay name, or by event type for a delayed `raise`. The key `*` applies to all others. */
export type RestorePolicies = Readonly<Record<string, RestorePolicy>>;

/** The names of the work that is safe to run twice, or `true` for all work. */
export type IdempotentTasks = true | readonly string[];

/** The delay before a retry. It starts at `minMs` (default 1,000) and doubles up to `maxMs` (default 60,000). */
export interface TaskBackoff {
  readonly minMs?: number;
  readonly maxMs?: number;
}

/**
 * How an actor resumes from an earlier incarnation's state. It applies to durable actors and to the supervision
 * directive `resume`.
 */
export interface RestoreOptions<Context = MachineContext, Input = unknown> {
  /**
   * Policies by delay name (its digits for a numeric delay) or by the event type of a `raise`, with `*` for all others.
   * The default is `deadline`, which keyed actors always use.
   */
  readonly delays?: RestorePolicies;
  /**
   * The work that is safe to run twice, by name, or `true` for all work. After a restart it runs again with the same input.
   * Any other task never runs twice: if it is interrupted, it takes `onError` with an `InterruptedError`, or becomes a
   * dead letter. A durable definition with a task requires this option. Pass `[]` if no task may repeat.
   */
  readonly idempotent?: IdempotentTasks;
  /**
   * How many times a failing idempotent task runs before it takes `onError` or becomes a dead letter. Without this
   * option, the first error goes to `onError`, and a task that has no `onError` runs 3 times.
   */
  readonly attempts?: number;
  /** Whether an idempotent task uses all its attempts before it takes `onError`. The default is `true` if `attempts` is set. */
  readonly retriesErrors?: boolean;
  /** The delay between those attempts. By default, it doubles from 1 second up to 60 seconds. */
  readonly backoff?: TaskBackoff;
  /**
   * How many idempotent tasks of each name may run at once in one process, for all actors of this definition. Further
   * tasks wait, in no guaranteed order. By default there is no limit.
   */
  readonly concurrency?: number;
  /**
   * Returns the context to resume with, given the stored context and the current input, such as an address that has
   * changed. By default, the stored context is used.
   */
  renew?(context: Context, input: Input): Context;
}

/** @throws DefinitionError on an unknown policy, or a name that neither the machine nor its child machines have */
export const checkRestoreOptions = (
  actor: string,
  machine: AnyStateMachine,
  restore: RestoreOptions | undefined,
): void => {
  if (restore === undefined) return;
  const { delays = {}, idempotent = [] } = restore;
  const optionError = (field: string, message: string) => new DefinitionError(actor, `restore.${field}`, message);
  const machines = machinesWithin(machine);
  const delayNames = machines.flatMap((candidateMachine) => [
    ...Object.keys(candidateMachine.implementations.delays),
    ...stateNodesOf(candidateMachine.root).flatMap(({ config }) => Object.keys(config.after ?? {})),
    ...eventTypesOf(candidateMachine),
  ]);
  for (const [name, policy] of Object.entries(delays)) {
    if (name !== '*' && !delayNames.includes(name))
      throw optionError('delays', `'${name}' is neither a delay nor an event of its machine`);
    if (!restorePolicies.includes(policy))
      throw optionError('delays', `${name} must be one of ${restorePolicies.join(', ')}`);
  }
  if (idempotent === true) return;
  const unusedOption = (['attempts', 'retriesErrors', 'backoff', 'concurrency'] as const).find(
    (field) => restore[field] !== undefined,
  );
  if (unusedOption !== undefined && restore.idempotent === undefined)
    throw optionError(unusedOption, 'applies only to the tasks in `restore.idempotent`, which is missing');
  const isKnown = (name: string): boolean =>
    machines.some((candidateMachine) => Object.hasOwn(candidateMachine.implementations.actors, name));
  const unknownTask = idempotent.find((name) => !isKnown(name));
  if (unknownTask !== undefined) throw optionError('idempotent', `'${unknownTask}' is not invoked by its machine`);
};

/**
 * Returns the policy for a timer's event type. The type `xstate.after.<delay>.<state id>` cannot be split, because both
 * parts may contain dots, so each configured name is tried as a prefix.
 */
const findPolicy = (type: string, policies: RestorePolicies): RestorePolicy => {
  const matchingName = Object.keys(policies).find((name) => type === name || type.startsWith(`xstate.after.${name}.`));
  return policies[matchingName ?? '*'] ?? 'deadline';
};

/** Whether the saved state must contain the exact remainder of each delay. */
export const usesRemainingPolicy = (policies: RestorePolicies): boolean =>
  Object.values(policies).includes('remaining');

/** A deadline that is out of reach by less than this does not show that the clock was set back. */
const clockToleranceMs = 1_000;

/**
 * Returns the deadline that a restored timer must remember, because it is further away than the full delay. The timer
 * is limited to its full delay in case the earlier clock was ahead. If the current clock is behind instead, as after a
 * boot in 1970, the limited timer would fire as soon as the clock is corrected.
 */
export const findRewoundDeadline = (delayed: DelayedEvent, nowMs: number): number | undefined => {
  const latestMs = Math.max(delayed.dueMs, delayed.rewoundFromMs ?? delayed.dueMs);
  return latestMs - nowMs > delayed.delayMs + clockToleranceMs ? latestMs : undefined;
};

/**
 * Returns a timer's deadline, which is the remembered one once the clock has caught up with the timer's start. A
 * deadline from a clock that was not set is meaningless, so that timer waits for the time that it had left.
 */
const deadlineOf = (delayed: DelayedEvent, nowMs: number): number => {
  const { dueMs, leftMs, rewoundFromMs = dueMs } = delayed;
  const deadlineMs = findRewoundDeadline(delayed, nowMs) === undefined ? Math.max(dueMs, rewoundFromMs) : dueMs;
  // A migration may use the deadline 0 to fire a timer at once.
  const isFromUnsetClock = deadlineMs !== 0 && wasClockSetSince(deadlineMs - leftMs, nowMs);
  return isFromUnsetClock ? nowMs + leftMs : deadlineMs;
};

/**
 * Returns a restored timer's delay in milliseconds, which is negative if the timer is overdue. It never exceeds the full
 * delay, even if the wall clock was set back.
 */
export const restoredDelayMs = (delayed: DelayedEvent, policies: RestorePolicies, nowMs: number): number => {
  switch (findPolicy(delayed.event.type, policies)) {
    case 'deadline':
      return Math.min(deadlineOf(delayed, nowMs) - nowMs, delayed.delayMs);
    case 'remaining':
      return delayed.leftMs;
    case 'restart':
      return delayed.delayMs;
  }
};

/**
 * The base delay of the retry backoff. It is long enough that repeated crashes stay within a supervisor's default
 * restart limit.
 */
const retryBaseMs = 1_000;
const retryMaxMs = 30_000;
const taskRetryMaxMs = 60_000;
/** A failure this long after the last attempt began counts as a first failure again. */
const retryResetMs = 60_000;

/**
 * Counts a failure and schedules the next attempt. The first retry has no delay, and later ones back off exponentially.
 */
export const nextRetry = (lastRetry: RetryState | undefined, nowMs: number): RetryState => {
  const earlierFailures = lastRetry === undefined || nowMs - lastRetry.atMs > retryResetMs ? 0 : lastRetry.failures;
  const delayMs = earlierFailures === 0 ? 0 : backoffMs(earlierFailures - 1, { minMs: retryBaseMs, maxMs: retryMaxMs });
  return { failures: earlierFailures + 1, atMs: nowMs + delayMs };
};

export const withTaskBackoffDefaults = ({ minMs, maxMs }: TaskBackoff = {}): Required<TaskBackoff> => ({
  minMs: minMs ?? retryBaseMs,
  maxMs: maxMs ?? Math.max(minMs ?? 0, taskRetryMaxMs),
});

/** Returns the time until a retry is due. It is capped at the longest delay, in case the wall clock was set back. */
export const retryDelayMs = (retry: RetryState | undefined, nowMs: number, backoff?: TaskBackoff): number => {
  if (retry === undefined) return 0;
  const longestMs = retry.requestedMs ?? Math.max(retryMaxMs, withTaskBackoffDefaults(backoff).maxMs);
  return Math.min(Math.max(retry.atMs - nowMs, 0), longestMs);
};

/** The machine cannot resume from this state. */
export class UnrestorableError extends Error {}

const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value) && !isBytes(value);

const isDuration = (value: unknown): boolean => typeof value === 'number' && Number.isFinite(value) && value >= 0;

const isDelayedEvent = (value: unknown): boolean =>
  isRecord(value) &&
  typeof value.id === 'string' &&
  isRecord(value.event) &&
  typeof value.event.type === 'string' &&
  typeof value.dueMs === 'number' &&
  isDuration(value.delayMs) &&
  isDuration(value.leftMs);

const isInvokedWork = (value: unknown): boolean =>
  isRecord(value) &&
  typeof value.id === 'string' &&
  typeof value.source === 'string' &&
  (value.delayed === undefined ||
    (Array.isArray(value.delayed) && value.delayed.every(isDelayedEvent) && isRecord(value.snapshot)));

const isHistory = (value: unknown): boolean =>
  isRecord(value) &&
  Object.values(value).every((ids) => Array.isArray(ids) && ids.every((id) => typeof id === 'string'));

/**
 * Describes the first malformed field of a `PersistedState`. It checks only the structure, and not compatibility with a
 * machine.
 */
export const findInvalidStateField = (state: unknown): string | undefined => {
  if (!isRecord(state)) return 'is not a state';
  if (typeof state.value !== 'string' && !isRecord(state.value)) return 'has no state value';
  if (!isHistory(state.history)) return 'has no history';
  if (!Array.isArray(state.delayed) || !state.delayed.every(isDelayedEvent)) return 'has no list of delayed events';
  if (!Array.isArray(state.invoked) || !state.invoked.every(isInvokedWork)) return 'has no list of invoked work';
  const { finished = [], timers = [], spent = [] } = state;
  if (!Array.isArray(spent) || !spent.every((work) => isRecord(work) && typeof work.id === 'string'))
    return 'has no list of spent work, such as [{ id }]';
  if (!Array.isArray(finished) || !finished.every(isInvokedWork)) return 'has no list of finished children';
  const isTimer = (timer: Readonly<Record<string, unknown>>): boolean =>
    isDelayedEvent(timer) && Array.isArray(timer.from) && Array.isArray(timer.to);
  if (!Array.isArray(timers) || !timers.every(isTimer)) return 'has no list of timers';
  return undefined;
};

/** @throws DefinitionError on options that belong in `restore`, and would be ignored in `durable` */
export const checkMisplacedOptions = (actor: string, durable: DurableOptions | undefined): void => {
  const misplacedOption = ['delays', 'idempotent'].find((field) => field in Object(durable));
  if (misplacedOption !== undefined)
    throw new DefinitionError(actor, `durable.${misplacedOption}`, 'belongs in `restore`, next to `durable`');
};
