/** The contracts of a drain, which lets durable work finish before a stop or a handover (activation/drain.ts). */

export const drainPollMs = 20;
/**
 * With a virtual clock, a stop no longer waits for tasks if the test has not advanced the clock for this many real
 * milliseconds.
 */
export const stalledClockTimeoutMs = 100;

export interface Admission {
  /**
   * During a drain, a new task starts only if a timer of its state would fire within this time. With `Infinity`, every
   * task and job starts. It is undefined if there is no drain.
   */
  readonly admissionMs: number | undefined;
}

/** A task or a job that a stop would interrupt. Its identity is stable while it runs. */
export interface RunningWork {
  /** The time until a timer of its state fires. With 0, this only stands for work that may exist. */
  readonly limitMs: number;
}

/** The tasks of one actor, or one job, as a drain sees them. */
export interface DrainableTasks {
  listRunning(): readonly RunningWork[];
  /** Applies the current admission to the work that has not started. */
  review(): void;
  /** Adds to the saved state what the next process needs in order to continue the work. */
  prepareHandover?(): void;
}

/** What one drain is waiting for. */
export interface PendingWork {
  /** How long its slowest work may take, and the most that this can ever be. */
  readonly slowestMs: number;
  readonly horizonMs: number;
  /** Drains of a lower rank start all their tasks meanwhile. */
  readonly rank: number;
}

/** Durable jobs drain before all tasks. */
export const jobRank = Number.POSITIVE_INFINITY;

/** The drains whose work ends one stop, so that each knows whether holding a task would make it wait for slower work. */
export class DrainGroup {
  readonly #workByDrain = new Map<object, PendingWork>();

  report(drain: object, work: PendingWork | undefined): void {
    if (work === undefined) this.#workByDrain.delete(drain);
    else this.#workByDrain.set(drain, work);
  }

  maxOf(field: keyof PendingWork): number {
    let max = 0;
    for (const work of this.#workByDrain.values()) max = Math.max(max, work[field]);
    return max;
  }
}

/** Asks a child to let its work finish, because it is about to be stopped. */
export interface DrainRequest {
  /** When to stop waiting, on the monotonic clock. */
  readonly deadlineMs: number;
  /** The time that the caller allows for each task, if the child has no `shutdown` option. */
  readonly tasksMs?: number;
  readonly group?: DrainGroup;
  /** Whether the child with this id is down, and cannot start before this stop has ended. */
  readonly blocks?: (childId: string) => boolean;
}

/**
 * The depth of a request to expedite a job whose waiter is not being drained, but would time out. It is too deep to be
 * passed on, and counts only while work from before the drain is running, so that it cannot prolong the drain forever.
 */
export const timeoutExpediteDepth = 100;
