/**
 * Limits how many failed reads of keyed actors are being retried at once in one partition (a group of keys). The other
 * reads wait for a slot, in order.
 *
 * Without this limit, the cost of retrying would grow with the number of waiting callers, and callers of durable jobs
 * wait indefinitely. After an outage, their retries could delay the heartbeats so much that no process could keep the
 * partition, and the outage would never end (congestion collapse).
 *
 * Each successful read adds a slot and each failed one removes a slot, so a backlog drains fast after an outage.
 */
import { Fifo } from '../../base/fifo.ts';

const slotsMin = 4;

export class RetrySlots {
  readonly #waiters = new Fifo<() => void>();
  #slotCount = slotsMin;
  #usedCount = 0;

  /** Takes a slot. Returns undefined if one was free, and otherwise a promise that resolves when the caller has one. */
  acquire(): Promise<void> | undefined {
    if (this.#usedCount >= this.#slotCount) return new Promise((resolve) => this.#waiters.put(resolve));
    this.#usedCount++;
    return undefined;
  }

  release(): void {
    this.#usedCount--;
    this.#admitWaiters();
    if (this.#usedCount === 0) this.#slotCount = slotsMin;
  }

  onSuccess(): void {
    if (this.#waiters.size === 0) return;
    this.#slotCount++;
    this.#admitWaiters();
  }

  onFailure(): void {
    this.#slotCount = Math.max(slotsMin, this.#slotCount - 1);
  }

  #admitWaiters(): void {
    while (this.#usedCount < this.#slotCount && this.#waiters.size > 0) {
      this.#usedCount++;
      this.#waiters.take()?.();
    }
  }
}
