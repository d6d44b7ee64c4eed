/**
 * Tracks many request timeouts with few timers. Requests with the same timeout expire in FIFO order, so each distinct
 * timeout needs only one queue and one timer. Under load, a timer per request would cost more than the request itself.
 */
import type { Clock } from '../timing/clock.ts';
import { Timeout } from '../timing/timeout.ts';

export interface Expirable {
  readonly timeoutMs: number;
  /** The expiry time, set by `Deadlines`. */
  deadline: number;
  expire(): void;
}

interface Queue {
  /** The entries, oldest first. */
  readonly entries: Set<Expirable>;
  readonly timer: Timeout;
}

/**
 * The timer of an empty queue is cancelled, so that it does not wake an idle process. That happens at most once in this
 * interval, so that a caller that sends one request after another still shares a timer between them.
 */
const cancelIntervalMs = 10;

export class Deadlines {
  readonly #clock: Clock;
  readonly #queues = new Map<number, Queue>();
  #nextCancelMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  add(entry: Expirable): void {
    const { timeoutMs } = entry;
    entry.deadline = this.#clock.elapsed() + timeoutMs;
    const queue = this.#queues.get(timeoutMs) ?? { entries: new Set(), timer: new Timeout(this.#clock) };
    this.#queues.set(timeoutMs, queue);
    queue.entries.add(entry);
    if (!queue.timer.isPending) this.#startTimer(queue, timeoutMs, timeoutMs);
  }

  remove(entry: Expirable): void {
    const queue = this.#queues.get(entry.timeoutMs);
    if (!queue?.entries.delete(entry) || queue.entries.size > 0) return;
    const nowMs = this.#clock.elapsed();
    if (nowMs < this.#nextCancelMs) return;
    this.#nextCancelMs = nowMs + cancelIntervalMs;
    queue.timer.cancel();
    this.#queues.delete(entry.timeoutMs);
  }

  /** Cancels all timers, so that nothing expires. */
  clear(): void {
    for (const { timer } of this.#queues.values()) timer.cancel();
    this.#queues.clear();
  }

  #startTimer(queue: Queue, timeoutMs: number, delayMs: number): void {
    queue.timer.start(delayMs, () => this.#expire(queue, timeoutMs));
  }

  #expire(queue: Queue, timeoutMs: number): void {
    const now = this.#clock.elapsed();
    for (const entry of queue.entries) {
      if (entry.deadline > now) break;
      queue.entries.delete(entry);
      entry.expire();
    }
    const [next] = queue.entries;
    // Remove empty queues, because callers can choose any number of distinct timeouts.
    if (next === undefined) {
      if (this.#queues.get(timeoutMs) === queue) this.#queues.delete(timeoutMs);
    } else if (!queue.timer.isPending) this.#startTimer(queue, timeoutMs, Math.max(0, next.deadline - now));
  }
}
