/**
 * A scope owns the timers, subscriptions and running effects of one incarnation (one run of an actor), and releases
 * them when it exits. XState alone would leave children and their intervals running when an action throws. The scope
 * also serves as the incarnation's clock.
 *
 * There may be ten thousand scopes and most own little, so each collection is created lazily.
 */
import type { Clock, Timer } from '../../../timing/clock.ts';

/** Shares the event loop between the timers of many actors and the rest of the application. */
export interface TimeSlicing {
  hasTimeLeft(): boolean;
  /** Returns undefined if the caller may run now, and otherwise a promise that resolves in a later turn. */
  resume(): Promise<void> | undefined;
}

/** The incarnation that owns a scope. */
export interface ScopeOwner {
  /** Runs one of the incarnation's callbacks. An error crashes the incarnation. */
  guard(run: () => void): void;
  /** Reports that a release function threw. The other release functions still run. */
  releaseFailed(error: unknown): void;
  /** Called before a timer fires that was already overdue when it was set, such as a restored one. */
  fireOverdue?(isSliced: boolean): void;
  /** How many overdue timers are waiting for a later time slice. No other timer may overtake them. */
  readonly overdueCount?: number;
  readonly turns?: TimeSlicing | undefined;
}

/** A timer of the machine whose time has passed, although the event loop has not run it yet. */
export interface OverdueTimer {
  readonly lateMs: number;
  /** Runs the timer, unless it has been cancelled since. */
  fire(): void;
}

/** The handle of a machine's timer. */
interface Deadline {
  readonly dueElapsedMs: number;
  readonly run: () => void;
}

/** Counts of the resources that an incarnation owns. */
export interface ResourceCounts {
  readonly timers: number;
  readonly subscriptions: number;
  readonly effects: number;
}

/** The abort reasons are shared objects, because capturing a stack trace for each abort is slow. */
const stateExitedReason = new DOMException('the actor has left the state that started this effect', 'AbortError');
const actorExitedReason = new DOMException('the actor has exited', 'AbortError');

const noTimers: readonly OverdueTimer[] = [];
const isDeadline = (timer: Timer): timer is Deadline => 'dueElapsedMs' in timer;

export class Scope<Owner extends ScopeOwner = ScopeOwner> implements Clock {
  /** Only the scope of a World that outlives a crash changes its owner (executions.ts). */
  owner: Owner;
  #isOpen = true;
  /** Maps each handle that `after` returned to the timer of the underlying clock. */
  #timers: Map<Timer, Timer> | undefined;
  #cleanups: Set<() => void> | undefined;
  #effectControllers: Set<AbortController> | undefined;
  #pendingWork: Set<Promise<unknown>> | undefined;
  readonly #baseClock: Clock;

  constructor(clock: Clock, owner: Owner) {
    this.#baseClock = clock;
    this.owner = owner;
  }

  get open(): boolean {
    return this.#isOpen;
  }

  get resourceCounts(): ResourceCounts {
    return {
      timers: this.#timers?.size ?? 0,
      subscriptions: this.#cleanups?.size ?? 0,
      effects: this.#effectControllers?.size ?? 0,
    };
  }

  /** Calls `release` when the incarnation exits. */
  addCleanup(release: () => void): void {
    if (!this.#isOpen) {
      this.#runCleanup(release);
      return;
    }
    this.#cleanups ??= new Set();
    this.#cleanups.add(release);
  }

  /** Undoes `addCleanup`, without calling `release`. */
  removeCleanup(release: () => void): void {
    this.#cleanups?.delete(release);
  }

  /** Registers a running effect. It is aborted by `endEffect` or when the scope closes. */
  beginEffect(controller: AbortController): void {
    if (!this.#isOpen) {
      controller.abort(actorExitedReason);
      return;
    }
    this.#effectControllers ??= new Set();
    this.#effectControllers.add(controller);
  }

  endEffect(controller: AbortController): void {
    this.#effectControllers?.delete(controller);
    controller.abort(stateExitedReason);
  }

  /** Makes a graceful stop wait for `work`, whether it succeeds or fails. */
  awaitOnStop(work: PromiseLike<unknown>): void {
    this.#pendingWork ??= new Set();
    const pendingWork = this.#pendingWork;
    const completion: Promise<unknown> = Promise.resolve(work).then(
      () => pendingWork.delete(completion),
      () => pendingWork.delete(completion),
    );
    pendingWork.add(completion);
  }

