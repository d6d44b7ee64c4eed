/**
 * The types of supervision (OTP `supervisor`, adapted): rules for children, exit reasons, inputs and actions of a
 * supervisor. Plain values, so that `decide` is a pure function.
 */

/** Why a child ended. The same for every isolation, because restart types depend on it. */
export type ExitReason =
  | { readonly type: 'normal' }
  | {
      readonly type: 'shutdown';
      /** Set if a supervisor ended because this child failed too often; missing if the end was asked for. */
      readonly gaveUp?: { readonly id: string; readonly reason: ExitReason } | undefined;
    }
  | { readonly type: 'killed'; readonly signal: string }
  | {
      readonly type: 'error';
      readonly code: string;
      readonly message: string;
      /** For an error of an actor: its state, and the event it was handling. */
      readonly at?: { readonly state: string; readonly event: string } | undefined;
    }
  | { readonly type: 'timeout'; readonly waitedMs: number }
  | {
      readonly type: 'hung';
      /** What blocked the event loop, if the watchdog saw it; undefined if the whole thread or process was frozen. */
      readonly at?: { readonly actor: string; readonly state: string; readonly event: string } | undefined;
    }
  | { readonly type: 'outOfMemory' };

/** `dynamic` is OTP's simple_one_for_one: any number of equal children, added at run time and stopped in parallel. */
export type Strategy = 'one_for_one' | 'one_for_all' | 'rest_for_one' | 'dynamic';
/** Whether a group ends by itself: never, with the first significant child that ends by itself, or with the last. */
export type AutoShutdown = 'never' | 'any' | 'all';
/** How a child is separated from the others: not at all (same event loop), by a thread, by a process. */
export type Isolation = 'inline' | 'thread' | 'process';
/** permanent: always restarted; transient: only after an abnormal exit; temporary: never. */
export type Restart = 'permanent' | 'transient' | 'temporary';
/** Time to stop gracefully before the child is killed, ms. `kill`: none; `infinity`: no limit. */
export type Shutdown = 'kill' | 'infinity' | number;

export interface Backoff {
  /** Delay before the first restart; it doubles with every further failure. 0: at once. */
  readonly minMs: number;
  readonly maxMs: number;
  /** Random share of the delay, 0 … 1, so that children that fail together do not restart at the same moment. */
  readonly jitter: number;
  /** After running for this long, a child starts again from `minMs`. */
  readonly resetAfterMs: number;
}

/** Restarts quickly at first, then ever more slowly: a first failure is usually transient, a second seldom is. */
export const defaultBackoff: Backoff = { minMs: 20, maxMs: 5_000, jitter: 0.2, resetAfterMs: 10_000 };

/** Fills in the missing parts of a backoff. */
export const backoffOf = ({
  minMs = defaultBackoff.minMs,
  maxMs = defaultBackoff.maxMs,
  jitter = defaultBackoff.jitter,
  resetAfterMs = defaultBackoff.resetAfterMs,
}: Partial<Backoff> = {}): Backoff => ({ minMs, maxMs, jitter, resetAfterMs });

/** More doublings make no difference: 2^30 ms is twelve days. */
const doublingsMax = 30;

/** The wait after so many failures in a row. `fraction` in [0, 1) is the random part. */
export const waitMs = ({ minMs, maxMs, jitter }: Backoff, failures: number, fraction: number): number => {
  const base = Math.min(maxMs, minMs * 2 ** Math.min(failures - 1, doublingsMax));
  return base * (1 - jitter * fraction);
};

/** restart: by restart type; resume: the same, from the last good state; stop: stay down; escalate: end supervisor. */
export type Remedy = 'restart' | 'resume' | 'stop' | 'escalate';

/** How to react to certain failures. A missing field matches anything; the first matching rule decides. */
export interface FailureRule {
  /** State texts (`leading.announcing`) or the beginning of one (`leading`). */
  readonly states?: readonly string[];
  /** Event types. */
  readonly events?: readonly string[];
  /** Error codes. */
  readonly codes?: readonly string[];
  /** Exit types: `hung`, `outOfMemory`, `killed`, … */
  readonly reasons?: readonly ExitReason['type'][];
  readonly remedy: Remedy;
}

export interface ChildRules {
  readonly id: string;
  readonly kind: 'worker' | 'supervisor';
  readonly restart: Restart;
  readonly shutdown: Shutdown;
  /** Its end may end the group: see `AutoShutdown`. Not allowed for permanent children. */
  readonly significant: boolean;
  readonly backoff: Backoff;
  readonly failures: readonly FailureRule[];
  readonly isolation: Isolation;
  /** After this many consecutive failures, the next incarnation gets the next stronger isolation. Undefined: never. */
  readonly promoteAfter: number | undefined;
}

export interface SupervisorRules {
  readonly strategy: Strategy;
  /** The supervisor gives up after more than `intensity` restarts within `periodMs` (OTP: sliding window). */
  readonly intensity: number;
  readonly periodMs: number;
  readonly autoShutdown: AutoShutdown;
  readonly children: readonly ChildRules[];
}

/** down: not running; waiting: starts when its backoff ends; the others as named. */
export type ChildStatus = 'down' | 'starting' | 'up' | 'stopping' | 'waiting';

/**
 * What a failed start leads to. give up: the supervisor ends (first start of a static child); discard: the child, which
 * was just added, is removed; stay down: the command that started it fails; restart: the child is supervised, so the
 * start is tried again and uses one restart.
 */
export type IfStartFails = 'give up' | 'discard' | 'stay down' | 'restart';

