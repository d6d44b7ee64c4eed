/**
 * The discrete-event timeline behind virtualClock.ts: one timer queue and one queue of `soon` callbacks for all clocks
 * of a simulation. The order depends only on the calls made, so every run is reproducible.
 */
import { AsyncResource } from 'node:async_hooks';
import { runInNextTurn, whenUnchanged } from './realTimers.ts';
import { type QueuedTimer, TimerQueue } from './timerQueue.ts';

/**
 * Maximum number of callbacks at one instant. Exceeding it indicates an infinite loop, such as a zero-delay timer that
 * re-arms itself.
 */
const callbacksPerInstantMax = 1_000_000;

/** Receives an error thrown by a callback, in that callback's `AsyncLocalStorage` context. */
export type ThrowHandler = (error: unknown) => void;

/** The clock that a callback belongs to. */
export interface CallbackOwner {
  /** Whether the node was killed, so that none of its callbacks run. */
  readonly isHalted: boolean;
  /** Collects overdue callbacks while the node's event loop is blocked. Otherwise it is undefined. */
  readonly overdueCallbacks: ClockCallback[] | undefined;
  /** The number of pending timers. */
  pendingTimers: number;
}

export interface ClockCallback {
  readonly owner: CallbackOwner;
  readonly asyncResource: AsyncResource;
  readonly run: () => void;
  readonly isCancelled: boolean;
}

export class VirtualTimer implements QueuedTimer, ClockCallback {
  dueMs: number;
  readonly order: number;
  readonly owner: CallbackOwner;
  readonly run: () => void;
  readonly asyncResource = new AsyncResource('IsochronTimer');
  heapIndex = -1;
  isCancelled = false;

  constructor(dueMs: number, order: number, owner: CallbackOwner, run: () => void) {
    this.dueMs = dueMs;
    this.order = order;
    this.owner = owner;
    this.run = run;
  }
}

/** The owner of timers that belong to no node's clock, and are therefore never paused or halted. */
const internalTimerOwner: CallbackOwner = { isHalted: false, overdueCallbacks: undefined, pendingTimers: 0 };

const runGuarded = (run: () => void, onThrow: ThrowHandler): void => {
  try {
    run();
  } catch (error) {
    onThrow(error);
  }
};

/** Creates a callback that has no delay. */
export const createCallback = (owner: CallbackOwner, run: () => void): ClockCallback => ({
  owner,
  run,
  asyncResource: new AsyncResource('IsochronSoon'),
  isCancelled: false,
});

const nextMacrotask = (): Promise<void> => new Promise((resolve) => runInNextTurn(resolve));

export class Timeline {
  readonly timers = new TimerQueue<VirtualTimer>();
  readonly #onThrow: ThrowHandler;
  elapsedMs = 0;
  #immediateCallbacks: ClockCallback[] = [];
  #insertionCount = 0;
  #isAdvancing = false;
  #callbacksThisInstant = 0;
  /** Whether callbacks that are already due run automatically, without a call that advances the time. */
  autoRunsDueCallbacks = false;
  #isStepScheduled = false;
  #advanceCount = 0;

  constructor(onThrow: ThrowHandler) {
    this.#onThrow = onThrow;
  }

