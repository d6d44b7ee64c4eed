/**
 * The types of supervision, adapted from OTP's `supervisor`: child rules, and a supervisor's inputs and actions. All
 * are plain data, so that `decide` needs no I/O.
 */

import type { Isolation } from '../core/child/child.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import type { Backoff } from '../options/backoff.ts';

/**
 * Which children restart with a failed child: none (`one_for_one`), all (`one_for_all`), or those started after it
 * (`rest_for_one`). `dynamic` is OTP's `simple_one_for_one`: children are added at run time and stopped in parallel.
 */
export type Strategy = 'one_for_one' | 'one_for_all' | 'rest_for_one' | 'dynamic';
/**
 * When a supervisor shuts itself down: never, when `any` significant child has exited by itself, or when `all` have.
 */
export type AutoShutdown = 'never' | 'any' | 'all';
/**
 * A `permanent` child is always restarted, a `transient` child only after an abnormal exit, and a `temporary` child
 * never.
 */
export type Restart = 'permanent' | 'transient' | 'temporary';
/**
 * The graceful shutdown timeout in milliseconds, after which the child is killed. `kill` kills it immediately, and
 * `infinity` waits without a limit.
 */
export type Shutdown = 'kill' | 'infinity' | number;

/**
 * The reaction to a failure. `restart` follows the child's restart type. `resume` does the same, but continues from the
 * last good state. `stop` leaves the child down. `escalate` terminates the supervisor.
 */
export type Remedy = 'restart' | 'resume' | 'stop' | 'escalate';

/** Selects a remedy for certain failures. An omitted field matches anything, and the first matching rule applies. */
export interface FailureRule {
  /** State paths, such as `leading.announcing`. A parent state such as `leading` also matches its substates. */
  readonly states?: readonly string[];
  /** The types of the event that was being handled. */
  readonly events?: readonly string[];
  /** The `code` values of the error. */
  readonly codes?: readonly string[];
  /** Exit reason types, such as `hung`, `outOfMemory` or `killed`. */
  readonly reasons?: readonly ExitReason['type'][];
  /** What the supervisor does when the rule matches. */
  readonly remedy: Remedy;
}

export interface ChildRules {
  readonly id: string;
  readonly kind: 'worker' | 'supervisor';
  readonly restart: Restart;
  readonly shutdown: Shutdown;
  /** Whether the child's exit may shut down its supervisor (see `AutoShutdown`). Not allowed for permanent children. */
  readonly significant: boolean;
  readonly backoff: Backoff;
  readonly failures: readonly FailureRule[];
  readonly isolation: Isolation;
  /**
   * After this many consecutive failures, the child moves from `inline` to `thread`, or from `thread` to `process`.
   * Undefined disables this.
   */
  readonly promoteAfter: number | undefined;
  /** Whether the child's restarts leave its supervisor's restart budget untouched. */
  readonly isBulkhead?: boolean;
}

export interface SupervisorRules {
  readonly strategy: Strategy;
  /** The supervisor escalates after more than `intensity` restarts within the sliding window `periodMs`. */
  readonly intensity: number;
  readonly periodMs: number;
  readonly autoShutdown: AutoShutdown;
  /** Whether stopped children stay stopped when their siblings restart together. OTP would start them again. */
  readonly keepsStopped?: boolean;
  /** Whether a failed first start is retried like any other failure. The supervisor then does not wait for its children. */
  readonly retriesFirstStart?: boolean;
  readonly children: readonly ChildRules[];
}

/** A `down` child is not running. A `waiting` child starts when its backoff expires. */
export type ChildStatus = 'down' | 'starting' | 'up' | 'stopping' | 'waiting';

/**
 * What happens when a start fails:
 * - `give up`: the supervisor exits. This applies to the first start of a static child.
 * - `discard`: the child, which was just added, is removed.
 * - `stay down`: the command that started the child fails.
 * - `restart`: the start is retried, which counts against the restart intensity.
 */
export type StartFailurePolicy = 'give up' | 'discard' | 'stay down' | 'restart';

