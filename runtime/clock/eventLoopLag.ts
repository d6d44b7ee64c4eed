/**
 * Measures event loop lag with libuv's histogram (`perf_hooks.monitorEventLoopDelay`). The histogram is sampled inside
 * the loop, so a blocked loop is only reported afterwards.
 */
import { type IntervalHistogram, monitorEventLoopDelay } from 'node:perf_hooks';
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';

/** The sampling interval. It is short enough to detect noticeable lag, and costs 50 wake-ups per second. */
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
  let previousLag = toLoopLag(histogram);
  let windowStartMs = clock.elapsed();
  const rotateWindow = (): void => {
    if (clock.elapsed() - windowStartMs < windowMs) return;
    previousLag = toLoopLag(histogram);
    windowStartMs = clock.elapsed();
    histogram.reset();
  };
  return {
    read: () => {
      const currentLag = toLoopLag(histogram);
      const lag = maxLag(previousLag, currentLag);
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
const toLoopLag = (histogram: IntervalHistogram): LoopLag => {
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

const maxLag = (a: LoopLag, b: LoopLag): LoopLag => ({
  mean: Math.max(a.mean, b.mean),
  p50: Math.max(a.p50, b.p50),
  p99: Math.max(a.p99, b.p99),
  max: Math.max(a.max, b.max),
});
