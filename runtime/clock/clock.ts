/**
 * The real clock. Only this clock and the virtual clock read the time or start timers.
 *
 * It differs from Node's timers in three ways that actors rely on:
 * - A timer never fires early. Node's can be a millisecond early, so an epoch timer would see the old epoch.
 * - Delays above 2^31 - 1 ms work. Node fires them after 1 ms.
 * - Invalid delays are rejected. Node fires NaN after 1 ms, so a machine that re-arms its timer would spin.
 *
 * Callbacks keep the caller's `AsyncLocalStorage` context, even when an error reaches `uncaughtException`.
 */
import type { Clock, Timer } from '../../timing/clock.ts';
import { areTimersFake, runInNextTick, runInNextTurn } from './realTimers.ts';
import { readUptimeMs } from './uptime.ts';

/** The longest delay that Node's timers support (a signed 32-bit integer). Longer delays are chained. */
const nativeTimerDelayMaxMs = 2 ** 31 - 1;

/**
 * Longer timers are rounded up to the event loop's millisecond ticks. Otherwise Node would fire about half of them
 * early, which costs a second wake-up, and timers that are due together would not share one.
 */
const exactDelayMaxMs = 100;

const nsPerMs = 1e6;

/** The cap on a timestamp's fractional part, so that floating-point rounding never reaches the next millisecond. */
const msFractionMax = 1 - 2 ** -10;

/** @throws RangeError unless `delayMs` is a finite number ≥ 0 */
export const checkDelay = (delayMs: number): void => {
  if (typeof delayMs !== 'number' || !Number.isFinite(delayMs) || delayMs < 0) {
    throw new RangeError(`a delay must be a finite number of milliseconds, at least 0; got ${String(delayMs)}`);
  }
};

/**
 * Creates a wall clock with sub-millisecond precision by interpolating with the monotonic clock. It stays within one
 * millisecond of `Date.now`, even when the wall clock jumps or is slewed.
 */
const createWallTime = (readWallMs: () => number, readMonotonicMs: () => number): (() => number) => {
  let offset = readWallMs() - readMonotonicMs();
  return () => {
    const wallMs = readWallMs();
    const elapsed = readMonotonicMs();
    // Adjust the offset only as far as needed to keep the result within the wall clock's current millisecond.
    offset = Math.min(Math.max(offset, wallMs - elapsed), wallMs + msFractionMax - elapsed);
    return elapsed + offset;
  };
};

/**
 * The timers that Node has fired and that are waiting again, by their delay. Node fires timers with the same delay in
 * the order in which they were started, so a timer that is on time must queue behind one that was early.
 */
const rearmedTimers = new Map<number, Set<RealTimer>>();

class RealTimer {
  readonly #delayMs: number;
  readonly #dueMs: number;
  readonly #run: () => void;
  #handle: NodeJS.Timeout | undefined;

  constructor(delayMs: number, run: () => void) {
    this.#delayMs = delayMs;
    this.#dueMs = performance.now() + delayMs;
    this.#run = run;
    this.#arm(delayMs);
    if (delayMs === 0 && areTimersFake()) runInNextTurn(() => this.#fire());
  }

  #arm(remainingMs: number): void {
    const isRounded = remainingMs > exactDelayMaxMs && !areTimersFake();
    const delayMs = Math.ceil(remainingMs + (isRounded ? systemMonotonicMs() % 1 : 0));
    this.#handle = setTimeout(() => this.#onTimeout(delayMs), Math.min(delayMs, nativeTimerDelayMaxMs));
  }

