/**
 * A worker pool, as one supervised child. If a job kills its worker, the pool replaces the worker at once. If workers
 * fail to start, the pool exits and its supervisor decides what happens.
 *
 * Trade-off: `restart` and `kill` apply to the whole pool, and not to a single worker.
 *
 * A task is one call of `run`. A durable job is a job with an `id`, which is stored as a keyed actor (durableJobs.ts)
 * and submits its task to this pool.
 */

import type { Clock, Timer } from '../../timing/clock.ts';
import { DeadlineError } from '../../timing/waiting.ts';
import type { ChildHandle, ChildHooks, ChildView, ProgramContext } from '../core/child/child.ts';
import type { ExitReason } from '../core/child/exitReason.ts';
import type { PoolStatus } from '../core/definition/job.ts';
import { runUnattributed } from '../core/instance/attribution.ts';
import { isInWatchedDispatch } from '../core/instance/watchedDispatch.ts';
import type { KeyedActors } from '../core/messaging/keyedActors.ts';
import type { MailboxOptions } from '../core/messaging/mailbox.ts';
import { getTransferList, transfer } from '../isolation/transfer.ts';
import { type Backoff, backoffDelayMs } from '../options/backoff.ts';
import { startProgram } from '../supervisor/tree.ts';
import { RunningJobs } from './attempts.ts';
import { deserializeFailure, type JobReport } from './defineJob.ts';
import { defineDurableJobs } from './durableJobs.ts';
import { JobMeters } from './jobMeters.ts';
import {
  AbortListeners,
  PoolStoppedError,
  QueueFullError,
  Task,
  type TaskOptions,
  type TaskOutcome,
  TaskQueue,
  WorkerDiedError,
} from './task.ts';
import { Worker, type WorkerHooks, type WorkerOptions } from './worker.ts';

/** A cancelled job has this many milliseconds to react to its signal before its worker is replaced. */
const abortGraceMs = 1_000;
/** The pool exits if a worker fails this many times in a row while no other worker is up. */
const failuresMax = 5;

interface PoolOptions extends Omit<WorkerOptions, 'site'> {
  readonly workers: number;
  readonly queue: MailboxOptions;
  /** The backoff for retrying a job, and for restarting a worker that failed without a job. */
  readonly backoff: Backoff;
  readonly keepMs: number | undefined;
  readonly shards?: number | undefined;
}

/** In the phase `ending`, the pool accepts no more jobs, but running jobs may finish. */
type PoolState =
  | { readonly phase: 'starting' | 'running'; readonly exit?: undefined }
  | { readonly phase: 'ending' | 'exited'; readonly exit: ExitReason };

export class JobPool implements ChildHandle, WorkerHooks {
  readonly id: string;
  readonly #options: PoolOptions;
  readonly #context: ProgramContext;
  readonly #hooks: ChildHooks;
  readonly #queue: TaskQueue;
  readonly #workers: readonly Worker[];
  readonly #meters: JobMeters;
  readonly #abortListeners = new AbortListeners();
  /** The child that runs the actors of durable jobs. */
  readonly #durableJobs: ChildHandle | undefined;
  readonly runningDurableJobs = new RunningJobs();
  #areDurableJobsUp = false;
  /** The backoff timers, each with the task to retry, or undefined if it restarts a worker. */
  readonly #backoffTimers = new Map<Timer, Task | undefined>();
  #state: PoolState = { phase: 'starting' };
  #lastCallId = 0;

  constructor(options: PoolOptions, context: ProgramContext, hooks: ChildHooks) {
    this.id = context.id;
    this.#options = options;
    this.#context = context;
    this.#hooks = hooks;
    this.#queue = new TaskQueue(options.queue);
    this.#meters = new JobMeters(context.world, options.job.name, () => this.status());
    const workerIds = Array.from({ length: options.workers }, (_, index) => `${context.id}-${index + 1}`);
    this.#workers = workerIds.map((id) => new Worker(id, { ...options, site: context }, this));
    if (options.keepMs !== undefined) this.#durableJobs = this.#createDurableJobs(options.keepMs);
  }

  get clock(): Clock {
    return this.#context.world.clock;
  }

  get byKey(): KeyedActors | undefined {
    return this.#durableJobs?.byKey;
  }

