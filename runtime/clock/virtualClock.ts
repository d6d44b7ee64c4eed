/**
 * A virtual clock for deterministic simulation. Time advances only when a test advances it, and every timer fires at
 * its exact time, including timers started by other timers. (XState's SimulatedClock jumps first and fires afterwards,
 * so advancing it by 25 ms fires only the first of two chained 10 ms timers.)
 *
 * One timeline drives any number of node clocks, each with its own offset, drift and jumps. As in Node, all promises
 * settle between two callbacks. The order depends only on the calls made, so every run is reproducible.
 */

import type { Clock, Timer } from '../../timing/clock.ts';
import { checkDelay } from './clock.ts';
import { whenFakeTimersStall } from './realTimers.ts';
import {
  type CallbackOwner,
  type ClockCallback,
  createCallback,
  type ThrowHandler,
  Timeline,
  VirtualTimer,
} from './timeline.ts';

// ── The clock of one node ───────────────────────────────────────────────────

/**
 * The clock of one simulated node. Its wall clock may be wrong and may jump, and its timers follow its own oscillator.
 */
export interface NodeClock extends Clock {
  /** Steps the wall clock, as an NTP daemon would. Timers and `elapsed` are not affected. */
  step(byMs: number): void;
  /**
   * Blocks the node's event loop for `forMs`. As in Node, overdue timers run afterwards, followed by pending input
   * (`whenAwake`). Overlapping pauses last until the latest one ends.
   */
  stall(forMs: number): void;
  /** Suspends the machine. This is like `stall`, but timers also stop and later continue with their remaining time. */
  suspend(forMs: number): void;
  /** Runs a callback for external input, either immediately or when the current pause ends. */
  whenAwake(run: () => void): void;
  /** Returns the number of this clock's pending timers. */
  pending(): number;
  /** Simulates killing the node: neither existing nor new timers fire. */
  halt(): void;
}

/** A period during which a clock's event loop is blocked. */
interface Pause {
  readonly startMs: number;
  /** The stopped timers of a suspended machine, or undefined if only its event loop is blocked. */
  readonly suspendedTimers: readonly VirtualTimer[] | undefined;
  readonly overdueCallbacks: ClockCallback[];
  readonly queuedInput: ClockCallback[];
  endMs: number;
}

class LocalClock implements NodeClock, CallbackOwner {
  readonly #timeline: Timeline;
  readonly #originMs: number;
  readonly #rate: number;
  #wallAtOriginMs: number;
  #pause: Pause | undefined;
  isHalted = false;
  /** The number of pending timers, maintained by the timeline. */
  pendingTimers = 0;

  constructor(timeline: Timeline, wallMs: number, driftPpm: number) {
    this.#timeline = timeline;
    this.#originMs = timeline.elapsedMs;
    this.#rate = 1 + driftPpm / 1e6;
    this.#wallAtOriginMs = wallMs;
  }

  static timelineOf(clock: object): Timeline | undefined {
    return #timeline in clock ? clock.#timeline : undefined;
  }

  now(): number {
    return this.#wallAtOriginMs + this.elapsed();
  }

  elapsed(): number {
    return this.#elapsedAt(this.#timeline.elapsedMs);
  }

  after(delayMs: number, run: () => void): Timer {
    checkDelay(delayMs);
    return this.#timeline.add(this.#dueMs(delayMs), this, run);
  }

  cancel(timer: Timer): void {
    if (!(timer instanceof VirtualTimer) || timer.owner !== this)
      throw new TypeError('this timer belongs to another clock');
    this.#timeline.cancel(timer);
  }

  soon(run: () => void): void {
    if (!this.isHalted) this.#timeline.soon(this, run);
  }

  step(byMs: number): void {
    if (!Number.isFinite(byMs)) throw new RangeError(`a step must be a finite number of milliseconds; got ${byMs}`);
    this.#wallAtOriginMs += byMs;
  }

  stall(forMs: number): void {
    this.#beginPause(forMs, () => undefined);
  }

  suspend(forMs: number): void {
    this.#beginPause(forMs, () => this.#timeline.takeTimers(this));
  }

  whenAwake(run: () => void): void {
    if (this.#pause === undefined) run();
    else this.#pause.queuedInput.push(createCallback(this, run));
  }

  get overdueCallbacks(): ClockCallback[] | undefined {
    return this.#pause?.overdueCallbacks;
  }

  pending(): number {
    return this.pendingTimers;
  }

  halt(): void {
    this.isHalted = true;
    this.#timeline.takeTimers(this);
    this.#pause = undefined;
    this.pendingTimers = 0;
  }

  #beginPause(forMs: number, suspendTimers: () => readonly VirtualTimer[] | undefined): void {
    checkDelay(forMs);
    if (this.isHalted) return;
    const startMs = this.#timeline.elapsedMs;
    const endMs = startMs + forMs;
    this.#pause ??= { startMs, endMs, suspendedTimers: suspendTimers(), overdueCallbacks: [], queuedInput: [] };
    const pause = this.#pause;
    pause.endMs = Math.max(pause.endMs, endMs);
    this.#timeline.scheduleAt(endMs, () => {
      if (this.#pause === pause && this.#timeline.elapsedMs >= pause.endMs) this.#endPause(pause);
    });
  }

  #endPause({ startMs, suspendedTimers, overdueCallbacks, queuedInput }: Pause): void {
    this.#pause = undefined;
    for (const timer of suspendedTimers ?? []) {
      timer.dueMs += this.#timeline.elapsedMs - startMs;
      this.#timeline.putBack(timer);
    }
    this.#timeline.resume([...overdueCallbacks, ...queuedInput]);
  }

  #elapsedAt(timelineMs: number): number {
    return (timelineMs - this.#originMs) * this.#rate;
  }

  /** Converts a local delay to a due time on the timeline, rounding so that the timer never fires early. */
  #dueMs(delayMs: number): number {
    const timelineMs = this.#timeline.elapsedMs;
    const localMs = this.elapsed() + delayMs;
    let dueMs = timelineMs + delayMs / this.#rate;
    while (this.#elapsedAt(dueMs) < localMs) dueMs += Math.max(dueMs * Number.EPSILON, Number.MIN_VALUE);
    return dueMs;
  }
}

