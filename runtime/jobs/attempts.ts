/**
 * Counts the attempts of a durable job, in order to quarantine a poison job: one that kills every process that runs it.
 * Each attempt after the first is committed before the job starts. The first attempt needs no extra write.
 *
 * An attempt may also end because the server is down or full. The ids of the attempting processes are therefore stored
 * too, and only processes that have died count against the job.
 *
 * Trade-off: a poison job kills three processes before it is quarantined. After two crashes, interrupted jobs run one
 * at a time.
 */

import type { Liveness } from '../../storage/actorStorage.ts';
import { deferred } from '../../timing/promises.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import type { ActorWorld } from '../core/definition/define.ts';
import { isAbortedByActorExit } from '../core/instance/scope.ts';
import type { KeyedActors } from '../core/messaging/keyedActors.ts';
import { crashesMax } from '../durable/activation/quarantine.ts';
import { attemptingProcessesKey, tokenOf } from '../durable/record.ts';
import { ProgramDiedError } from './jobCall.ts';

/**
 * The store key for the number of attempts after the first. Version 0.3 reads only this count, and not the process ids.
 */
const attemptsKey = 'tries';
const retryMs = 100;

/**
 * The events that record (`begin`) or withdraw (`release`) an attempt in a job's actor. `tries` is the retry count, and
 * `triedBy` lists the ids of the attempting processes. The timestamp `atMs` makes each event unique.
 */
export type AttemptEvent =
  | { readonly type: 'begin'; readonly tries: number; readonly triedBy?: readonly string[]; readonly atMs: number }
  | { readonly type: 'release'; readonly by?: string | undefined; readonly atMs: number };
export type AttemptCounts = Pick<Extract<AttemptEvent, { readonly type: 'begin' }>, 'tries' | 'triedBy'>;

/** The durable jobs that this process is running. */
export class RunningJobs {
  readonly #jobs = new Set<JobAttempts>();
  /** For each job id, a promise that resolves when the job's current attempt has ended. */
  readonly attemptEndsById = new Map<string, Promise<void>>();
  #lastExclusiveRun: Promise<unknown> = Promise.resolve();

