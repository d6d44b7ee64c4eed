/** The saved state of a machine, which a supervisor or a store passes from one run (incarnation) to the next. */
import type { AnyEventObject } from 'xstate';

/** The backoff of a task or a timer that has crashed its actor. */
export interface RetryState {
  /** The number of consecutive failures. */
  readonly failures: number;
  /** The earliest time for the next attempt, in Unix milliseconds. */
  readonly atMs: number;
  /** The start of the last error's text. Releases up to 0.8 do not store it. */
  readonly error?: string;
  /** The delay of a `RetryAfterError`, which may exceed the longest backoff. Releases up to 0.10 ignore it. */
  readonly requestedMs?: number;
}

/** A delayed event that has not fired yet. */
export interface DelayedEvent {
  /** The id that cancels the event when its state is exited. */
  readonly id: string;
  readonly event: AnyEventObject;
  /** The full delay in milliseconds. */
  readonly delayMs: number;
  /** When the event would have fired, in Unix milliseconds. */
  readonly dueMs: number;
  /** The earlier `dueMs` of a timer that was restored while the clock was set back. */
  readonly rewoundFromMs?: number;
  /** The remaining delay when the state was saved, in milliseconds. */
  readonly leftMs: number;
  /** Among timers with the same deadline, the one with the lower number fires first. */
  readonly order?: number;
  /**
   * Identifies the `after` transition that started this timer, even if the machine changes. It is empty for a delayed
   * `raise` or `sendTo` whose receiver handles the event.
   */
  readonly origin?: string;
  readonly retry?: RetryState;
}

/** The durable job whose result is also the result of a task. Only releases 0.9 and 0.10 create it (storedJobWait.ts). */
export interface AwaitedJob {
  /** The pool's name in the supervision tree. */
  readonly pool: string;
  readonly id: string;
  /** When the wait times out, in Unix milliseconds. */
  readonly untilMs?: number;
  /** What to submit again, if the job is not known to be stored. */
  readonly submission?: { readonly input: unknown } | undefined;
}

/** How a task continues after a graceful stop: it starts for the first time, or it waits for its job again. */
export type TaskResumption = 'start' | AwaitedJob;

/** A child actor, invoked or spawned: a machine, a promise, a task, an activity or any other logic. */
export interface PersistedChild {
  /** The id of the child, as in `xstate.error.actor.<id>`. */
  readonly id: string;
  /** The name under which the child's logic is registered (XState's `src`). */
  readonly source: string;
  /** The child's snapshot in XState's persisted format. It is omitted if the child will not be restarted. */
  readonly snapshot?: unknown;
  /** The delayed events that a child machine sends to itself. */
  readonly delayed?: readonly DelayedEvent[];
  readonly systemId?: string;
  /** Whether the child reports its snapshots to its parent, for `onSnapshot`. */
  readonly syncSnapshot?: boolean;
  /** Whether the child only holds state and runs nothing, as a `fromTransition` actor does. */
  readonly isPassive?: boolean;
  /** Whether the child crashed its actor or its process, in which case a restore does not restart the child. */
  readonly hasFailed?: boolean;
  readonly retry?: RetryState;
  /** Identifies the `invoke` that started the child, even after the machine has changed. */
  readonly origin?: string;
  /** For a child spawned from an inline machine, which has no name: a signature by which a restore finds it. */
  readonly logic?: string;
  readonly failure?: TaskFailure;
  /** Set if a graceful stop has left the task to the next process without interrupting it. */
  readonly resumption?: TaskResumption;
  /** The task's idempotency key, which a migration must keep. */
  readonly idempotencyKey?: string | undefined;
}

/** The data needed to rerun a failed task when its dead letter is resent. */
export interface TaskFailure {
  /** The event type of the dead letter that reported the failure. */
  readonly letter: string;
  /** Whether the task itself failed, as opposed to the handling of its result. */
  readonly isIncomplete: boolean;
  /** Set if the state became too large, which `onError` is then told. Releases up to 0.11 report an interruption. */
  readonly isTooLarge?: true;
  /** The task's failed attempts and its last error. */
  readonly retry?: RetryState;
  readonly hasInput: boolean;
  readonly input?: unknown;
}

/** The saved state of a machine, from which another incarnation or process can resume. */
export interface PersistedState {
  /** The state value, such as `'idle'` or `{ leading: 'announcing' }`. */
  readonly value: unknown;
  /** The machine's context. */
  readonly context: unknown;
  /** The states that each history state remembers, by id. */
  readonly history: Readonly<Record<string, readonly string[]>>;
  /** The machine's own pending timers and delayed events. */
  readonly delayed: readonly DelayedEvent[];
  /** The ids of the active states in the order of their entry, if `always` transitions in parallel regions depend on it. */
  readonly entryOrder?: readonly string[];
  /**
   * A signature of the fields in the machine's initial context. It is missing, like `spent`, from states written
   * by version 0.5 or earlier.
   */
  readonly fields?: string;
  /**
   * Signatures of the assigned context fields, and of the entry actions and eventless transitions of the active states.
   * It is missing from states written by version 0.6 or earlier.
   */
  readonly outline?: string;
  /**
   * The timers that have already fired and the invokes that have finished in the active states, so that a restore does
   * not start them again. A migration can add an entry to skip a newly added timer or invoke.
   */
  readonly spent?: readonly { readonly id: string; readonly origin?: string }[];
  /** The children that were running. */
  readonly invoked: readonly PersistedChild[];
  /** The children that have finished and that the machine can still address. */
  readonly finished?: readonly PersistedChild[];
  /** Delayed events between actors and in nested children. `from` and `to` are paths of child ids; the root's is empty. */
  readonly timers?: readonly (DelayedEvent & { readonly from: readonly string[]; readonly to: readonly string[] })[];
}

/**
 * What happens when a durable actor that has reached its final state is started again.
 * - `keep`: the actor stays finished.
 * - `reset`: it runs once more, and then stays finished.
 * - `repeat`: it runs again at every start, and no result is stored.
 */
export type CompletionPolicy = 'keep' | 'reset' | 'repeat';
