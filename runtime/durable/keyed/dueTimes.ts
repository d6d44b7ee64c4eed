/**
 * An alarm clock for keyed actors that are not in memory. It calls back with an actor's token (its escaped key) when
 * the actor must be loaded, for example for a timer. Distant times normally stay in the store (dueScanner.ts). All
 * times share one timer, because a schedule can make every actor due within the same minute.
 */
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import { type QueuedTimer, TimerQueue } from '../../clock/timerQueue.ts';

/**
 * An actor is activated this long before its timer is due. Loading costs several times as much as handling the timer,
 * so thousands of timers that are due together would otherwise fire late.
 */
export const preloadMs = 5_000;
/** A jump of the wall clock is noticed within this time. */
const checkIntervalMs = 60_000;
const clockJumpMinMs = 1_000;
const callsPerTurnMax = 1_000;

/** The actor is due when the wall clock reaches `atMs`, or the monotonic clock reaches `dueMs`. */
interface DueTime extends QueuedTimer {
  readonly token: string;
  readonly atMs: number;
}

export class DueTimes {
  readonly #clock: Clock;
  readonly #onDue: (token: string) => void;
  /** A time stays here after its callback, until the actor is activated. */
  readonly #times = new Map<string, DueTime>();
  #queue = new TimerQueue<DueTime>();
  readonly #timer: Timeout;
  #timerElapsedMs = 0;
  /** The wall clock minus the monotonic clock, at its lowest for any queued time. */
  #clockOffsetMs = Number.POSITIVE_INFINITY;
  #addedCount = 0;
  #isClosed = false;

  constructor(clock: Clock, onDue: (token: string) => void) {
    this.#clock = clock;
    this.#onDue = onDue;
    this.#timer = new Timeout(clock);
  }

  /** Removes a due time and returns it. */
  take(token: string): number | undefined {
    const dueTime = this.#times.get(token);
    if (dueTime === undefined) return undefined;
    this.#times.delete(token);
    this.#queue.remove(dueTime);
    return dueTime.atMs;
  }

  /** @param atMs the due time in Unix milliseconds, or undefined to remove it */
  set(token: string, atMs: number | undefined): void {
    this.take(token);
    if (this.#isClosed || atMs === undefined) return;
    const elapsedMs = this.#clock.elapsed();
    const clockOffsetMs = this.#clock.now() - elapsedMs;
    this.#clockOffsetMs = Math.min(this.#clockOffsetMs, clockOffsetMs);
    const dueMs = Math.max(elapsedMs, atMs - clockOffsetMs);
    this.#add(token, atMs, dueMs);
    if (!this.#timer.isPending || dueMs < this.#timerElapsedMs) this.#startTimer();
  }

  setIfEarlier(token: string, atMs: number): void {
    if (atMs < (this.#times.get(token)?.atMs ?? Number.POSITIVE_INFINITY)) this.set(token, atMs);
  }

  #add(token: string, atMs: number, dueMs: number): void {
    const dueTime = { token, atMs, dueMs, order: this.#addedCount++, heapIndex: -1 };
    this.#times.set(token, dueTime);
    this.#queue.add(dueTime);
  }

  #startTimer(): void {
    const next = this.#queue.peek();
    if (next === undefined) return;
    const elapsedMs = this.#clock.elapsed();
    this.#timerElapsedMs = Math.min(next.dueMs, elapsedMs + checkIntervalMs);
    this.#timer.start(Math.max(0, this.#timerElapsedMs - elapsedMs), () => this.#callDueActors());
  }

  #callDueActors(): void {
    // Rounding must not leave the time for which the timer was started in the future.
    const elapsedMs = Math.max(this.#clock.elapsed(), this.#timerElapsedMs);
    this.#followForwardJump();
    for (let count = 0; count < callsPerTurnMax; count++) {
      const next = this.#queue.peek();
      if (next === undefined || next.dueMs > elapsedMs) break;
      this.#queue.remove(next);
      this.#onDue(next.token);
    }
    this.#startTimer();
  }

  #followForwardJump(): void {
    const clockOffsetMs = this.#clock.now() - this.#clock.elapsed();
    if (clockOffsetMs - this.#clockOffsetMs < clockJumpMinMs) return;
    this.#clockOffsetMs = clockOffsetMs;
    this.#queue = new TimerQueue();
    for (const { token, atMs, dueMs, heapIndex } of this.#times.values())
      if (heapIndex >= 0) this.#add(token, atMs, Math.min(dueMs, atMs - clockOffsetMs));
  }

  close(): void {
    this.#isClosed = true;
    this.#timer.cancel();
    this.#times.clear();
    this.#queue = new TimerQueue();
  }
}