  /** Withdraws the attempts of all running jobs during a graceful stop, so that they are not counted as crashes. */
  async release(): Promise<void> {
    await Promise.all([...this.#jobs].map((job) => job.release()));
  }

  /** Tracks a job while it runs. One that was running during two crashes waits for other such jobs to end. */
  async run<T>(job: JobAttempts, run: () => Promise<T>): Promise<T> {
    this.#jobs.add(job);
    try {
      return await (job.crashCount > 1 ? this.#runExclusively(run) : run());
    } finally {
      this.#jobs.delete(job);
    }
  }

  /**
   * Runs jobs that are suspected of killing their process one at a time, so that another crash identifies the culprit.
   */
  #runExclusively<T>(run: () => Promise<T>): Promise<T> {
    const result = this.#lastExclusiveRun.then(run);
    // The caller receives the error through `result`. The next job only needs to know that this one has ended.
    this.#lastExclusiveRun = result.catch(() => undefined);
    return result;
  }
}

interface JobAttemptsOptions extends Pick<ActorWorld, 'clock' | 'store'> {
  /** The id of the job. */
  readonly key: string;
  /** Returns the keyed actors that store the pool's jobs, one per job, or undefined while they are unavailable. */
  readonly actors: () => KeyedActors | undefined;
  readonly runningJobs: RunningJobs;
}

/** The attempts of one job, for one run of its actor. */
export class JobAttempts {
  readonly #options: JobAttemptsOptions;
  #isFirstAttempt = false;
  #hasBegun = false;
  #attemptRecorded: Promise<void> | undefined;

  constructor(options: JobAttemptsOptions) {
    this.#options = options;
  }

  /** The number of processes that are known to have died while running the job. */
  get crashCount(): number {
    if (this.#isFirstAttempt) return 0;
    const survivors = this.#attemptedBy.filter((processId) => this.#liveness?.hasDied(processId) === false);
    const attemptCount = 1 + this.#retryCount;
    return attemptCount - survivors.length;
  }

  get #retryCount(): number {
    return (this.#options.store.get(attemptsKey) as number | undefined) ?? 0;
  }

  /** The ids of the processes that attempted the job. Processes running version 0.3 are missing from the list. */
  get #attemptedBy(): readonly string[] {
    return (this.#options.store.get(attemptingProcessesKey) as readonly string[] | undefined) ?? [];
  }

  get #liveness(): Liveness | undefined {
    return this.#options.actors()?.lives;
  }

  /** The effects of the job's machine. */
  readonly effects = {
    isFirst: (): void => {
      this.#isFirstAttempt = true;
      const processId = this.#liveness?.processId;
      if (processId !== undefined) this.#options.store.put(attemptingProcessesKey, [processId]);
    },
    // The event carries the new count instead of an increment, because it may arrive twice.
    begin: ({ tries, triedBy = [] }: AttemptCounts): void => {
      this.#options.store.put(attemptsKey, tries);
      this.#options.store.put(attemptingProcessesKey, triedBy);
    },
    release: (releasingProcessId?: string): void => {
      const otherProcesses = this.#attemptedBy.filter((processId) => processId !== releasingProcessId);
      // The process is no longer listed, so this is a duplicate event and must not decrement the count again.
      if (releasingProcessId !== undefined && otherProcesses.length === this.#attemptedBy.length) return;
      this.#options.store.put(attemptsKey, this.#retryCount - 1);
      this.#options.store.put(attemptingProcessesKey, otherProcesses);
    },
  };

  /**
   * Runs one attempt, unless the job is quarantined.
   * @param run runs the job in a worker. It must await `beforeStart`, which commits the attempt, before the job starts.
   */
  async run<T>(signal: AbortSignal, run: (beforeStart: () => Promise<void>) => Promise<T>): Promise<T> {
    if (this.crashCount >= crashesMax) throw new ProgramDiedError(this.#options.key, crashesMax);
    const beforeStart = async (): Promise<void> => {
      this.#hasBegun = true;
      this.#attemptRecorded ??= this.#recordAttempt(signal);
      await this.#attemptRecorded;
    };
    const { key, runningJobs } = this.#options;
    const attemptEnded = deferred<void>();
    let isRunning = true;
    if (!signal.aborted) runningJobs.attemptEndsById.set(key, attemptEnded.promise);
    const onEnded = (): void => {
      if (isRunning && isAbortedByActorExit(signal)) void this.release();
      if (runningJobs.attemptEndsById.get(key) === attemptEnded.promise) runningJobs.attemptEndsById.delete(key);
      attemptEnded.resolve();
    };
    signal.addEventListener('abort', onEnded);
    try {
      return await runningJobs.run(this, () => run(beforeStart));
    } finally {
      isRunning = false;
    }
  }

  /** Withdraws the current attempt, because the job is moving to another process or will run here later. */
  async release(): Promise<void> {
    const { clock } = this.#options;
    const wasStarted = this.#hasBegun;
    this.#hasBegun = false;
    if (wasStarted) await this.#send({ type: 'release', by: this.#liveness?.processId, atMs: clock.now() });
  }

  /** Resolves once the attempt is committed, and retries until then or until the signal aborts. */
  async #recordAttempt(signal: AbortSignal): Promise<void> {
    const { clock, key, actors } = this.#options;
    const nextCounts = this.#isFirstAttempt ? undefined : this.#nextCounts();
    const tryCommit = async (): Promise<boolean> => {
      if (nextCounts !== undefined) return this.#send({ type: 'begin', ...nextCounts, atMs: clock.now() });
      // The first attempt is not recorded, but it must wait until the job's submission is committed. A successful read
      // of the actor confirms that commit. If the read fails, the loop below retries.
      const view = await actors()
        ?.lookAt(this.#token, key)
        .catch(() => undefined);
      return view !== undefined;
    };
    while (!signal.aborted && !(await tryCommit())) await sleepUnlessAborted(clock, retryMs, signal);
  }

  #nextCounts(): AttemptCounts {
    const liveness = this.#liveness;
    const deadProcesses = this.#attemptedBy.filter((processId) => liveness?.hasDied(processId) !== false);
    return {
      tries: this.crashCount,
      triedBy: liveness === undefined ? deadProcesses : [...deadProcesses, liveness.processId],
    };
  }

  async #send(event: AttemptEvent): Promise<boolean> {
    const { actors, key } = this.#options;
    return (await actors()?.send(this.#token, key, event)) ?? false;
  }

  /** The job's id, escaped for use in subjects and store keys. */
  get #token(): string {
    return tokenOf('job', this.#options.key);
  }
}
