/**
 * The time line of virtual time: one queue of timers and one of `soon` callbacks for all clocks of a simulation. The
 * order depends only on the calls made, so a run repeats exactly. Used by virtualClock.ts.
 */
import { AsyncResource } from 'node:async_hooks';

/** More callbacks at one instant count as an endless loop (a zero delay that sets itself again) and throw. */
const callbacksPerInstantMax = 1_000_000;

/** Gets the errors of callbacks; called in the callback's own `AsyncLocalStorage` context. */
export type ThrowHandler = (error: unknown) => void;

/** The clock that a callback belongs to. */
export interface CallbackOwner {
  /** Its node was killed: no callback runs any more. */
  readonly isHalted: boolean;
  /** Defined while its event loop is blocked: collects what becomes due. */
  readonly late: ClockCallback[] | undefined;
  /** Timers that have not fired. */
  waiting: number;
}

export interface ClockCallback {
  readonly owner: CallbackOwner;
  readonly scope: AsyncResource;
  readonly run: () => void;
  readonly isCancelled: boolean;
}

export class VirtualTimer implements QueuedTimer, ClockCallback {
  dueMs: number;
  readonly order: number;
  readonly owner: CallbackOwner;
  readonly run: () => void;
  readonly scope = new AsyncResource('IsochronTimer');
  place = -1;
  isCancelled = false;

  constructor(dueMs: number, order: number, owner: CallbackOwner, run: () => void) {
    this.dueMs = dueMs;
    this.order = order;
    this.owner = owner;
    this.run = run;
  }
}

/** Owner of the timers that the time line sets itself. */
const nobody: CallbackOwner = { isHalted: false, late: undefined, waiting: 0 };

const guarded = (run: () => void, onThrow: ThrowHandler): void => {
  try {
    run();
  } catch (error) {
    onThrow(error);
  }
};

/** A callback without a delay. */
export const callOf = (owner: CallbackOwner, run: () => void): ClockCallback => ({
  owner,
  run,
  scope: new AsyncResource('IsochronSoon'),
  isCancelled: false,
});

const macrotask = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

export class TimeLine {
  readonly timers = new TimerQueue<VirtualTimer>();
  readonly #onThrow: ThrowHandler;
  elapsedMs = 0;
  #soon: ClockCallback[] = [];
  #order = 0;
  #moving = false;
  #atThisInstant = 0;

  constructor(onThrow: ThrowHandler) {
    this.#onThrow = onThrow;
  }

  add(dueMs: number, owner: CallbackOwner, run: () => void): VirtualTimer {
    const timer = new VirtualTimer(dueMs, this.#order++, owner, run);
    if (owner.isHalted) return timer;
    this.timers.add(timer);
    owner.waiting++;
    return timer;
  }

  /** Calls `run` at `dueMs`, even if the clocks are paused or halted. */
  at(dueMs: number, run: () => void): void {
    this.add(dueMs, nobody, run);
  }

  /** Also works for a timer that is delayed by a pause. */
  cancel(timer: VirtualTimer): void {
    timer.isCancelled = true;
    if (timer.place >= 0) this.#take(timer);
  }

  /** Removes all timers of a clock, to put them back later. */
  lift(owner: CallbackOwner): readonly VirtualTimer[] {
    return this.timers.removeWhere((timer) => timer.owner === owner);
  }

  putBack(timer: VirtualTimer): void {
    if (timer.isCancelled) timer.owner.waiting--;
    else this.timers.add(timer);
  }

  soon(owner: CallbackOwner, run: () => void): void {
    this.#soon.push(callOf(owner, run));
  }

  /** Runs delayed calls next, in their order, before anything else that is due. */
  resume(calls: readonly ClockCallback[]): void {
    this.#soon = [...calls, ...this.#soon];
  }

  moveSync(untilMs: number): void {
    this.#exclusively();
    try {
      do this.#runSoon();
      while (this.#fireNext(untilMs));
      this.#reach(untilMs);
    } finally {
      this.#moving = false;
    }
  }

  /** Stops early, at the time of a timer, when `isDone` returns true. */
  async move(untilMs: number, isDone: () => boolean): Promise<void> {
    this.#exclusively();
    try {
      do await this.#settle();
      while (!isDone() && this.#fireNext(untilMs));
      if (!isDone()) this.#reach(untilMs);
    } finally {
      this.#moving = false;
    }
  }

  #take(timer: VirtualTimer): void {
    this.timers.remove(timer);
    timer.owner.waiting--;
  }

  #exclusively(): void {
    if (this.#moving)
      throw new Error('this clock is already advancing: await the previous advance, and do not advance in a callback');
    this.#moving = true;
  }

  #reach(ms: number): void {
    if (ms > this.elapsedMs) this.#atThisInstant = 0;
    this.elapsedMs = Math.max(this.elapsedMs, ms);
  }

  #fireNext(untilMs: number): boolean {
    const timer = this.timers.peek();
    if (timer === undefined || timer.dueMs > untilMs) return false;
    this.#take(timer);
    this.#reach(timer.dueMs);
    this.#call(timer);
    return true;
  }