  #createDurableJobs(keepMs: number): ChildHandle {
    const run = (input: unknown, options: TaskOptions) => this.run(input, { ...options, isDurable: true });
    const actors = () => (this.#isOpen ? this.byKey : undefined);
    const hooks: ChildHooks = {
      started: () => {
        this.#areDurableJobsUp = true;
        this.onWorkerUp();
      },
      exited: (reason) => {
        this.#areDurableJobsUp = false;
        this.#beginExit(reason);
        this.#reportExit();
      },
      undelivered: (event, reason) => this.#hooks.undelivered?.(event, reason),
    };
    const name = this.id.slice(this.id.indexOf('/') + 1);
    return startProgram(
      defineDurableJobs(
        name,
        { keepMs, shards: this.#options.shards },
        { run, runningJobs: this.runningDurableJobs, actors },
      ),
      hooks,
      this.#context,
    );
  }

  start(): void {
    this.#durableJobs?.start?.();
    for (const worker of this.#workers) if (this.#isOpen) worker.start();
  }

  get #isOpen(): boolean {
    return this.#state.exit === undefined;
  }

  view(): ChildView {
    const { waiting, running } = this.status();
    const { isolation, workers } = this.#options;
    return { state: `${running} of ${workers} busy`, mailbox: waiting, isolation, pid: null };
  }

  status(): PoolStatus {
    const workers = this.#workers.map(({ id, isUp, task, incarnation, pid }) => {
      const idleState = isUp ? ('idle' as const) : ('starting' as const);
      const state = task === undefined ? idleState : ('busy' as const);
      return { id, state, incarnation, pid };
    });
    const retryCount = [...this.#backoffTimers.values()].filter((task) => task !== undefined).length;
    const running = workers.filter(({ state }) => state === 'busy').length;
    return { waiting: this.#queue.size + retryCount, running, ...this.#meters.counts, workers };
  }

  run(input: unknown, { signal, withinMs, onProgress, beforeStart, isDurable = false }: TaskOptions): Promise<unknown> {
    if (signal?.aborted) return Promise.reject(signal.reason);
    if (!this.#isOpen) return Promise.reject(new PoolStoppedError(this.id, this.#state.exit));
    const { clock } = this.#context.world;
    return new Promise((resolve, reject) => {
      const submittedAtMs = clock.elapsed();
      const onSettled = (outcome: TaskOutcome): void =>
        this.#meters.recordOutcome(outcome, clock.elapsed() - submittedAtMs);
      const task = new Task(++this.#lastCallId, input, {
        resolve,
        reject,
        onSettled,
        onProgress,
        beforeStart,
      });
      task.trace = this.#context.world.tracing?.here();
      if (signal !== undefined) task.onEnd(this.#abortListeners.on(signal, (reason) => this.#cancel(task, reason)));
      if (withinMs !== undefined) {
        const onTimeout = (): void => this.#cancel(task, new DeadlineError(`a job of ${this.id}`, withinMs));
        const timer = clock.after(withinMs, onTimeout);
        task.onEnd(() => clock.cancel(timer));
      }
      const refusedTask = this.#queue.put(task, isDurable);
      refusedTask?.fail(new QueueFullError(this.id, this.#options.queue.capacity), 'refused');
      this.#assignTasks();
    });
  }

  room(): Promise<void> {
    return this.#queue.waitForCapacity();
  }

  #assignTasks(): void {
    // Postpone the assignment while the watchdog is timing a keyed actor, which would be blamed for an inline job's run
    // time.
    if (isInWatchedDispatch()) {
      runUnattributed(() => this.clock.soon(() => this.#assignTasks()));
      return;
    }
    for (const worker of this.#workers) {
      while (worker.isIdle && this.#isOpen) {
        const task = this.#queue.take();
        if (task === undefined) return;
        this.#startTask(worker, task);
      }
    }
  }

  #startTask(worker: Worker, task: Task): void {
    worker.task = task;
    const preparation = task.beforeStart();
    if (preparation === undefined) this.#dispatch(worker, task);
    else
      void preparation.then(() => {
        // Do nothing if the task was cancelled or its worker exited in the meantime.
        if (worker.task !== task) return;
        this.#dispatch(worker, task);
        this.#assignTasks();
      });
  }

  #dispatch(worker: Worker, task: Task): void {
    const { callId, input } = task;
    task.state = 'running';
    try {
      worker.send(transfer({ type: 'job', call: callId, input }, getTransferList(input)));
    } catch (error) {
      worker.task = undefined;
      task.fail(error, 'failed');
    }
  }

  #cancel(task: Task, reason: unknown): void {
    const wasRunning = task.state === 'running';
    this.#queue.remove(task);
    task.fail(reason, 'given up');
    const worker = this.#workers.find((candidate) => candidate.task === task);
    if (worker === undefined) return;
    if (!wasRunning) {
      this.#releaseWorker(worker);
      return;
    }
    worker.send({ type: 'abort', call: task.callId });
    this.#context.world.clock.after(abortGraceMs, () => {
      if (worker.task === task) worker.kill();
    });
  }

  onWorkerUp(): void {
    const isStorageReady = this.#durableJobs === undefined || this.#areDurableJobsUp;
    if (this.#state.phase === 'starting' && isStorageReady && this.#workers.every(({ isUp }) => isUp)) {
      this.#state = { phase: 'running' };
      this.#hooks.started();
    }
    this.#assignTasks();
  }

