/**
 * Runs simulations in worker threads. Each run stays in one thread, so the number of threads does not change the
 * results. The calling thread stays free to show progress and to stop everything at any time.
 */
import { Worker } from 'node:worker_threads';
import { builtModule } from '../runtime/isolation/builtModule.ts';
import type { RunResult } from './run.ts';
import type { Scenario } from './scenario.ts';

/** A request to a thread. */
export type Order =
  | { readonly type: 'run'; readonly scenario: Scenario; readonly shrink: boolean }
  /** Runs the scenario twice; the second run writes the trace. */
  | { readonly type: 'trace'; readonly scenario: Scenario; readonly file: string; readonly isochron: string };

export interface Outcome {
  readonly result: RunResult;
  /** The smallest scenario found that breaks the same promise. */
  readonly shortest?: Scenario;
}

/** The progress of a thread. */
export interface News {
  /** Virtual time since the start of the run, ms. */
  readonly virtualMs: number;
  /** Set while a failed scenario is being shrunk, with the shortest one found so far. */
  readonly failed?: Outcome;
}

export type ThreadMessage =
  | ({ readonly type: 'news' } & News)
  | { readonly type: 'done'; readonly outcome: Outcome }
  /** Error objects lose their fields between threads; `code` is that of a system error. */
  | { readonly type: 'failed'; readonly message: string; readonly code: string | undefined };

interface WaitingRun {
  readonly order: Order;
  readonly onNews: (news: News) => void;
  readonly resolve: (outcome: Outcome) => void;
  readonly reject: (error: unknown) => void;
}

export class SimulationPool {
  readonly #threads: number;
  readonly #workers = new Set<Worker>();
  readonly #idle: Worker[] = [];
  readonly #queue: WaitingRun[] = [];
  readonly #busy = new Map<Worker, WaitingRun>();

  /** @param threads maximum number of threads; they start when they are needed */
  constructor(threads: number) {
    this.#threads = Math.max(1, threads);
  }

  /** @throws the error of the thread, such as a file that cannot be written; broken promises are a result */
  run(order: Order, onNews: (news: News) => void = () => {}): Promise<Outcome> {
    return new Promise((resolve, reject) => {
      this.#queue.push({ order, onNews, resolve, reject });
      this.#next();
    });
  }

  /** Ends all threads at once; pending runs never settle. */
  async close(): Promise<void> {
    this.#queue.length = 0;
    await Promise.all([...this.#workers].map((worker) => worker.terminate()));
  }

  #next(): void {
    const waiting = this.#queue[0];
    if (waiting === undefined) return;
    const worker = this.#idle.pop() ?? (this.#workers.size < this.#threads ? this.#startThread() : undefined);
    if (worker === undefined) return;
    this.#queue.shift();
    this.#busy.set(worker, waiting);
    worker.postMessage(waiting.order);
  }

  #startThread(): Worker {
    const worker = new Worker(builtModule(new URL('./poolThread.ts', import.meta.url)));
    this.#workers.add(worker);
    worker.on('message', (message: ThreadMessage) => this.#onMessage(worker, message));
    worker.on('error', (error) => {
      this.#workers.delete(worker);
      this.#release(worker)?.reject(error);
    });
    return worker;
  }

  #onMessage(worker: Worker, message: ThreadMessage): void {
    if (message.type === 'news') {
      this.#busy.get(worker)?.onNews(message);
      return;
    }
    const waiting = this.#release(worker);
    this.#idle.push(worker);
    if (message.type === 'done') waiting?.resolve(message.outcome);
    else waiting?.reject(Object.assign(new Error(message.message), { code: message.code }));
    this.#next();
  }

  #release(worker: Worker): WaitingRun | undefined {
    const waiting = this.#busy.get(worker);
    this.#busy.delete(worker);
    return waiting;
  }
}