  /** Fake timers decide by themselves when a delay has passed, because they may leave `performance` real. */
  #onTimeout(armedMs: number): void {
    if (areTimersFake()) {
      if (armedMs > nativeTimerDelayMaxMs) this.#arm(armedMs - nativeTimerDelayMaxMs);
      else this.#fire();
      return;
    }
    const remainingMs = this.#dueMs - performance.now();
    const rearmed = rearmedTimers.get(this.#delayMs);
    const [first = this] = rearmed ?? [];
    if (remainingMs <= 0 && first === this) this.#fire();
    else {
      rearmedTimers.set(this.#delayMs, (rearmed ?? new Set<RealTimer>()).add(this));
      this.#arm(Math.max(remainingMs, 0));
    }
  }

  #fire(): void {
    if (this.#handle === undefined) return;
    this.#finish();
    this.#run();
  }

  cancel(): void {
    clearTimeout(this.#handle);
    this.#finish();
  }

  #finish(): void {
    this.#handle = undefined;
    const rearmed = rearmedTimers.get(this.#delayMs);
    if (rearmed?.delete(this) && rearmed.size === 0) rearmedTimers.delete(this.#delayMs);
  }
}

/** The operating system's clocks, all in milliseconds. */
export interface TimeSources {
  readonly wall: () => number;
  /** The monotonic clock. On Linux, it stops while the machine is suspended. */
  readonly monotonic: () => number;
  /** The time since boot, including time spent suspended, or undefined if the system does not report it. */
  readonly uptime: () => number | undefined;
}

/** The shortest suspension that is detected. It cannot be lower, because macOS reports its uptime in whole seconds. */
const suspendMsMin = 2_000;

/**
 * Measures how long the machine has been suspended, which Node's monotonic clock omits on Linux. Without this, a resumed
 * node would treat old beacons as fresh, and a leader would broadcast an old time. When the wall clock and the monotonic
 * clock diverge, the uptime shows whether the machine was suspended or the clock was set.
 */
export const createSuspendMeter = ({
  wall: readWallMs,
  monotonic: readMonotonicMs,
  uptime: readUptime,
}: TimeSources): ((monotonicMs?: number) => number) => {
  const initialUptimeMs = readUptime();
  if (initialUptimeMs === undefined) return () => 0;
  const uptimeOffsetMs = initialUptimeMs - readMonotonicMs();
  let wallOffsetMs = readWallMs() - readMonotonicMs();
  let totalSuspendedMs = 0;
  return (monotonicMs = readMonotonicMs()) => {
    const currentOffsetMs = readWallMs() - monotonicMs;
    if (Math.abs(currentOffsetMs - wallOffsetMs) < suspendMsMin) return totalSuspendedMs;
    wallOffsetMs = currentOffsetMs;
    const uptimeMs = readUptime();
    if (uptimeMs === undefined) return totalSuspendedMs;
    const suspendedMs = uptimeMs - readMonotonicMs() - uptimeOffsetMs;
    if (suspendedMs - totalSuspendedMs >= suspendMsMin) totalSuspendedMs = suspendedMs;
    return totalSuspendedMs;
  };
};

/** Reads the system's monotonic clock, which is the same in all processes and threads on a machine. */
const systemMonotonicMs = (): number => Number(process.hrtime.bigint()) / nsPerMs;

/** Runs every callback, even if an earlier one throws. */
const runEach = (callbacks: (() => void)[]): void => {
  try {
    for (let run = callbacks.shift(); run !== undefined; run = callbacks.shift()) run();
  } finally {
    if (callbacks.length > 0) runInNextTurn(() => runEach(callbacks));
  }
};

/** Fake timers replace `Date`, possibly after a clock was created. */
const readWallMs = (): number => Date.now();

class RealClock implements Clock {
  readonly now = createWallTime(readWallMs, () => performance.now());
  readonly #suspendedMs = createSuspendMeter({
    wall: readWallMs,
    monotonic: () => performance.now(),
    uptime: readUptimeMs,
  });
  readonly #originOffsetMs: number;
  readonly #immediates: (() => void)[] = [];

  constructor(originMs: number | undefined) {
    this.#originOffsetMs = originMs === undefined ? 0 : systemMonotonicMs() - originMs - performance.now();
  }

  elapsed(): number {
    const monotonicMs = performance.now();
    return monotonicMs + this.#originOffsetMs + this.#suspendedMs(monotonicMs);
  }

  after(delayMs: number, run: () => void): Timer {
    checkDelay(delayMs);
    return new RealTimer(delayMs, run);
  }

  cancel(timer: Timer): void {
    if (!(timer instanceof RealTimer)) throw new TypeError('this timer belongs to another clock');
    timer.cancel();
  }

  /** Uses `nextTick` because on Node 20 an error in a `queueMicrotask` callback loses its context. */
  soon(run: () => void): void {
    runInNextTick(run);
  }

  /**
   * Batches all callbacks of one event loop turn into one `setImmediate`. Node runs microtasks between separate
   * immediates, and nats.js flushes its socket in a microtask, so each message would otherwise cost a system call.
   */
  immediate(run: () => void): void {
    if (this.#immediates.push(run) === 1) runInNextTurn(() => runEach(this.#immediates.splice(0)));
  }
}

/**
 * Creates a real-time clock. `now` follows the wall clock, including jumps; `elapsed` and timers do not. Time during
 * which the machine is suspended counts towards `elapsed`. It counts towards timers on macOS and Windows, but not on
 * Linux.
 * @param originMs another clock's origin (`clockOriginOf`), so that both measure the same elapsed time
 */
export const createClock = (originMs?: number): Clock => new RealClock(originMs);

/**
 * Returns a clock's origin on the system's monotonic clock, to create a matching clock in another thread or process.
 */
export const clockOriginOf = (clock: Clock): number => systemMonotonicMs() - clock.elapsed();