  /** Aborts, cancels and releases everything. The promise, if any, resolves when running work has settled. */
  close(): Promise<unknown> | undefined {
    this.#isOpen = false;
    for (const controller of this.#effectControllers ?? []) controller.abort(actorExitedReason);
    this.#effectControllers = undefined;
    for (const baseTimer of this.#timers?.values() ?? []) this.#baseClock.cancel(baseTimer);
    this.#timers = undefined;
    for (const release of this.#cleanups ?? []) this.#runCleanup(release);
    this.#cleanups = undefined;
    return this.#pendingWork === undefined || this.#pendingWork.size === 0 ? undefined : Promise.all(this.#pendingWork);
  }

  /** Calls a release function and reports its error, so that the remaining ones still run. */
  #runCleanup(release: () => void): void {
    try {
      release();
    } catch (error) {
      this.owner.releaseFailed(error);
    }
  }

  // ── Clock ─────────────────────────────────────────────────────────────────

  now(): number {
    return this.#baseClock.now();
  }

  elapsed(): number {
    return this.#baseClock.elapsed();
  }

  after(delayMs: number, run: () => void): Timer {
    return this.#startTimer({}, delayMs, run);
  }

  /** Starts a timer that `close` cancels. If it is already overdue, the owner first fires all overdue ones in order. */
  #startTimer(handle: Timer, delayMs: number, run: () => void, isOverdue = false): Timer {
    const baseTimer = this.#baseClock.after(delayMs, () => this.#fireInTurn(handle, run, isOverdue));
    if (this.#isOpen) {
      this.#timers ??= new Map();
      this.#timers.set(handle, baseTimer);
    } else this.#baseClock.cancel(baseTimer);
    return handle;
  }

  /** A deadline that waits for its turn counts as overdue meanwhile, so that no event can overtake it. */
  #fireInTurn(handle: Timer, run: () => void, isOverdue: boolean): void {
    const fire = (): void => {
      const { owner } = this;
      if (this.#timers?.has(handle) !== true) return;
      if (isOverdue || owner.overdueCount) owner.fireOverdue?.(true);
      if (owner.overdueCount) this.#fireInTurn(handle, run, isOverdue);
      else if (this.#timers?.delete(handle)) owner.guard(run);
    };
    const turn = isDeadline(handle) || this.owner.overdueCount ? this.owner.turns?.resume() : undefined;
    if (turn === undefined) fire();
    else void turn.then(fire);
  }

  cancel(handle: Timer): void {
    const baseTimer = this.#timers?.get(handle);
    if (baseTimer === undefined) return;
    this.#timers?.delete(handle);
    this.#baseClock.cancel(baseTimer);
  }

  /**
   * Implements XState's clock interface. A negative delay means that the timer is already overdue. A delay of 0 is no
   * deadline: it asks to run after the events that are already waiting.
   */
  setTimeout(run: () => void, delayMs: number): Timer {
    if (delayMs === 0) return this.after(0, run);
    const deadline: Deadline = { dueElapsedMs: this.elapsed() + delayMs, run };
    return this.#startTimer(deadline, Math.max(delayMs, 0), run, delayMs < 0);
  }

  /** Returns the machine's timers whose time has passed, in the order of their deadlines. */
  findOverdueTimers(): readonly OverdueTimer[] {
    if (this.#timers === undefined || this.#timers.size === 0) return noTimers;
    const elapsedMs = this.elapsed();
    const timers: OverdueTimer[] = [];
    for (const handle of this.#timers.keys()) {
      if (!isDeadline(handle) || handle.dueElapsedMs > elapsedMs) continue;
      const fire = (): void => {
        if (this.#timers?.has(handle) !== true) return;
        this.cancel(handle);
        this.owner.guard(handle.run);
      };
      timers.push({ lateMs: elapsedMs - handle.dueElapsedMs, fire });
    }
    return timers.sort((a, b) => b.lateMs - a.lateMs);
  }

  clearTimeout(timer: Timer): void {
    this.cancel(timer);
  }

  soon(run: () => void): void {
    if (!this.#isOpen) return;
    this.#baseClock.soon(() => {
      if (this.#isOpen) this.owner.guard(run);
    });
  }
}