/**
 * Makes a virtual clock run zero-delay callbacks automatically, so that a test can await their results without
 * advancing the time. It has no effect on a real clock.
 */
export const autoRunDueCallbacks = (clock: Clock): void => {
  const timeline = LocalClock.timelineOf(clock);
  if (timeline !== undefined) timeline.autoRunsDueCallbacks = true;
};

/**
 * Calls `run` if the clock is virtual or uses fake timers, and has not been advanced for `realMs` real milliseconds, which suggests that its
 * timeouts will never expire. Returns a function that cancels the check.
 */
export const whenStalled = (clock: Clock, realMs: number, run: () => void): (() => void) =>
  LocalClock.timelineOf(clock)?.whenStalled(realMs, run) ?? whenFakeTimersStall(realMs, run);

// ── The timeline ────────────────────────────────────────────────────────────

/** Maximum oscillator drift in parts per million. Real oscillators stay within about ±100. */
const driftPpmMax = 100_000;

interface VirtualClockOptions {
  /** The initial wall-clock time, in Unix milliseconds. */
  readonly startMs?: number;
  /**
   * Receives errors thrown by callbacks, like `uncaughtException` in production. By default `advance` throws them, and
   * the clock remains usable.
   */
  readonly onThrow?: ThrowHandler;
}

interface NodeClockOptions {
  /** How far the node's wall clock is ahead of the timeline. */
  readonly offsetMs?: number;
  /** How much faster the node's oscillator runs, in parts per million. */
  readonly driftPpm?: number;
}

export interface VirtualClock extends NodeClock {
  /** Advances time, and fires each timer that becomes due at its exact time. */
  advance(byMs: number): Promise<void>;
  /**
   * Advances to the wall-clock time `wallMs`, in Unix milliseconds.
   * @throws RangeError if that time is in the past
   */
  advanceTo(wallMs: number): Promise<void>;
  /** Like `advance`, but synchronous, for code that uses no promises. */
  advanceSync(byMs: number): void;
  /**
   * Fires timers one by one until `predicate` returns true, and resolves with the elapsed virtual milliseconds.
   * @throws Error if that does not happen within `limitMs`; `conditionName` describes the condition in the message
   */
  runUntil(predicate: () => boolean, limitMs: number, conditionName?: string): Promise<number>;
  /** Runs all `soon` callbacks, promises and timers that are due now. */
  settle(): Promise<void>;
  /** Returns the number of pending timers of all clocks on the timeline. */
  pending(): number;
  /** Returns the milliseconds until the next timer of any clock, or undefined if there is none. */
  untilNext(): number | undefined;
  /** Creates a clock for one node on this timeline. */
  clockOf(options?: NodeClockOptions): NodeClock;
}

class TimelineClock extends LocalClock implements VirtualClock {
  readonly #timeline: Timeline;

  constructor(timeline: Timeline, startMs: number) {
    super(timeline, startMs, 0);
    this.#timeline = timeline;
  }

  async advance(byMs: number): Promise<void> {
    checkDelay(byMs);
    await this.#timeline.advanceUntil(this.#timeline.elapsedMs + byMs, () => false);
  }

  async advanceTo(wallMs: number): Promise<void> {
    await this.advance(wallMs - this.now());
  }

  advanceSync(byMs: number): void {
    checkDelay(byMs);
    this.#timeline.advanceUntilSync(this.#timeline.elapsedMs + byMs);
  }

  async runUntil(predicate: () => boolean, limitMs: number, conditionName = 'the condition'): Promise<number> {
    checkDelay(limitMs);
    const startMs = this.#timeline.elapsedMs;
    let isSatisfied = false;
    await this.#timeline.advanceUntil(startMs + limitMs, () => {
      isSatisfied = predicate();
      return isSatisfied;
    });
    if (!isSatisfied) throw new Error(`${conditionName} did not come true within ${limitMs} virtual ms`);
    return this.#timeline.elapsedMs - startMs;
  }

  async settle(): Promise<void> {
    await this.advance(0);
  }

  override pending(): number {
    return this.#timeline.timers.size;
  }

  untilNext(): number | undefined {
    const nextTimer = this.#timeline.timers.peek();
    return nextTimer && nextTimer.dueMs - this.#timeline.elapsedMs;
  }

  clockOf({ offsetMs = 0, driftPpm = 0 }: NodeClockOptions = {}): NodeClock {
    if (!Number.isFinite(offsetMs)) throw new RangeError(`offsetMs must be a finite number; got ${offsetMs}`);
    if (!(Math.abs(driftPpm) <= driftPpmMax)) {
      throw new RangeError(`driftPpm must be within ± ${driftPpmMax}; got ${driftPpm}`);
    }
    return new LocalClock(this.#timeline, this.now() + offsetMs, driftPpm);
  }
}

const rethrow: ThrowHandler = (error) => {
  throw error;
};

/** Creates a clock whose time changes only when it is advanced. */
export const createVirtualClock = (options: VirtualClockOptions = {}): VirtualClock => {
  const { startMs = 0, onThrow = rethrow } = options;
  if (!Number.isFinite(startMs)) throw new RangeError(`startMs must be a finite number; got ${startMs}`);
  return new TimelineClock(new Timeline(onThrow), startMs);
};
