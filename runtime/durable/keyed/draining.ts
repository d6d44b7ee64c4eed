/**
 * Lets running tasks and jobs finish before their actors move to another process, or this process stops (connection
 * draining). The actors continue to handle events meanwhile, because the running work may depend on them.
 *
 * Under load, new tasks start as fast as old ones end, so a drain has two phases. In the open phase, tasks still start,
 * and one slow task delays no other actor. In the closed phase, new tasks are *held*: they are stored without being
 * started, and the next process starts them.
 *
 * Running work may be waiting for a held task or job, even in another process. The drain then *expedites* that actor,
 * which lets it start work for a short time (priority inheritance). Each task gets the full timeout from the moment at
 * which the drain first sees it.
 */
import type { Clock } from '../../../timing/clock.ts';
import { type Deferred, deferred } from '../../../timing/promises.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { Shutdown } from '../../supervisor/model.ts';
import type { BlockedCall } from '../activation/outgoingCalls.ts';

export interface DrainableActor {
  /** One object for each task that a stop would interrupt. */
  readonly runningTasks: readonly object[];
  readonly blockedCalls: Iterable<BlockedCall>;
  /** Called repeatedly during the closed phase. */
  holdTasks?(): void;
}

export const interruptedReason = 'the task did not finish within the shutdown time';
/**
 * With a virtual clock, `system.stop()` stops waiting for tasks if the test has not advanced the clock for this many
 * real milliseconds.
 */
export const stalledClockTimeoutMs = 100;
/** The share of the shutdown time for accepted events and running tasks. The rest is for releasing the actors. */
const drainFraction = 0.8;

/** Returns how long a child with this shutdown timeout waits for running tasks. */
export const taskTimeoutMsOf = (shutdown: Shutdown): number =>
  typeof shutdown === 'number' ? drainFraction * shutdown : { kill: 0, infinity: Number.POSITIVE_INFINITY }[shutdown];

export const drainPollMs = 20;
/** How long an expedited actor may start work. A call that is still blocked renews this in time. */
export const expeditedForMs = 500;
const expediteIntervalMs = 200;
/** Limits the load when thousands of tasks are waiting for queued jobs. */
const expeditedPerPollMax = 32;
const graceFraction = 0.2;
const graceMaxMs = 10_000;

/**
 * Returns how long a stopping system still starts tasks, so that a sequence of short ones can finish. A task that starts
 * at the end of this period still ends within the shutdown timeout.
 */
export const graceMsOf = (tasksMs: number): number => Math.min(graceMaxMs, graceFraction * tasksMs);

export interface DrainOptions {
  readonly clock: Clock;
  /** How long each task may take. */
  readonly tasksMs: number;
  readonly listActors: () => readonly DrainableActor[];
}

/** The limits of a drain, on the monotonic clock. */
export interface DrainLimits {
  /** The latest end of the open phase. */
  readonly closeAtMs: number;
  readonly deadlineMs: number;
}

export class TaskDrainer {
  /** When the closed phase began, on the monotonic clock. */
  closedAtMs: number | undefined;
  readonly #options: DrainOptions;
  readonly #startedAtMs: number;
  readonly #nextPoll: Timeout;
  readonly #deadlinesByTask = new WeakMap<object, number>();
  readonly #expeditedAtMs = new WeakMap<BlockedCall, number>();
  readonly #initialTasks: ReadonlySet<object>;
  /** The actors that have been running tasks since the drain began. */
  #busyActors: readonly DrainableActor[];
  #closeAtMs = Number.POSITIVE_INFINITY;
  #deadlineMs = Number.POSITIVE_INFINITY;
  /** A task that starts later could not be held. It gets less time, so that a series of them cannot prolong the drain. */
  #lastStartMs = Number.NEGATIVE_INFINITY;
  #idle: Deferred<void> | undefined;

  constructor(options: DrainOptions) {
    this.#options = options;
    this.#startedAtMs = options.clock.elapsed();
    this.#nextPoll = new Timeout(options.clock);
    this.#busyActors = options.listActors();
    this.#initialTasks = new Set(this.#busyActors.flatMap(({ runningTasks }) => runningTasks));
  }