  async #settle(): Promise<void> {
    do {
      this.#runSoon();
      await macrotask();
    } while (this.#soon.length > 0);
  }

  #runSoon(): void {
    while (this.#soon.length > 0) {
      const calls = this.#soon;
      this.#soon = [];
      this.#runAll(calls);
    }
  }

  /** If one call throws, the following ones stay in the queue. */
  #runAll(calls: ClockCallback[]): void {
    let done = 0;
    try {
      for (const call of calls) {
        done++;
        this.#call(call);
      }
    } finally {
      if (done < calls.length) this.#soon = [...calls.slice(done), ...this.#soon];
    }
  }

  #call(call: ClockCallback): void {
    const { owner, scope, run } = call;
    if (owner.isHalted || call.isCancelled) return;
    if (owner.late !== undefined) {
      owner.late.push(call);
      return;
    }
    if (++this.#atThisInstant > callbacksPerInstantMax) {
      this.#atThisInstant = 0;
      throw new Error(
        `more than ${callbacksPerInstantMax} callbacks at ${this.elapsedMs} ms: a timer sets itself again without a delay`,
      );
    }
    scope.runInAsyncScope(guarded, undefined, run, this.#onThrow);
  }
}

// ── The queue of timers ────────────────────────────────────────────────────────

interface QueuedTimer {
  /** When it is due, on the time line that uses the queue. */
  readonly dueMs: number;
  /** For equal due times: the lower one was added earlier. */
  readonly order: number;
  /** Place in the heap, -1 when not queued. Set only by the queue. */
  place: number;
}

const isBefore = (a: QueuedTimer, b: QueuedTimer): boolean =>
  a.dueMs < b.dueMs || (a.dueMs === b.dueMs && a.order < b.order);

/**
 * Timers ordered by due time; equal ones in the order they were added. A binary heap whose entries know their place, so
 * that cancelling takes O(log n) and leaves nothing behind.
 */
export class TimerQueue<T extends QueuedTimer> {
  readonly #heap: T[] = [];

  get size(): number {
    return this.#heap.length;
  }

  peek(): T | undefined {
    return this.#heap[0];
  }

  add(timer: T): void {
    this.#heap.push(timer);
    this.#rise(timer, this.#heap.length - 1);
  }

  /** Takes the next timer out. */
  shift(): T | undefined {
    const first = this.#heap[0];
    if (first) this.remove(first);
    return first;
  }

  /** Does nothing when `timer` is not queued. */
  remove(timer: T): void {
    const { place } = timer;
    if (place < 0) return;
    timer.place = -1;
    const last = this.#heap.pop();
    if (last === undefined || last === timer) return;
    this.#rise(last, place);
    this.#sink(last, last.place);
  }

  /** Removes every timer that `matches` and returns them by due time. */
  removeWhere(matches: (timer: T) => boolean): readonly T[] {
    const found = this.#heap.filter(matches).sort((a, b) => (isBefore(a, b) ? -1 : 1));
    for (const timer of found) this.remove(timer);
    return found;
  }

  #put(timer: T, place: number): void {
    this.#heap[place] = timer;
    timer.place = place;
  }

  #rise(timer: T, from: number): void {
    let place = from;
    while (place > 0) {
      const parentPlace = (place - 1) >> 1;
      const parent = this.#heap[parentPlace];
      if (parent === undefined || !isBefore(timer, parent)) break;
      this.#put(parent, place);
      place = parentPlace;
    }
    this.#put(timer, place);
  }

  #sink(timer: T, from: number): void {
    let place = from;
    for (;;) {
      const childPlace = this.#firstChild(place);
      const child = this.#heap[childPlace];
      if (child === undefined || !isBefore(child, timer)) break;
      this.#put(child, place);
      place = childPlace;
    }
    this.#put(timer, place);
  }

  #firstChild(place: number): number {
    const leftPlace = 2 * place + 1;
    const left = this.#heap[leftPlace];
    const right = this.#heap[leftPlace + 1];
    return left !== undefined && right !== undefined && isBefore(right, left) ? leftPlace + 1 : leftPlace;
  }
}
