/**
 * The scheduling that a test runner's fake timers must not stop. Fake timers are treated like a virtual clock: delays
 * wait until the test advances the time, but work that is due at once still runs, so that a test can await it.
 */
import { access } from 'node:fs';

type TimerFunction = ((...args: never[]) => unknown) & { readonly clock?: { readonly now: number } };

/** Jest and Vitest mark their fakes with `clock`. Those of `node:test` are bound private methods. */
const isFake = (timer: TimerFunction): boolean => timer.clock !== undefined || timer.name.startsWith('bound #');

const loaded = { setTimeout, setInterval, clearInterval };
const wasFakeAtLoad = isFake(setTimeout);

/** Whether delays currently wait for a test to advance its fake timers. */
export const areTimersFake = (): boolean => (setTimeout === loaded.setTimeout ? wasFakeAtLoad : isFake(setTimeout));

/** The real time since this process started, which fake timers leave alone. */
export const readUptimeMs = (): number => process.uptime() * 1_000;

// These functions are captured when this module loads. If they are fake by then, others with a similar effect stand in.
export const runInNextTurn: (run: () => void) => unknown = isFake(setImmediate)
  ? (run) => access('.', () => run())
  : setImmediate;

export const runInNextTick: (run: () => void) => unknown = isFake(process.nextTick)
  ? (run) => Promise.resolve().then(run)
  : process.nextTick;

/** Calls `run` once `readProgress` has not changed for `realMs` real milliseconds. Returns a function that cancels it. */
export const whenUnchanged = (readProgress: () => unknown, realMs: number, run: () => void): (() => void) => {
  const { setInterval, clearInterval } = areTimersFake() ? loaded : globalThis;
  let lastProgress = readProgress();
  const timer = setInterval(() => {
    const progress = readProgress();
    const isUnchanged = progress === lastProgress;
    lastProgress = progress;
    if (!isUnchanged) return;
    clearInterval(timer);
    run();
  }, realMs);
  return () => clearInterval(timer);
};

/** Like `whenUnchanged`, for the time of fake timers. It does nothing if the timers are real. */
export const whenFakeTimersStall = (realMs: number, run: () => void): (() => void) =>
  areTimersFake() && !wasFakeAtLoad
    ? whenUnchanged(() => (setTimeout as TimerFunction).clock?.now ?? Date.now(), realMs, run)
    : () => {};
