/**
 * Admission control (load shedding) for the events that one process sends to the keyed actors of one definition. It bounds
 * the memory of a backlog, and a refusal costs almost nothing, so the actors keep their throughput under overload.
 *
 * The default limits are high and fixed. A limit that adapted to the throughput would refuse events of applications that
 * send a large batch and then await all of it.
 */
import type { Clock } from '../../../timing/clock.ts';

const pendingMax = 100_000;
const pendingBytesMax = 64_000_000;
/**
 * Actors with short queues accept events up to this multiple of the limits, so that one busy actor cannot starve the
 * rest.
 */
const shortQueueLimitMultiplier = 2;
const shortQueueLengthMax = 64;
/** A backlog begins at this number or size of pending events. */
const backlogMin = 1_000;
const backlogBytesMin = pendingBytesMax / 2;
/** An event that waits this long behind a backlog shows that the default limits do not suit the application. */
export const longWaitMs = 10_000;

export class AdmissionControl {
  /** The number of events that have been accepted and have no outcome yet. */
  pendingCount = 0;
  readonly #clock: Pick<Clock, 'soon'>;
  readonly #capacity: number;
  #pendingBytes = 0;
  /**
   * Whether the backlog was built up by one synchronous loop. Such a burst is not overload, because the actors have had
   * no chance to run yet, so short queues keep accepting events.
   */
  #isBurst = false;

  /** @param capacity a strict limit for the number of pending events, in addition to the default limits */
  constructor(clock: Pick<Clock, 'soon'>, capacity = Number.POSITIVE_INFINITY) {
    this.#clock = clock;
    this.#capacity = capacity;
  }

  /** @param queuedCount the number of events that are queued for the same actor */
  admits(bytes: number, queuedCount: number): boolean {
    if (this.pendingCount >= this.#capacity) return false;
    const load = Math.max((this.pendingCount + 1) / pendingMax, (this.#pendingBytes + bytes) / pendingBytesMax);
    if (load <= 1) return true;
    const hasShortQueue = queuedCount < shortQueueLengthMax;
    return hasShortQueue && (load <= shortQueueLimitMultiplier || this.#isBurst);
  }

  add(bytes: number): void {
    const hadBacklog = this.hasBacklog;
    this.#pendingBytes += bytes;
    this.pendingCount++;
    if (hadBacklog || !this.hasBacklog) return;
    this.#isBurst = true;
    this.#clock.soon(() => {
      this.#isBurst = false;
    });
  }

  remove(bytes: number): void {
    this.#pendingBytes -= bytes;
    this.pendingCount--;
  }

  get hasBacklog(): boolean {
    return this.pendingCount >= backlogMin || this.#pendingBytes >= backlogBytesMin;
  }
}
