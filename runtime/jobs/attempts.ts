/**
 * Counts the attempts of a durable job. A job that kills its process would otherwise kill every process that resumes
 * it. Each attempt after the first is therefore committed before the job starts. The first attempt needs no extra
 * write.
 *
 * An attempt may also end because the server is down or full. The ids of the processes are therefore stored too, and
 * only those that have died count against the job.
 *
 * Trade-off: a poison job kills three processes before it is quarantined. After two deaths, interrupted jobs run one at
 * a time.
 */

import type { Liveness } from '../../storage/actorStorage.ts';
import { deferred } from '../../timing/promises.ts';
import { sleepUnlessAborted } from '../../timing/waiting.ts';
import type { ActorWorld } from '../core/definition/define.ts';
import { isAbortedByActorExit } from '../core/instance/scope.ts';
import type { KeyedActors } from '../core/messaging/keyedActors.ts';
import { crashesMax } from '../durable/activation/quarantine.ts';
import { tokenOf, triedByKey } from '../durable/record.ts';
import { ProgramDiedError } from './task.ts';

/**
 * The number of attempts after the first that may have killed their process. Release 0.3 knows only this entry.
 */
const attemptsKey = 'tries';
const retryMs = 100;

/** The events that record attempts in a job's actor. `atMs` makes each of them distinct. */
export type AttemptEvent =
  | { readonly type: 'begin'; readonly tries: number; readonly triedBy?: readonly string[]; readonly atMs: number }
  | { readonly type: 'release'; readonly by?: string | undefined; readonly atMs: number };
export type AttemptCounts = Pick<Extract<AttemptEvent, { readonly type: 'begin' }>, 'tries' | 'triedBy'>;

/** The durable jobs that this process is running. */
export class RunningJobs {
  readonly #running = new Set<JobAttempts>();
  /** For each job id, a promise that resolves when the job's actor has left the state in which it runs the job. */
  readonly ends = new Map<string, Promise<void>>();
  #lastExclusiveRun: Promise<unknown> = Promise.resolve();

  /** Commits that the current attempts do not count, because the process is stopping gracefully. */
  async release(): Promise<void> {
    await Promise.all([...this.#running].map((job) => job.release()));
  }

  async run<T>(job: JobAttempts, run: () => Promise<T>): Promise<T> {
    this.#running.add(job);
    try {
      return await (job.deaths > 1 ? this.#runExclusively(run) : run());
    } finally {
      this.#running.delete(job);
    }
  }

  /** Runs suspects one at a time, so that another crash has only one possible cause. */
  #runExclusively<T>(run: () => Promise<T>): Promise<T> {
    const result = this.#lastExclusiveRun.then(run);
    this.#lastExclusiveRun = result.catch(() => undefined);
    return result;
  }
}

interface JobAttemptsOptions extends Pick<ActorWorld, 'clock' | 'store'> {
  /** The id of the job. */
  readonly key: string;
  readonly actors: () => KeyedActors | undefined;
  readonly running: RunningJobs;
}

/** The attempts of one job, for one incarnation of its actor. */
export class JobAttempts {
  readonly #options: JobAttemptsOptions;
  #isFirst = false;
  #hasBegun = false;
  #attemptRecorded: Promise<void> | undefined;

  constructor(options: JobAttemptsOptions) {
    this.#options = options;
  }

  /** The number of processes that are known to have died while running the job. */
  get deaths(): number {
    if (this.#isFirst) return 0;
    return (
      1 +
      this.#laterAttempts -
      this.#attemptedBy.filter((processId) => this.#liveness?.hasDied(processId) === false).length
    );
  }

  get #laterAttempts(): number {
    return (this.#options.store.get(attemptsKey) as number | undefined) ?? 0;
  }

  /** The ids of the processes that attempted the job. Release 0.3 does not add its own. */
  get #attemptedBy(): readonly string[] {
    return (this.#options.store.get(triedByKey) as readonly string[] | undefined) ?? [];
  }

  get #liveness(): Liveness | undefined {
    return this.#options.actors()?.lives;
  }

  /** The effects of the job's machine. */
  readonly effects = {
    isFirst: (): void => {
      this.#isFirst = true;
      const processId = this.#liveness?.processId;
      if (processId !== undefined) this.#options.store.put(triedByKey, [processId]);
    },
    // The event carries the new count instead of an increment, because it may arrive twice.
    begin: ({ tries, triedBy = [] }: AttemptCounts): void => {
      this.#options.store.put(attemptsKey, tries);
      this.#options.store.put(triedByKey, triedBy);
    },
    release: (by?: string): void => {
      const otherProcesses = this.#attemptedBy.filter((processId) => processId !== by);
      // This event is a duplicate.
      if (by !== undefined && otherProcesses.length === this.#attemptedBy.length) return;
      this.#options.store.put(attemptsKey, this.#laterAttempts - 1);
      this.#options.store.put(triedByKey, otherProcesses);
    },
  };

  /** @param run runs the job in a worker, which first awaits `begins` */
  async run<T>(signal: AbortSignal, run: (begins: () => Promise<void>) => Promise<T>): Promise<T> {
    if (this.deaths >= crashesMax) throw new ProgramDiedError(this.#options.key, crashesMax);
    const begins = async (): Promise<void> => {
      this.#hasBegun = true;
      this.#attemptRecorded ??= this.#recordAttempt(signal);
      await this.#attemptRecorded;
    };
    const { key, running } = this.#options;
    const end = deferred<void>();
    let isRunning = true;
    if (!signal.aborted) running.ends.set(key, end.promise);
    const onEnded = (): void => {
      if (isRunning && isAbortedByActorExit(signal)) void this.release();
      if (running.ends.get(key) === end.promise) running.ends.delete(key);
      end.resolve();
    };
    signal.addEventListener('abort', onEnded);
    try {
      return await running.run(this, () => run(begins));
    } finally {
      isRunning = false;
    }
  }

  /** Withdraws the current attempt, because the job is moving to another process or will run here later. */
  async release(): Promise<void> {
    const { clock } = this.#options;
    const hadBegun = this.#hasBegun;
    this.#hasBegun = false;
    if (hadBegun) await this.#send({ type: 'release', by: this.#liveness?.processId, atMs: clock.now() });
  }

  async #recordAttempt(signal: AbortSignal): Promise<void> {
    const { clock, key, actors } = this.#options;
    const nextCounts = this.#isFirst ? undefined : this.#nextCounts();
    const store = async (): Promise<boolean> => {
      if (nextCounts !== undefined) return this.#send({ type: 'begin', ...nextCounts, atMs: clock.now() });
      // The first attempt is not counted. This read returns only once the job itself is committed.
      return (
        (await actors()
          ?.lookAt(this.#token, key)
          .catch(() => undefined)) !== undefined
      );
    };
    while (!signal.aborted && !(await store())) await sleepUnlessAborted(clock, retryMs, signal);
  }

  #nextCounts(): AttemptCounts {
    const liveness = this.#liveness;
    const deadProcesses = this.#attemptedBy.filter((processId) => liveness?.hasDied(processId) !== false);
    return {
      tries: this.deaths,
      triedBy: liveness === undefined ? deadProcesses : [...deadProcesses, liveness.processId],
    };
  }

  async #send(event: AttemptEvent): Promise<boolean> {
    const { actors, key } = this.#options;
    return (await actors()?.send(this.#token, key, event)) ?? false;
  }

  get #token(): string {
    return tokenOf('job', this.#options.key);
  }
}