  get isClosed(): boolean {
    return this.closedAtMs !== undefined;
  }

  /** Applies these limits, where they are earlier than the current ones. */
  limit({ closeAtMs = this.#closeAtMs, deadlineMs = this.#deadlineMs }: Partial<DrainLimits>): void {
    const isEarlier = closeAtMs < this.#closeAtMs || deadlineMs < this.#deadlineMs;
    this.#deadlineMs = Math.min(this.#deadlineMs, deadlineMs);
    this.#closeAtMs = Math.min(this.#closeAtMs, closeAtMs, deadlineMs);
    if (isEarlier) this.recheck();
  }

  /** Notes that one of the actors has been expedited, so that the work which it starts gets the full timeout. */
  onExpedited(): void {
    this.#lastStartMs = this.#options.clock.elapsed() + expeditedForMs;
  }

  /** Returns a promise that resolves when each task has finished or timed out, or undefined if that is already so. */
  whenIdle(): Promise<void> | undefined {
    if (this.#idle === undefined) this.#poll();
    return this.#idle?.promise;
  }

  /** Checks the tasks now instead of at the next poll. */
  recheck(): void {
    if (this.#idle !== undefined) this.#poll();
  }

  #poll(): void {
    const nowMs = this.#options.clock.elapsed();
    const actors = this.#options.listActors();
    if (!this.isClosed) {
      this.#lastStartMs = Math.max(this.#lastStartMs, nowMs);
      if (!this.#staysOpen(nowMs)) this.closedAtMs = nowMs;
    }
    if (this.isClosed) for (const actor of actors) actor.holdTasks?.();
    const awaitedActors = actors.filter((actor) => this.#listAwaitedTasks(actor, nowMs).length > 0);
    if (awaitedActors.length === 0) {
      this.#nextPoll.cancel();
      this.#idle?.resolve();
      this.#idle = undefined;
      return;
    }
    this.#idle ??= deferred();
    // A very short timeout needs a shorter interval, or the drain would overrun it.
    const intervalMs = Math.min(drainPollMs, Math.max(1, graceMsOf(this.#options.tasksMs)));
    this.#nextPoll.start(intervalMs, () => this.#poll());
    this.#expedite(awaitedActors, nowMs);
  }

  #staysOpen(nowMs: number): boolean {
    const isInGracePeriod = nowMs < this.#startedAtMs + graceMsOf(this.#options.tasksMs);
    this.#busyActors = this.#busyActors.filter((actor) =>
      this.#listAwaitedTasks(actor, nowMs).some((task) => isInGracePeriod || this.#initialTasks.has(task)),
    );
    return this.#busyActors.length > 0 && nowMs < this.#closeAtMs;
  }

  /** Returns an actor's running tasks that have not timed out. */
  #listAwaitedTasks({ runningTasks }: DrainableActor, nowMs: number): readonly object[] {
    return runningTasks.filter((task) => {
      const deadlineMs = this.#deadlinesByTask.get(task) ?? Math.min(nowMs, this.#lastStartMs) + this.#options.tasksMs;
      this.#deadlinesByTask.set(task, deadlineMs);
      return nowMs < Math.min(deadlineMs, this.#deadlineMs);
    });
  }

  /** Expedites the receivers of blocked calls, beginning with those that have waited longest for that. */
  #expedite(actors: readonly DrainableActor[], nowMs: number): void {
    const expeditedAtMs = (call: BlockedCall) =>
      this.#expeditedAtMs.get(call) ?? this.#startedAtMs - 2 * expediteIntervalMs;
    const dueCalls = actors
      .flatMap(({ blockedCalls }) => [...blockedCalls])
      .filter((call) => nowMs >= expeditedAtMs(call) + expediteIntervalMs)
      .sort((a, b) => expeditedAtMs(a) - expeditedAtMs(b));
    for (const call of dueCalls.slice(0, expeditedPerPollMax)) {
      this.#expeditedAtMs.set(call, nowMs);
      call.expedite();
    }
  }
}
