/**
 * A pool of worker threads for simulations. Each run uses a single thread, so the pool size does not affect results.
 * The calling thread stays free to show progress and to cancel the runs.
 */
import { Worker } from 'node:worker_threads';
import { resolveCompiledModule } from '../runtime/base/builtModule.ts';
import type { RunResult } from './run.ts';
import type { Scenario } from './scenario.ts';

/** A task for a worker thread. */
export type SimulationTask =
  | { readonly type: 'run'; readonly scenario: Scenario; readonly shrink: boolean }
  /** Runs the scenario twice, and writes the trace during the second run. */
  | { readonly type: 'trace'; readonly scenario: Scenario; readonly file: string; readonly isochron: string };

export interface SimulationOutcome {
  /** The result of running the scenario. */
  readonly result: RunResult;
  /** The smallest scenario found that violates the same invariant. */
  readonly shortest?: Scenario;
}

/** A progress report from a worker thread. */
export interface SimulationUpdate {
  /** Virtual time since the start of the run, in ms. */
  readonly virtualMs: number;
  /** The smallest failing scenario so far. It is set only while a scenario is being shrunk. */
  readonly failed?: SimulationOutcome;
}

export type ThreadMessage =
  | ({ readonly type: 'progress' } & SimulationUpdate)
  | { readonly type: 'done'; readonly outcome: SimulationOutcome }
  /** Errors lose their fields when passed between threads, so the system error `code` is sent separately. */
  | { readonly type: 'failed'; readonly message: string; readonly code: string | undefined };

interface PendingRun {
  readonly task: SimulationTask;
  readonly onProgress: (update: SimulationUpdate) => void;
  readonly resolve: (outcome: SimulationOutcome) => void;
  readonly reject: (error: unknown) => void;
}

export class SimulationPool {
  readonly #threadsMax: number;
  readonly #actorsUrl: string | undefined;
  readonly #workers = new Set<Worker>();
  #idleWorkers: Worker[] = [];
  readonly #queue: PendingRun[] = [];
  readonly #activeRuns = new Map<Worker, PendingRun>();

  /**
   * @param threads maximum number of threads, which are started on demand
   * @param actorsUrl the URL of an `actors` module to run on the nodes
   */
  constructor(threads: number, actorsUrl?: string) {
    this.#actorsUrl = actorsUrl;
    this.#threadsMax = Math.max(1, threads);
  }

  /**
   * Queues a task. Invariant violations are part of the outcome.
   * @throws the worker's error, for example if a file cannot be written
   */
  run(task: SimulationTask, onProgress: (update: SimulationUpdate) => void = () => {}): Promise<SimulationOutcome> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ task, onProgress, resolve, reject });
      this.#startNextRun();
    });
  }

  /** Terminates all threads immediately. The promises of pending runs never settle. */
  async close(): Promise<void> {
    this.#queue.length = 0;
    this.#activeRuns.clear();
    await Promise.all([...this.#workers].map((worker) => worker.terminate()));
  }

  #startNextRun(): void {
    const pendingRun = this.#queue[0];
    if (pendingRun === undefined) return;
    const worker = this.#idleWorkers.pop() ?? (this.#workers.size < this.#threadsMax ? this.#startThread() : undefined);
    if (worker === undefined) return;
    this.#queue.shift();
    this.#activeRuns.set(worker, pendingRun);
    worker.postMessage(pendingRun.task);
  }

  #startThread(): Worker {
    const worker = new Worker(resolveCompiledModule(new URL('./poolThread.ts', import.meta.url)), {
      workerData: { actorsUrl: this.#actorsUrl },
    });
    this.#workers.add(worker);
    worker.on('message', (message: ThreadMessage) => this.#onMessage(worker, message));
    const discardThread = (error: unknown): void => {
      this.#workers.delete(worker);
      this.#idleWorkers = this.#idleWorkers.filter((idleWorker) => idleWorker !== worker);
      this.#takeActiveRun(worker)?.reject(error);
      this.#startNextRun();
    };
    worker.on('error', discardThread);
    worker.on('exit', (code) => discardThread(new Error(`the simulation thread exited with code ${code}`)));
    return worker;
  }

  #onMessage(worker: Worker, message: ThreadMessage): void {
    if (message.type === 'progress') {
      this.#activeRuns.get(worker)?.onProgress(message);
      return;
    }
    const pendingRun = this.#takeActiveRun(worker);
    this.#idleWorkers.push(worker);
    if (message.type === 'done') pendingRun?.resolve(message.outcome);
    else pendingRun?.reject(Object.assign(new Error(message.message), { code: message.code }));
    this.#startNextRun();
  }

  #takeActiveRun(worker: Worker): PendingRun | undefined {
    const pendingRun = this.#activeRuns.get(worker);
    this.#activeRuns.delete(worker);
    return pendingRun;
  }
}