  onWorkerReport(worker: Worker, report: JobReport): void {
    const { task } = worker;
    if (task?.callId !== report.call) return;
    if (report.type === 'job.progress') {
      task.reportProgress(report.value);
      return;
    }
    worker.task = undefined;
    worker.failures = 0;
    if (report.type === 'job.done') task.succeed(report.value);
    else this.#retryOrFail(task, deserializeFailure(report.error), 'failed', this.#options.job.retriesErrors);
    this.#releaseWorker(worker);
  }

  #releaseWorker(worker: Worker): void {
    worker.task = undefined;
    if (this.#isOpen) this.#assignTasks();
    else worker.stop();
  }

  onWorkerExited(worker: Worker, reason: ExitReason, task: Task | undefined): void {
    if (task !== undefined) this.#onTaskInterrupted(task, reason);
    if (this.#state.phase === 'starting') this.#beginExit(reason);
    else if (this.#state.phase === 'running') this.#restartWorker(worker, reason, task !== undefined);
    this.#reportExit();
  }

  #onTaskInterrupted(task: Task, reason: ExitReason): void {
    if (!this.#isOpen) task.fail(new PoolStoppedError(this.id, this.#state.exit), 'stopped');
    else if (task.state === 'waiting' && this.#hasInput(task)) this.#queue.putBack(task);
    else this.#retryOrFail(task, new WorkerDiedError(this.id, reason, task.failedAttempts + 1), 'died');
  }

  /** Retries a failed attempt, unless it was the last one or the result is no longer wanted. */
  #retryOrFail(task: Task, error: Error, outcome: TaskOutcome, mayRetry = true): void {
    const isLastAttempt = ++task.failedAttempts > this.#options.job.retries;
    if (!mayRetry || isLastAttempt || task.state === 'settled' || !this.#isOpen || !this.#hasInput(task)) {
      task.fail(error, outcome);
      return;
    }
    this.#meters.retried();
    task.state = 'waiting';
    this.#backOff(task.failedAttempts, task, () => {
      if (task.state !== 'settled') this.#queue.putBack(task);
      this.#assignTasks();
    });
  }

  /** Whether the task still has its input. Buffers that were transferred to a thread are lost with that thread. */
  #hasInput({ input }: Task): boolean {
    return this.#options.isolation !== 'thread' || getTransferList(input).length === 0;
  }

  /** Restarts a worker: at once if a job killed it, and otherwise after a backoff. */
  #restartWorker(worker: Worker, reason: ExitReason, wasKilledByJob: boolean): void {
    this.#meters.recordWorkerExit(worker.id, reason);
    if (wasKilledByJob) {
      worker.start();
      return;
    }
    worker.failures++;
    if (worker.failures >= failuresMax && !this.#workers.some(({ isUp }) => isUp)) this.#beginExit(reason);
    else this.#backOff(worker.failures, undefined, () => worker.start());
  }

  #backOff(failures: number, task: Task | undefined, run: () => void): void {
    const { clock, random } = this.#context.world;
    const timer = clock.after(backoffDelayMs(this.#options.backoff, failures, random.fraction()), () => {
      this.#backoffTimers.delete(timer);
      run();
    });
    this.#backoffTimers.set(timer, task);
  }

  /** Lets running jobs finish, and rejects queued ones. */
  stop(): void {
    // Withdraw the attempts of durable jobs first, because they will resume elsewhere or later. Stopping their actors
    // then stops the pool.
    if (this.#durableJobs !== undefined && this.#isOpen) {
      void this.runningDurableJobs.release().then(() => this.#durableJobs?.stop());
      return;
    }
    this.#beginExit({ type: 'shutdown' });
    this.#reportExit();
  }

  kill(): void {
    this.#beginExit({ type: 'killed', signal: 'SIGKILL' });
    for (const worker of this.#workers) worker.kill();
    this.#reportExit();
  }

  #beginExit(reason: ExitReason): void {
    if (!this.#isOpen) return;
    this.#state = { phase: 'ending', exit: reason };
    // Kill the actors of durable jobs before their tasks are rejected below, so that the jobs resume later instead of
    // failing.
    this.#durableJobs?.kill();
    const { clock } = this.#context.world;
    const tasks = [...this.#queue.takeAll(), ...this.#backoffTimers.values()];
    for (const timer of this.#backoffTimers.keys()) clock.cancel(timer);
    this.#backoffTimers.clear();
    for (const task of tasks) task?.fail(new PoolStoppedError(this.id, reason), 'stopped');
    for (const worker of this.#workers) if (worker.task === undefined) worker.stop();
  }

  #reportExit(): void {
    const { phase, exit } = this.#state;
    if (phase !== 'ending' || this.#areDurableJobsUp || this.#workers.some(({ hasExited }) => !hasExited)) return;
    this.#state = { phase: 'exited', exit };
    this.#meters.close();
    this.#hooks.exited(exit);
  }
}