export interface ChildState {
  readonly rules: ChildRules;
  readonly status: ChildStatus;
  /** The number of starts so far, which identifies the current run. An exit that refers to an older run is ignored. */
  readonly incarnation: number;
  readonly restarts: number;
  /** Whether the child should run. It is false after a permanent exit or a stop command. */
  readonly wanted: boolean;
  /** Whether the child must stop and then start again, because of a group restart or a restart command. */
  readonly recycle: boolean;
  /** The number of consecutive failures, which determines the backoff. */
  readonly failures: number;
  /** The monotonic time at which the child came up. Undefined unless it is up. */
  readonly upSinceMs: number | undefined;
  readonly lastExit: ExitReason | undefined;
  /** The isolation of the next incarnation. It differs from the configured one once `promoteAfter` has taken effect. */
  readonly isolation: Isolation;
  /** Whether the next incarnation starts from the last good state. */
  readonly resume: boolean;
  /** Whether the child declined its last start. */
  readonly ignored: boolean;
  /** What happens if the next start fails. */
  readonly ifStartFails: StartFailurePolicy;
  /** The child's position in the start order. Removed children leave gaps. */
  readonly position: number;
}

export type SupervisorPhase = 'starting' | 'running' | 'restarting' | 'stopping' | 'stopped';

/** The events and commands that a supervisor reacts to. */
export type SupervisorInput =
  | { readonly type: 'start' }
  | { readonly type: 'child.started'; readonly id: string; readonly incarnation: number }
  | { readonly type: 'child.exited'; readonly id: string; readonly incarnation: number; readonly reason: ExitReason }
  | { readonly type: 'backoff.ended'; readonly id: string; readonly incarnation: number }
  | { readonly type: 'shutdown.overdue'; readonly id: string; readonly incarnation: number }
  /** The child declined to start (OTP `ignore`), which is not a failure. */
  | { readonly type: 'child.ignored'; readonly id: string; readonly incarnation: number }
  /** Starts a child that is not running; if that fails, it stays down (OTP `restart_child`). */
  | { readonly type: 'command.start'; readonly id: string }
  /** Stops a child, or cancels its restart, until it is started again (OTP `terminate_child`). */
  | { readonly type: 'command.stop'; readonly id: string }
  /** Stops and starts one child without counting against the restart intensity. OTP has no equivalent. */
  | { readonly type: 'command.restart'; readonly id: string }
  /** Adds a child at the end and starts it. If the start fails, the child is removed (OTP `start_child`). */
  | { readonly type: 'command.add'; readonly rules: ChildRules }
  /** Removes a child that is not running (OTP `delete_child`). */
  | { readonly type: 'command.delete'; readonly id: string }
  /**
   * Replaces the rules (OTP `code_change`). New children are added but not started, and omitted children keep running.
   */
  | { readonly type: 'command.change'; readonly rules: SupervisorRules }
  | { readonly type: 'shutdown' };

/**
 * Why a command is rejected, following OTP's error atoms. `alreadyStarted` and `alreadyPresent` mean that the new
 * child's id belongs to a running or a stopped child. `running` and `restarting` mean that the child cannot be started
 * or deleted now. `notAllowed` means that the strategy does not support the command, or that the rules are
 * contradictory. `stopping` means that the supervisor is shutting down.
 */
export type CommandRejection =
  | 'notFound'
  | 'alreadyStarted'
  | 'alreadyPresent'
  | 'running'
  | 'restarting'
  | 'notAllowed'
  | 'stopping';

/** The time of an input, and a random `fraction` in [0, 1) for backoff jitter. */
export interface InputContext {
  readonly nowMs: number;
  readonly fraction: number;
}

/** The actions that `decide` returns and `RunningSupervisor` performs. */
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
      /** What the supervisor has decided. `give up` escalates, and `end group` is an automatic shutdown. */
      readonly next: 'restart' | 'stay down' | 'give up' | 'discard' | 'end group';
    }
  /** The child was removed from the state. */
  | { readonly type: 'forget'; readonly id: string }
  | { readonly type: 'exit'; readonly reason: ExitReason };
