/**
 * Drift-free intervals, promise-based delays and timeouts. Each function takes a clock, so it also works in virtual
 * time.
 */
import { IsochronError } from '../protocol/errors.ts';
import { deadlineOptions } from '../protocol/libraryOptions.ts';
import { refuseUnknownOptions } from '../protocol/optionNames.ts';
import type { Clock, Timer } from './clock.ts';

/** An operation timed out. `details.limitMs` holds the timeout. */
export class DeadlineError extends IsochronError {
  /** @param note is appended to the message */
  constructor(operation: string, limitMs: number, note = '', details: Readonly<Record<string, unknown>> = {}) {
    super('DEADLINE_EXCEEDED', 504, `${operation} did not finish within ${limitMs} ms${note}`, {
      details: { limitMs, ...details },
    });
  }
}

/** @throws RangeError unless `intervalMs` is finite and above 0 (0 would spin) */
const checkInterval = (intervalMs: number): void => {
  if (!Number.isFinite(intervalMs) || intervalMs <= 0) {
    throw new RangeError(`an interval must be a finite number of milliseconds above 0; got ${String(intervalMs)}`);
  }
};

/**
 * Calls `run` every `intervalMs` until `signal` aborts. Each tick is scheduled relative to the start, so the interval
 * does not drift. Ticks that are missed while the process is busy or suspended are skipped. `run` receives the tick
 * number, starting at 1, so gaps show skipped ticks. An error in `run` does not stop the interval.
 */
export const every = (clock: Clock, intervalMs: number, run: (tick: number) => void, signal: AbortSignal): void =>
  repeatFrom(clock.elapsed(), clock, intervalMs, run, signal);

/**
 * Like `every`, but ticks at multiples of the interval on the monotonic clock (timer coalescing). Background chores
 * then share one wake-up of an idle process.
 */
export const everyAligned = (
  clock: Clock,
  intervalMs: number,
  run: (tick: number) => void,
  signal: AbortSignal,
): void => repeatFrom(Math.floor(clock.elapsed() / intervalMs) * intervalMs, clock, intervalMs, run, signal);

/** Returns the delay until the next tick of `everyAligned`. */
export const untilAlignedTick = (clock: Clock, intervalMs: number): number =>
  intervalMs - (clock.elapsed() % intervalMs);

const repeatFrom = (
  startMs: number,
  clock: Clock,
  intervalMs: number,
  run: (tick: number) => void,
  signal: AbortSignal,
): void => {
  checkInterval(intervalMs);
  if (signal.aborted) return;
  let tick = 0;
  let timer: Timer;
  const scheduleNextTick = (): void => {
    // Skip missed ticks, but always advance by at least one, so that a rounding error cannot repeat the current tick.
    tick = Math.max(tick + 1, Math.floor((clock.elapsed() - startMs) / intervalMs) + 1);
    timer = clock.after(Math.max(0, startMs + tick * intervalMs - clock.elapsed()), () => {
      try {
        run(tick);
      } finally {
        if (!signal.aborted) scheduleNextTick();
      }
    });
  };
  signal.addEventListener('abort', () => clock.cancel(timer), { once: true });
  scheduleNextTick();
};

const startAbortableTimer = (
  clock: Pick<Clock, 'after' | 'cancel'>,
  delayMs: number,
  signal?: AbortSignal,
): Promise<void> =>
  new Promise((resolve, reject) => {
    if (signal?.aborted) return reject(signal.reason);
    const abort = (): void => {
      clock.cancel(timer);
      reject(signal?.reason);
    };
    const timer = clock.after(delayMs, () => {
      signal?.removeEventListener('abort', abort);
      resolve();
    });
    signal?.addEventListener('abort', abort, { once: true });
  });

/**
 * Resolves after `delayMs`, or rejects with the signal's reason if the signal aborts first.
 * @throws RangeError (as a rejection) for an invalid delay
 */
export const delay = async (clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> =>
  await startAbortableTimer(clock, delayMs, signal);

/**
 * Resolves after `delayMs`, or when the signal aborts, for loops that check the signal themselves.
 * @throws RangeError (as a rejection) for an invalid delay
 */
export const sleepUnlessAborted = (
  clock: Pick<Clock, 'after' | 'cancel'>,
  delayMs: number,
  signal: AbortSignal,
): Promise<void> =>
  startAbortableTimer(clock, delayMs, signal).catch((error: unknown) => {
    if (!signal.aborted) throw error;
  });

interface DeadlineOptions {
  /** The name of the operation, for the error message. */
  readonly what?: string;
  /** Cancels the operation. The promise then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/**
 * Runs `work` with a timeout of `limitMs`. The signal passed to `work` aborts on timeout or when `options.signal`
 * aborts. The promise settles at that moment, even if `work` ignores the signal.
 * @throws DeadlineError on timeout
 */
export const deadline = async <T>(
  clock: Clock,
  limitMs: number,
  work: (signal: AbortSignal) => Promise<T>,
  options: DeadlineOptions = {},
): Promise<T> => {
  refuseUnknownOptions('deadline', options, deadlineOptions);
  const { what: operation = 'work', signal } = options;
  signal?.throwIfAborted();
  const controller = new AbortController();
  const forwardAbort = (): void => controller.abort(signal?.reason);
  const timer = clock.after(limitMs, () => controller.abort(new DeadlineError(operation, limitMs)));
  signal?.addEventListener('abort', forwardAbort, { once: true });
  try {
    return await Promise.race([work(controller.signal), rejectOnAbort(controller.signal)]);
  } finally {
    clock.cancel(timer);
    signal?.removeEventListener('abort', forwardAbort);
  }
};

/** Rejects with the signal's reason when it aborts. */
export const rejectOnAbort = (signal: AbortSignal): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason), { once: true }));

/**
 * Calls `run` once the event loop has handled its pending input, which is the moment to flush a batch. A real timer
 * would wait for at least a millisecond, and `soon` would run before the rest of the batch has arrived.
 */
export const atEndOfTurn = (clock: Pick<Clock, 'after' | 'immediate'>, run: () => void): void => {
  if (clock.immediate === undefined) clock.after(0, run);
  else clock.immediate(run);
};

/** Returns whether `work` settles within `limitMs`. The work is not cancelled on timeout. */
export const settlesWithin = (
  clock: Pick<Clock, 'after' | 'cancel'>,
  limitMs: number,
  work: Promise<unknown>,
): Promise<boolean> =>
  new Promise((resolve) => {
    const timer = clock.after(limitMs, () => resolve(false));
    const onSettled = (): void => {
      clock.cancel(timer);
      resolve(true);
    };
    work.then(onSettled, onSettled);
  });

interface PollOptions {
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** Cancels the polling. The promise then rejects with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/**
 * Calls `check` until it returns anything but `undefined` or `false`, and resolves with that value. Resolves with
 * `undefined` if a check fails after the timeout has passed.
 */
export const pollUntil = async <T>(
  clock: Clock,
  check: () => T | false | undefined | Promise<T | false | undefined>,
  { intervalMs, timeoutMs, signal }: PollOptions,
): Promise<T | undefined> => {
  const deadlineMs = clock.elapsed() + timeoutMs;
  for (;;) {
    const result = await check();
    if (result !== undefined && result !== false) return result;
    if (clock.elapsed() >= deadlineMs) return undefined;
    await delay(clock, intervalMs, signal);
  }
};
