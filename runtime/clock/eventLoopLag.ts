/**
 * Measures event loop lag, and identifies the inline actors that cause it. The lag comes from libuv's histogram
 * (`perf_hooks.monitorEventLoopDelay`), which is sampled inside the loop, so a blocked loop is only reported
 * afterwards.
 */
import { type IntervalHistogram, monitorEventLoopDelay } from 'node:perf_hooks';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { busyAfterMs } from '../watchdog/activityBoard.ts';
import type { Log } from '../world/world.ts';

/** The sampling interval. It resolves noticeable delays at the cost of 50 wake-ups per second. */
const resolutionMs = 20;
/** The minimum length of a measurement window. Windows rotate when they are read, so no timer is needed. */
const windowMs = 60_000;
const nsPerMs = 1e6;

/** Lag in milliseconds over the last one to two minutes, or since the last reading if that was longer ago. */
interface LoopLag {
  readonly mean: number;
  readonly p50: number;
  readonly p99: number;
  readonly max: number;
}

/** A running lag measurement. It does not keep the process alive. */
export interface LoopLagMeter {
  read(): LoopLag;
  close(): void;
}

export const measureLoopLag = (clock: Clock): LoopLagMeter => {
  const histogram = monitorEventLoopDelay({ resolution: resolutionMs });
  histogram.enable();
  let previousLag = lagOf(histogram);
  let sinceMs = clock.elapsed();
  const rotateWindow = (): void => {
    if (clock.elapsed() - sinceMs < windowMs) return;
    previousLag = lagOf(histogram);
    sinceMs = clock.elapsed();
    histogram.reset();
  };
  return {
    read: () => {
      const currentLag = lagOf(histogram);
      const lag = worstOf(previousLag, currentLag);
      rotateWindow();
      return lag;
    },
    close: () => void histogram.disable(),
  };
};

/** How long the measurement continues after the last reading. A viewer polls every few seconds. */
const idleTimeoutMs = 60_000;

/**
 * Measures lag only while it is being polled, because sampling wakes an idle process. `read` returns the 99th
 * percentile in milliseconds, or undefined on the first call.
 */
export const measureLagOnDemand = (clock: Clock): { read(): number | undefined; close(): void } => {
  let meter: LoopLagMeter | undefined;
  const idleTimer = new Timeout(clock);
  const close = (): void => {
    idleTimer.cancel();
    meter?.close();
    meter = undefined;
  };
  return {
    read: () => {
      const runningMeter = meter;
      meter ??= measureLoopLag(clock);
      idleTimer.start(idleTimeoutMs, close);
      return runningMeter && Math.round(runningMeter.read().p99);
    },
    close,
  };
};

const noLag: LoopLag = { mean: 0, p50: 0, p99: 0, max: 0 };

/**
 * Converts the histogram to lag. It records the full interval between ticks, so the sampling interval is subtracted.
 */
const lagOf = (histogram: IntervalHistogram): LoopLag => {
  if (histogram.count === 0) return noLag;
  const toLagMs = (ns: number): number => Math.max(0, ns / nsPerMs - resolutionMs);
  const { mean, max } = histogram;
  return {
    mean: toLagMs(mean),
    p50: toLagMs(histogram.percentile(50)),
    p99: toLagMs(histogram.percentile(99)),
    max: toLagMs(max),
  };
};

const worstOf = (a: LoopLag, b: LoopLag): LoopLag => ({
  mean: Math.max(a.mean, b.mean),
  p50: Math.max(a.p50, b.p50),
  p99: Math.max(a.p99, b.p99),
  max: Math.max(a.max, b.max),
});

// ── Actors that block the event loop ───────────────────────────────────────────

/** Each combination of actor and event is logged at most once in this period. */
const logIntervalMs = 10_000;
/** Maximum number of actor and event combinations that are tracked for rate limiting. */
const rateLimitKeysMax = 1_000;

/**
 * Logs inline actors that block the event loop, as the watchdog does for threads and processes. It reads the clock
 * twice per dispatch, so it is enabled only for systems with a logger.
 */
export class SlowDispatchMonitor {
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #lastLoggedMs = new Map<string, number>();
  /** The time already attributed to an actor. Dispatches can nest, for example when one starts a child. */
  #attributedMs = 0;

  constructor(clock: Clock, log: Log) {
    this.#clock = clock;
    this.#log = log;
  }

  /** Marks the start of a dispatch. Pass the result to `ends`. */
  begins(): number {
    return this.#clock.elapsed() - this.#attributedMs;
  }

  ends(startMs: number, actor: string, state: string, event: { readonly type: string } | undefined): void {
    const lateMs = this.#clock.elapsed() - this.#attributedMs - startMs;
    if (lateMs <= busyAfterMs) return;
    this.#attributedMs += lateMs;
    const logFields = { actor, state, event: event?.type ?? '' };
    const reason = `${actor} ${logFields.event}`.trimEnd();
    const nowMs = this.#clock.elapsed();
    if (nowMs - (this.#lastLoggedMs.get(reason) ?? -Infinity) < logIntervalMs) return;
    if (this.#lastLoggedMs.size >= rateLimitKeysMax) this.#lastLoggedMs.clear();
    this.#lastLoggedMs.set(reason, nowMs);
    this.#log.warn('loop_busy', { reason, ...logFields, lateMs: Math.round(lateMs) });
  }
}