  add(dueMs: number, owner: CallbackOwner, run: () => void): VirtualTimer {
    const timer = new VirtualTimer(dueMs, this.#insertionCount++, owner, run);
    if (owner.isHalted) return timer;
    this.timers.add(timer);
    owner.pendingTimers++;
    this.#scheduleStep();
    return timer;
  }

  /** Calls `run` at `dueMs`, even if the clocks are paused or halted. */
  scheduleAt(dueMs: number, run: () => void): void {
    this.add(dueMs, internalTimerOwner, run);
  }

  /** Cancels a timer, including one that is overdue because of a pause. */
  cancel(timer: VirtualTimer): void {
    timer.isCancelled = true;
    if (timer.heapIndex >= 0) this.#removeTimer(timer);
  }

  /** Removes and returns all of a clock's timers, so that they can be put back later. */
  takeTimers(owner: CallbackOwner): readonly VirtualTimer[] {
    return this.timers.removeWhere((timer) => timer.owner === owner);
  }

  putBack(timer: VirtualTimer): void {
    if (timer.isCancelled) timer.owner.pendingTimers--;
    else this.timers.add(timer);
  }

  soon(owner: CallbackOwner, run: () => void): void {
    this.#immediateCallbacks.push(createCallback(owner, run));
    this.#scheduleStep();
  }

  /** Runs one round of due work in a later turn of the event loop, without moving the time. */
  #scheduleStep(): void {
    if (!this.autoRunsDueCallbacks || this.#isAdvancing || this.#isStepScheduled) return;
    const nextDueMs = this.timers.peek()?.dueMs ?? Number.POSITIVE_INFINITY;
    if (this.#immediateCallbacks.length === 0 && nextDueMs > this.elapsedMs) return;
    this.#isStepScheduled = true;
    runInNextTurn(() => {
      this.#isStepScheduled = false;
      if (this.#isAdvancing) return;
      this.#isAdvancing = true;
      try {
        if (this.#immediateCallbacks.length > 0) this.#runImmediateCallbacks();
        else this.#fireNext(this.elapsedMs);
      } finally {
        this.#endAdvance();
      }
    });
  }

  /**
   * Calls `run` once virtual time has not advanced for `realMs` real milliseconds. Returns a function that cancels the
   * check.
   */
  whenStalled(realMs: number, run: () => void): () => void {
    // NaN never equals itself, so a long advance counts as progress.
    return whenUnchanged(() => (this.#isAdvancing ? Number.NaN : this.#advanceCount), realMs, run);
  }

  /** Queues overdue callbacks, in order, ahead of everything else. */
  resume(callbacks: readonly ClockCallback[]): void {
    this.#immediateCallbacks = [...callbacks, ...this.#immediateCallbacks];
  }

  advanceUntilSync(untilMs: number): void {
    this.#beginAdvance();
    try {
      do this.#runImmediateCallbacks();
      while (this.#fireNext(untilMs));
      this.#advanceTo(untilMs);
    } finally {
      this.#endAdvance();
    }
  }

  /** Advances to `untilMs`, or to the first timer after which `isDone` returns true. */
  async advanceUntil(untilMs: number, isDone: () => boolean): Promise<void> {
    this.#beginAdvance();
    try {
      do await this.#settle();
      while (!isDone() && this.#fireNext(untilMs));
      if (!isDone()) this.#advanceTo(untilMs);
    } finally {
      this.#endAdvance();
    }
  }

  #removeTimer(timer: VirtualTimer): void {
    this.timers.remove(timer);
    timer.owner.pendingTimers--;
  }

  #beginAdvance(): void {
    if (this.#isAdvancing)
      throw new Error('this clock is already advancing: await the previous advance, and do not advance in a callback');
    this.#isAdvancing = true;
    this.#advanceCount++;
  }

  #endAdvance(): void {
    this.#isAdvancing = false;
    this.#scheduleStep();
  }

  #advanceTo(ms: number): void {
    if (ms > this.elapsedMs) this.#callbacksThisInstant = 0;
    this.elapsedMs = Math.max(this.elapsedMs, ms);
  }

  /** Advances to the next timer and runs it. Returns false if no timer is due by `untilMs`. */
  #fireNext(untilMs: number): boolean {
    const timer = this.timers.peek();
    if (timer === undefined || timer.dueMs > untilMs) return false;
    this.#removeTimer(timer);
    this.#advanceTo(timer.dueMs);
    this.#call(timer);
    return true;
  }

  /** Runs `soon` callbacks and lets promises settle, until no callback is left. */
  async #settle(): Promise<void> {
    do {
      this.#runImmediateCallbacks();
      await nextMacrotask();
    } while (this.#immediateCallbacks.length > 0);
  }

  #runImmediateCallbacks(): void {
    while (this.#immediateCallbacks.length > 0) {
      const callbacks = this.#immediateCallbacks;
      this.#immediateCallbacks = [];
      this.#runAll(callbacks);
    }
  }

  /** Runs the callbacks in order. If one throws, the remaining callbacks stay in the queue. */
  #runAll(callbacks: ClockCallback[]): void {
    let startedCount = 0;
    try {
      for (const callback of callbacks) {
        startedCount++;
        this.#call(callback);
      }
    } finally {
      if (startedCount < callbacks.length)
        this.#immediateCallbacks = [...callbacks.slice(startedCount), ...this.#immediateCallbacks];
    }
  }

  #call(callback: ClockCallback): void {
    const { owner, asyncResource, run } = callback;
    if (owner.isHalted || callback.isCancelled) return;
    if (owner.overdueCallbacks !== undefined) {
      owner.overdueCallbacks.push(callback);
      return;
    }
    if (++this.#callbacksThisInstant > callbacksPerInstantMax) {
      this.#callbacksThisInstant = 0;
      throw new Error(
        `more than ${callbacksPerInstantMax} callbacks at ${this.elapsedMs} ms: a timer keeps rescheduling itself with zero delay`,
      );
    }
    asyncResource.runInAsyncScope(runGuarded, undefined, run, this.#onThrow);
  }
}
