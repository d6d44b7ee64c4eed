/** Waiting as promises. runtime/clock/timing.ts has more of it, for actors. */
import type { BusClock } from './bus.ts';

export const sleep = (clock: Pick<BusClock, 'after'>, delayMs: number): Promise<void> =>
  new Promise((resolve) => void clock.after(delayMs, resolve));

/** Whether the work ends within that time, however it ends. It goes on in any case. */
export const endsWithin = (
  clock: Pick<BusClock, 'after' | 'cancel'>,
  limitMs: number,
  work: Promise<unknown>,
): Promise<boolean> =>
  new Promise((resolve) => {
    const timer = clock.after(limitMs, () => resolve(false));
    const end = (): void => {
      clock.cancel(timer);
      resolve(true);
    };
    work.then(end, end);
  });