export interface ChildState {
  readonly rules: ChildRules;
  readonly status: ChildStatus;
  /** Counts starts; an exit that names an older incarnation is ignored. */
  readonly incarnation: number;
  readonly restarts: number;
  /** Whether it should run: false after it ended for good or was stopped by command. */
  readonly wanted: boolean;
  /** Must stop before it may start: part of a group restart or a restart command. */
  readonly recycle: boolean;
  /** Consecutive failures, to compute the backoff. */
  readonly failures: number;
  /** Monotonic time at which it came up; undefined unless it is up. */
  readonly upSinceMs: number | undefined;
  readonly lastExit: ExitReason | undefined;
  /** Isolation of the next incarnation; stronger than in the rules after a promotion. */
  readonly isolation: Isolation;
  /** Whether the next incarnation starts from the last good state. */
  readonly resume: boolean;
  /** It declined its last start, so it is not running. */
  readonly ignored: boolean;
  /** What happens if its next start fails. */
  readonly ifStartFails: IfStartFails;
  /** Its place in the start order; removed children leave gaps. */
  readonly place: number;
}

export type SupervisorPhase = 'starting' | 'running' | 'restarting' | 'stopping' | 'stopped';

/** Inputs of a supervisor. */
export type SupervisorInput =
  | { readonly type: 'start' }
  | { readonly type: 'child.started'; readonly id: string; readonly incarnation: number }
  | { readonly type: 'child.exited'; readonly id: string; readonly incarnation: number; readonly reason: ExitReason }
  | { readonly type: 'backoff.ended'; readonly id: string; readonly incarnation: number }
  | { readonly type: 'shutdown.overdue'; readonly id: string; readonly incarnation: number }
  /** The child declined to start (OTP `ignore`): neither up nor failed. */
  | { readonly type: 'child.ignored'; readonly id: string; readonly incarnation: number }
  /** Starts a child that is not running; if that fails, it stays down (OTP `restart_child`). */
  | { readonly type: 'command.start'; readonly id: string }
  /** Stops a child, or cancels its restart, until it is started again (OTP `terminate_child`). */
  | { readonly type: 'command.stop'; readonly id: string }
  /** Stops and starts one child; uses no restart of the budget. Not in OTP. */
  | { readonly type: 'command.restart'; readonly id: string }
  /** Adds a child at the end and starts it. If the start fails, the child is removed (OTP `start_child`). */
  | { readonly type: 'command.add'; readonly rules: ChildRules }
  /** Removes a child that is not running (OTP `delete_child`). */
  | { readonly type: 'command.delete'; readonly id: string }
  /** Replaces the rules (OTP `code_change`): new children are added but not started, missing ones keep running. */
  | { readonly type: 'command.change'; readonly rules: SupervisorRules }
  | { readonly type: 'shutdown' };

/**
 * Why a command is refused (OTP's error atoms). alreadyStarted, alreadyPresent: the id of the new child belongs to one
 * that runs, or to one that does not; running, restarting: the child cannot be started or deleted now; notAllowed: not
 * possible with this strategy, or the rules contradict each other; stopping: the supervisor is about to end.
 */
export type CommandRefusal =
  | 'notFound'
  | 'alreadyStarted'
  | 'alreadyPresent'
  | 'running'
  | 'restarting'
  | 'notAllowed'
  | 'stopping';

/** Time and chance at an input; `fraction` in [0, 1) spreads backoffs. */
export interface InputMoment {
  readonly nowMs: number;
  readonly fraction: number;
}

/** Actions of a supervisor; `SupervisorUnit` carries them out. */
export type SupervisorAction =
  | {
      readonly type: 'start';
      readonly id: string;
      readonly incarnation: number;
      readonly isolation: Isolation;
      readonly resume: boolean;
    }
  | {
      readonly type: 'stop';
      readonly id: string;
      readonly incarnation: number;
      readonly deadlineMs: number | undefined;
    }
  | { readonly type: 'kill'; readonly id: string; readonly incarnation: number }
  | { readonly type: 'waitBackoff'; readonly id: string; readonly incarnation: number; readonly delayMs: number }
  | {
      readonly type: 'report';
      readonly id: string;
      readonly reason: ExitReason;
      readonly next: 'restart' | 'stay down' | 'give up' | 'discard' | 'end group';
    }
  /** The child was removed from the state. */
  | { readonly type: 'forget'; readonly id: string }
  | { readonly type: 'exit'; readonly reason: ExitReason };

export const isAbnormal = (reason: ExitReason): boolean => reason.type !== 'normal' && reason.type !== 'shutdown';

/** `event` is empty for code that ran outside an event. */
const heldBy = ({ actor, state, event }: NonNullable<Extract<ExitReason, { type: 'hung' }>['at']>): string =>
  `${actor}${state === '' ? '' : ` in ${state}`}${event === '' ? '' : `, event ${event}`}`;

const describeGivingUp = ({ id, reason }: { readonly id: string; readonly reason: ExitReason }): string =>
  `${id} failed too often, last with ${describeExit(reason)}`;

/** An exit reason in one line, for logs and trees. */
export const describeExit = (reason: ExitReason): string => {
  switch (reason.type) {
    case 'shutdown':
      return reason.gaveUp === undefined ? 'shutdown' : `shutdown: ${describeGivingUp(reason.gaveUp)}`;
    case 'killed':
      return `killed(${reason.signal})`;
    case 'error':
      return `error(${reason.code}): ${reason.message}`;
    case 'timeout':
      return `timeout after ${reason.waitedMs} ms`;
    case 'hung':
      return reason.at === undefined ? 'hung' : `hung: ${heldBy(reason.at)}`;
    default:
      return reason.type;
  }
};
