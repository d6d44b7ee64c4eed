/** The history segments of one definition in a local store. Each key ends with the time at which it was written. */
import type { Clock } from '../../timing/clock.ts';
import type { HistoryLog } from '../actorStorage.ts';
import type { Store } from '../store.ts';

export const historyPrefix = 'past.';
const radix = 36;
const timeDigits = 8;
/** A counter tells apart the segments of one millisecond. Store keys have no room for more digits. */
const counterDigits = 3;
const sweepIntervalMs = 3_600_000;

export class LocalHistoryLog implements HistoryLog {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #prefix: string;
  readonly #maxAgeMs: number;
  #count = 0;
  #sweptMs = Number.NEGATIVE_INFINITY;

  constructor(store: Store, clock: Clock, name: string, maxAgeMs = Number.POSITIVE_INFINITY) {
    this.#store = store;
    this.#clock = clock;
    this.#prefix = `${historyPrefix}${name}.`;
    this.#maxAgeMs = maxAgeMs;
  }

  async add(token: string, segment: Uint8Array): Promise<void> {
    const counter = (this.#count++ % radix ** counterDigits).toString(radix).padStart(counterDigits, '0');
    const time = Math.max(0, Math.round(this.#clock.now())).toString(radix).padStart(timeDigits, '0');
    this.#store.put(`${this.#prefix}${token}.${time}${counter}`, segment);
    if (Number.isFinite(this.#maxAgeMs) && this.#clock.elapsed() > this.#sweptMs + sweepIntervalMs) this.#sweep();
  }

  async read(token: string): Promise<readonly Uint8Array[]> {
    const segments = this.#keysOf(token).map((key) => this.#store.get(key));
    return segments.filter((segment) => segment instanceof Uint8Array);
  }

  async removeAll(token: string): Promise<void> {
    for (const key of this.#keysOf(token)) this.#store.delete(key);
  }

  /** A token with dots may begin with another token. */
  #keysOf(token: string): readonly string[] {
    const prefix = `${this.#prefix}${token}.`;
    return this.#store.keys(prefix).filter((key) => !key.includes('.', prefix.length));
  }

  /** Deletes the expired segments of all actors. */
  #sweep(): void {
    this.#sweptMs = this.#clock.elapsed();
    const oldestMs = this.#clock.now() - this.#maxAgeMs;
    for (const key of this.#store.keys(this.#prefix)) {
      const time = key.slice(key.lastIndexOf('.') + 1).slice(0, timeDigits);
      if (Number.parseInt(time, radix) < oldestMs) this.#store.delete(key);
    }
  }
}
