/**
 * An alarm clock for keyed actors that are not in memory. It calls back with an actor's token (its escaped key) when
 * the actor must be loaded, for example for a timer. Distant times normally stay in the store (dueScanner.ts). A store
 * without an index reports them all, so only those in the next minute have timers.
 */
import type { Clock, Timer } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';

/**
 * An actor is activated this long before its timer is due. Loading costs several times as much as handling the timer,
 * so thousands of timers that are due together would otherwise fire late.
 */
export const preloadMs = 5_000;
const windowMs = 60_000;

/** A due time on both the wall clock and the monotonic clock. The actor is due when either of them reaches it. */
interface DueTime {
  readonly atMs: number;
  readonly elapsedMs: number;
}

export class DueTimes {
  readonly #clock: Clock;
  readonly #onDue: (token: string) => void;
  readonly #times = new Map<string, DueTime>();
  readonly #timers = new Map<string, Timer>();
  readonly #nextWindow: Timeout;
  #isClosed = false;

  constructor(clock: Clock, onDue: (token: string) => void) {
    this.#clock = clock;
    this.#onDue = onDue;
    this.#nextWindow = new Timeout(clock);
  }

  /** Removes a due time and returns it. */
  take(token: string): number | undefined {
    const dueTime = this.#times.get(token);
    this.set(token, undefined);
    return dueTime?.atMs;
  }

  /** @param atMs the due time in Unix milliseconds, or undefined to remove it */
  set(token: string, atMs: number | undefined): void {
    if (this.#isClosed) return;
    const timer = this.#timers.get(token);
    if (timer !== undefined) this.#clock.cancel(timer);
    this.#timers.delete(token);
    if (atMs === undefined) this.#times.delete(token);
    else {
      const dueTime = { atMs, elapsedMs: atMs - this.#clock.now() + this.#clock.elapsed() };
      this.#times.set(token, dueTime);
      this.#startTimerIfDueSoon(token, dueTime);
      if (!this.#nextWindow.isPending) this.#nextWindow.start(windowMs, () => this.#startUpcomingTimers());
    }
  }

  setIfEarlier(token: string, atMs: number): void {
    if (atMs < (this.#times.get(token)?.atMs ?? Number.POSITIVE_INFINITY)) this.set(token, atMs);
  }

  #startTimerIfDueSoon(token: string, { atMs, elapsedMs }: DueTime): void {
    const delayMs = Math.min(atMs - this.#clock.now(), elapsedMs - this.#clock.elapsed());
    if (delayMs > windowMs || this.#timers.has(token)) return;
    const fire = (): void => {
      this.#timers.delete(token);
      this.#onDue(token);
    };
    this.#timers.set(token, this.#clock.after(Math.max(0, delayMs), fire));
  }

  #startUpcomingTimers(): void {
    for (const [token, dueTime] of this.#times) this.#startTimerIfDueSoon(token, dueTime);
    if (this.#times.size > 0) this.#nextWindow.start(windowMs, () => this.#startUpcomingTimers());
  }

  close(): void {
    this.#isClosed = true;
    for (const timer of this.#timers.values()) this.#clock.cancel(timer);
    this.#nextWindow.cancel();
    this.#timers.clear();
    this.#times.clear();
  }
}
