/**
 * Counts the attempts of a durable job, in order to quarantine a poison job: one that kills every process that runs it.
 * An attempt is recorded only while the job has a worker, and is committed before the job starts.
 *
 * An attempt may also end because the server is down or full. The ids of the attempting processes are therefore stored
 * too, and only processes that have died count against the job.
 *
 * Trade-off: a poison job kills three processes before it is quarantined. After two crashes, interrupted jobs run one
 * at a time. A busy pool leaves some attempts unrecorded (`AttemptWriteBudget`), which can cost one more crash.
 */
import type { Liveness } from '../../storage/actorStorage.ts';
import type { Store } from '../../storage/store.ts';
import type { Clock } from '../../timing/clock.ts';
import { attemptingProcessesKey } from '../durable/record.ts';

/** The store key for the number of attempts after the first. */
const retryCountKey = 'tries';

export class JobAttempts {
  readonly #store: Store;
  readonly #liveness: Liveness;
  /** It is -1 until the first attempt. */
  #retryCount = -1;
  /** The ids of the processes that attempted the job. Version 0.3 did not store them. */
  #attemptedBy: readonly string[] = [];

  constructor(store: Store, liveness: Liveness) {
    this.#store = store;
    this.#liveness = liveness;
  }

  /** Reads the attempts of a stored job. */
  load(): void {
    this.#retryCount = (this.#store.get(retryCountKey) as number | undefined) ?? 0;
    this.#attemptedBy = (this.#store.get(attemptingProcessesKey) as readonly string[] | undefined) ?? [];
  }

  /** The number of processes that are known to have died while running the job. */
  get crashCount(): number {
    return 1 + this.#retryCount - this.#attemptedBy.filter((processId) => !this.#hasDied(processId)).length;
  }

  #hasDied(processId: string): boolean {
    return processId !== this.#liveness.processId && this.#liveness.hasDied(processId);
  }

  /** Records that no attempt has crashed a process, because the job is new or its process has survived an attempt. */
  reset(): void {
    this.#save(-1, []);
  }

  /** Adds this process's attempt to the next commit, unless it is already recorded. */
  begin(): void {
    const { processId } = this.#liveness;
    if (this.#attemptedBy.includes(processId)) return;
    this.#save(this.crashCount, [...this.#attemptedBy.filter((id) => this.#hasDied(id)), processId]);
  }

  /** Withdraws this process's attempt, so that its graceful stop does not count as a crash. */
  withdraw(): void {
    const others = this.#attemptedBy.filter((processId) => processId !== this.#liveness.processId);
    if (others.length < this.#attemptedBy.length) this.#save(this.#retryCount - 1, others);
  }

  #save(retryCount: number, attemptedBy: readonly string[]): void {
    // A missing entry stands for 0.
    if (retryCount !== 0 || this.#store.get(retryCountKey) !== undefined) this.#store.put(retryCountKey, retryCount);
    this.#store.put(attemptingProcessesKey, attemptedBy);
    this.#retryCount = retryCount;
    this.#attemptedBy = attemptedBy;
  }
}

const budgetWindowMs = 1_000;
const writesPerWindow = 10;

/**
 * A job that has waited for its worker needs an extra commit to record its attempt, which adds about a third to the
 * cost of a short job. The process that stored the job therefore makes only a few such commits per second. Every later
 * process records all attempts.
 */
export class AttemptWriteBudget {
  readonly #clock: Clock;
  #windowEndMs = Number.NEGATIVE_INFINITY;
  #writeCount = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns whether another write is allowed now, and counts it. */
  take(): boolean {
    const nowMs = this.#clock.elapsed();
    if (nowMs >= this.#windowEndMs) {
      this.#windowEndMs = nowMs + budgetWindowMs;
      this.#writeCount = 0;
    }
    return this.#writeCount++ < writesPerWindow;
  }
}
