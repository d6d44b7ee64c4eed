/**
 * Tracks many request timeouts with few timers. Requests with the same timeout expire in FIFO order, so each distinct
 * timeout needs only one queue and one timer. Under load, a timer per request would cost more than the request itself.
 */
import type { Clock } from '../timing/clock.ts';

export interface Expirable {
  readonly timeoutMs: number;
  /** The expiry time, set by `Deadlines`. */
  deadline: number;
  expire(): void;
}

interface Queue {
  /** The entries, oldest first. */
  readonly waiting: Set<Expirable>;
  timer: object | undefined;
}

export class Deadlines {
  readonly #clock: Clock;
  readonly #queues = new Map<number, Queue>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(waiting: Expirable): void {
    const { timeoutMs } = waiting;
    waiting.deadline = this.#clock.elapsed() + timeoutMs;
    const queue = this.#queues.get(timeoutMs) ?? { waiting: new Set(), timer: undefined };
    this.#queues.set(timeoutMs, queue);
    queue.waiting.add(waiting);
    if (queue.timer === undefined) this.#arm(queue, timeoutMs, timeoutMs);
  }

  remove(waiting: Expirable): void {
    this.#queues.get(waiting.timeoutMs)?.waiting.delete(waiting);
  }

  /** Cancels all timers, so that nothing expires. */
  clear(): void {
    for (const { timer } of this.#queues.values()) if (timer !== undefined) this.#clock.cancel(timer);
    this.#queues.clear();
  }

  #arm(queue: Queue, timeoutMs: number, delayMs: number): void {
    queue.timer = this.#clock.after(delayMs, () => {
      queue.timer = undefined;
      this.#expire(queue, timeoutMs);
    });
  }

  #expire(queue: Queue, timeoutMs: number): void {
    const now = this.#clock.elapsed();
    for (const first of queue.waiting) {
      if (first.deadline > now) break;
      queue.waiting.delete(first);
      first.expire();
    }
    const [next] = queue.waiting;
    // Remove empty queues, because callers can choose any number of distinct timeouts.
    if (next === undefined) this.#queues.delete(timeoutMs);
    else if (queue.timer === undefined) this.#arm(queue, timeoutMs, Math.max(0, next.deadline - now));
  }
}
