/** The drain of one partition: it decides which of its actors may still start tasks or jobs (draining.ts). */
import { type DrainOptions, expeditedForMs, TaskDrainer } from './draining.ts';
import { rejectionMaxMs } from './taskStartEvents.ts';

export interface PartitionDrainOptions extends DrainOptions {
  /** Whether the next owner could be a process that cannot continue held tasks or waits for jobs. */
  readonly isLegacyHandover: boolean;
}

export class PartitionDrain {
  readonly tasks: TaskDrainer;
  readonly isLegacyHandover: boolean;
  readonly #clock: DrainOptions['clock'];
  readonly #expeditedUntilMs = new Map<string, number>();
  #isSealed = false;

  constructor(options: PartitionDrainOptions) {
    this.tasks = new TaskDrainer(options);
    this.isLegacyHandover = options.isLegacyHandover;
    this.#clock = options.clock;
  }

  /** Whether an actor must leave new work to the next process. */
  holds(token: string): boolean {
    if (!this.tasks.isClosed || this.isLegacyHandover) return false;
    return this.#isSealed || this.#clock.elapsed() >= (this.#expeditedUntilMs.get(token) ?? Number.NEGATIVE_INFINITY);
  }

  /** Whether events that could start a task are turned away (taskStartEvents.ts). */
  get rejectsTaskStarts(): boolean {
    const { closedAtMs } = this.tasks;
    if (!this.isLegacyHandover || closedAtMs === undefined) return false;
    return this.#isSealed || this.#clock.elapsed() < closedAtMs + rejectionMaxMs;
  }

  /** Lets an actor start work for a short time. Returns false if it is too late for that. */
  expedite(token: string): boolean {
    if (this.#isSealed) return false;
    this.#expeditedUntilMs.set(token, this.#clock.elapsed() + expeditedForMs);
    this.tasks.onExpedited();
    return true;
  }

  /** Allows no further work, because the partition is about to be released. */
  seal(): void {
    this.#isSealed = true;
  }
}
