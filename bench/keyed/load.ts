/** Generates closed-loop load, and checks the stored counts against the acknowledgements. */
import { BenchError, median } from '../report.ts';
import type { Carts } from './cart.ts';
import type { Size } from './plan.ts';

/** The number of concurrent callers in the throughput workloads. */
export const callers = 256;
const readers = 32;
/** Larger key ranges are checked by sampling. */
const checkedKeysMax = 2_000;

interface Limits {
  readonly callers: number;
  readonly forMs?: number;
  readonly count?: number;
}

export interface Speed {
  readonly count: number;
  readonly perSecond: number;
  readonly medianMs: number;
}

/** Each caller makes one call after another until a limit is reached. The calls are numbered from 0. */
export const drive = async (
  call: (i: number) => unknown,
  { callers, forMs = Number.POSITIVE_INFINITY, count = Number.POSITIVE_INFINITY }: Limits,
): Promise<Speed> => {
  const latencies: number[] = [];
  const startMs = performance.now();
  let next = 0;
  const runCaller = async (): Promise<void> => {
    while (next < count) {
      const sentMs = performance.now();
      if (sentMs - startMs >= forMs) return;
      await call(next++);
      latencies.push(performance.now() - sentMs);
    }
  };
  await Promise.all(Array.from({ length: callers }, runCaller));
  const seconds = (performance.now() - startMs) / 1_000;
  return { count: next, perSecond: next / seconds, medianMs: median(latencies) };
};

/** Warms up, and then measures. */
export const steady = async (call: (i: number) => unknown, callers: number, size: Size): Promise<Speed> => {
  await drive(call, { callers, forMs: size.warmUpMs });
  return drive(call, { callers, forMs: size.measureMs });
};

/** A range of numbered keys that counts the `add` events for each key. */
export class KeyRange {
  readonly #carts: Carts;
  readonly #prefix: string;
  /** Typed arrays keep the benchmark's own memory constant. */
  readonly #acknowledged: Uint32Array;
  readonly #uncertain: Uint32Array;

  constructor(carts: Carts, prefix: string, length: number) {
    this.#carts = carts;
    this.#prefix = prefix;
    this.#acknowledged = new Uint32Array(length);
    this.#uncertain = new Uint32Array(length);
  }

  /** Returns a key. Numbers beyond the end of the range wrap around. */
  keyOf(i: number): string {
    return `${this.#prefix}-${i % this.#acknowledged.length}`;
  }

  /** Records an event that was acknowledged, or one that may or may not have been handled. */
  record(i: number, outcome: 'handled' | 'unknown'): void {
    const counts = outcome === 'handled' ? this.#acknowledged : this.#uncertain;
    counts[i % counts.length]!++;
  }

  readonly add = async (i: number): Promise<void> => {
    try {
      await this.#carts.send(this.keyOf(i), { type: 'add' });
    } catch (error) {
      this.record(i, 'unknown');
      throw error;
    }
    this.record(i, 'handled');
  };

  /**
   * Reads back the counts of the first `used` keys.
   * @throws BenchError if an event was lost or handled twice
   */
  async check(used = this.#acknowledged.length): Promise<void> {
    const count = Math.min(used, checkedKeysMax);
    const checkOne = async (sample: number): Promise<void> => {
      const i = Math.floor((sample * used) / count);
      const acknowledged = this.#acknowledged[i]!;
      const uncertain = this.#uncertain[i]!;
      const stored = (await this.#carts.read(this.keyOf(i)))?.added ?? 0;
      if (stored >= acknowledged && stored <= acknowledged + uncertain) return;
      throw new BenchError(
        `${this.keyOf(i)} has stored ${stored} events, but ${acknowledged} were acknowledged and ${uncertain} are uncertain`,
      );
    };
    await drive(checkOne, { callers: readers, count });
  }
}
