/** Generates closed-loop load, and checks the stored counts against the acknowledgements. */
import { BenchError, median } from '../report.ts';
import type { CartClient } from './cart.ts';
import type { WorkloadSize } from './plan.ts';

/** The number of concurrent callers in the throughput workloads. */
export const callerConcurrency = 256;
const readerCount = 32;
/** Larger key ranges are checked by sampling. */
const checkedKeysMax = 2_000;

interface LoadLimits {
  readonly callers: number;
  readonly durationMs?: number;
  readonly count?: number;
}

export interface LoadResult {
  readonly count: number;
  readonly perSecond: number;
  readonly medianMs: number;
  readonly latenciesMs: readonly number[];
}

/** Each caller makes one call after another until a limit is reached. The calls are numbered from 0. */
export const runClosedLoop = async (
  call: (i: number) => unknown,
  { callers, durationMs = Number.POSITIVE_INFINITY, count = Number.POSITIVE_INFINITY }: LoadLimits,
): Promise<LoadResult> => {
  const latencies: number[] = [];
  const startMs = performance.now();
  let nextCall = 0;
  const runCaller = async (): Promise<void> => {
    while (nextCall < count) {
      const sentMs = performance.now();
      if (sentMs - startMs >= durationMs) return;
      await call(nextCall++);
      latencies.push(performance.now() - sentMs);
    }
  };
  await Promise.all(Array.from({ length: callers }, runCaller));
  const seconds = (performance.now() - startMs) / 1_000;
  return { count: nextCall, perSecond: nextCall / seconds, medianMs: median(latencies), latenciesMs: latencies };
};

/** Warms up, and then measures. */
export const measureSteadyState = async (
  call: (i: number) => unknown,
  callers: number,
  size: WorkloadSize,
): Promise<LoadResult> => {
  await runClosedLoop(call, { callers, durationMs: size.warmUpMs });
  return runClosedLoop(call, { callers, durationMs: size.measureMs });
};

/** A range of numbered keys that counts the `add` events for each key. */
export class KeyRange {
  readonly #carts: CartClient;
  readonly #prefix: string;
  /** Event counts by key index. Typed arrays keep the benchmark's own memory constant. */
  readonly #acknowledgedCounts: Uint32Array;
  readonly #uncertainCounts: Uint32Array;

  constructor(carts: CartClient, prefix: string, length: number) {
    this.#carts = carts;
    this.#prefix = prefix;
    this.#acknowledgedCounts = new Uint32Array(length);
    this.#uncertainCounts = new Uint32Array(length);
  }

  /** Returns a key. Numbers beyond the end of the range wrap around. */
  keyAt(i: number): string {
    return `${this.#prefix}-${i % this.#acknowledgedCounts.length}`;
  }

  /** Records an event that was acknowledged, or one that may or may not have been handled. */
  record(i: number, outcome: 'handled' | 'unknown'): void {
    const counts = outcome === 'handled' ? this.#acknowledgedCounts : this.#uncertainCounts;
    counts[i % counts.length]!++;
  }

  readonly add = async (i: number): Promise<void> => {
    try {
      await this.#carts.send(this.keyAt(i), { type: 'add' });
    } catch (error) {
      this.record(i, 'unknown');
      throw error;
    }
    this.record(i, 'handled');
  };

  /**
   * Reads back the counts of the first `usedKeyCount` keys.
   * @throws BenchError if an event was lost or handled twice
   */
  async check(usedKeyCount = this.#acknowledgedCounts.length): Promise<void> {
    const count = Math.min(usedKeyCount, checkedKeysMax);
    const checkKey = async (sample: number): Promise<void> => {
      const i = Math.floor((sample * usedKeyCount) / count);
      const acknowledgedCount = this.#acknowledgedCounts[i]!;
      const uncertainCount = this.#uncertainCounts[i]!;
      const storedCount = (await this.#carts.read(this.keyAt(i)))?.added ?? 0;
      if (storedCount >= acknowledgedCount && storedCount <= acknowledgedCount + uncertainCount) return;
      throw new BenchError(
        `${this.keyAt(i)} has stored ${storedCount} events, but ${acknowledgedCount} were acknowledged and ${uncertainCount} are uncertain`,
      );
    };
    await runClosedLoop(checkKey, { callers: readerCount, count });
  }
}
