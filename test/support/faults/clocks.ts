/** Clock faults. In a simulated cluster, use `setClock` and `stepClock` instead. */
import type { Clock } from '../../../timing/clock.ts';

/** Wraps a clock with a wall clock offset. Tests can change `aheadMs` at any time to step the clock. */
export const wrongClock = (clock: Clock, aheadMs: number): Clock & { aheadMs: number } => {
  const wrong = {
    aheadMs,
    now: () => clock.now() + wrong.aheadMs,
    elapsed: () => clock.elapsed(),
    after: (delayMs: number, run: () => void) => clock.after(delayMs, run),
    cancel: (timer: Parameters<Clock['cancel']>[0]) => clock.cancel(timer),
    soon: (run: () => void) => clock.soon(run),
  };
  return wrong;
};

/** Returns the Node.js arguments that start a process with a wall clock offset. */
export const wrongClockArgs = (aheadMs: number): readonly string[] => [
  '--import',
  `data:text/javascript,const{now}=Date;Date.now=()=>now()+(${aheadMs})`,
];
