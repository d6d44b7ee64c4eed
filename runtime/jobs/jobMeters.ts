/** The counters of a pool, for its status and its metrics. */

import { describeExit, type ExitReason, stackOf } from '../core/child/exitReason.ts';
import type { RuntimeWorld } from '../core/runtimeWorld.ts';
import type { Counter, Histogram } from '../world/world.ts';
import type { JobCallOutcome } from './jobCall.ts';

const secondsPerMs = 1e-3;

interface PoolLoad {
  readonly waiting: number;
  readonly running: number;
  readonly oldestMs?: number;
  readonly stalledMs?: number | undefined;
}

export class JobMeters {
  readonly #world: RuntimeWorld;
  readonly #pool: string;
  readonly #unregister: () => void;
  readonly #doneCounter: Counter;
  readonly #durationHistogram: Histogram;
  readonly counts = { done: 0, failed: 0, retried: 0 };

  constructor(world: RuntimeWorld, pool: string, readCounts: () => PoolLoad) {
    const { metrics } = world;
    this.#world = world;
    this.#pool = pool;
    this.#doneCounter = metrics.counter('jobs_total', { pool, outcome: 'done' });
    this.#durationHistogram = metrics.histogram('job_seconds', { pool });
    this.#unregister = metrics.beforeRead(() => this.#updateGauges(readCounts()));
  }

  recordOutcome(outcome: JobCallOutcome, durationMs: number): void {
    this.#durationHistogram.observe(durationMs * secondsPerMs);
    if (outcome === 'done') {
      this.counts.done++;
      this.#doneCounter.add();
    } else {
      this.counts.failed++;
      this.#world.metrics.count('jobs_total', { pool: this.#pool, outcome });
    }
  }

  retried(): void {
    this.counts.retried++;
    this.#world.metrics.count('job_retries_total', { pool: this.#pool });
  }

  /** Counts an unexpected worker exit. */
  recordWorkerExit(worker: string, reason: ExitReason): void {
    this.#world.metrics.count('job_workers_lost_total', { pool: this.#pool, reason: reason.type });
    this.#world.log.warn('worker_replaced', { unit: worker, reason: describeExit(reason), stack: stackOf(reason) });
  }

  close(): void {
    this.#unregister();
    this.#updateGauges({ waiting: 0, running: 0 });
  }

  #updateGauges({ waiting, running, oldestMs = 0, stalledMs = 0 }: PoolLoad): void {
    const { metrics } = this.#world;
    metrics.gauge('jobs_waiting', waiting, { pool: this.#pool });
    metrics.gauge('jobs_oldest_waiting_seconds', oldestMs * secondsPerMs, { pool: this.#pool });
    metrics.gauge('jobs_stalled_seconds', stalledMs * secondsPerMs, { pool: this.#pool });
    metrics.gauge('jobs_running', running, { pool: this.#pool });
  }
}
