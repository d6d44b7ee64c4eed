/** The entry point of the watchdog thread, which runs all watches of a process (../watches.ts). */
import { parentPort } from 'node:worker_threads';
import { createClock } from '../../clock/clock.ts';
import type { FromWatchdog, ToWatchdog } from '../messages.ts';
import { DispatchMonitor } from './dispatchMonitor.ts';
import { monitorLoop } from './loopMonitor.ts';

const clock = createClock();
const running = new Map<number, AbortController>();
const report = (message: FromWatchdog): void => parentPort?.postMessage(message);
let dispatches: DispatchMonitor | undefined;

parentPort?.on('message', ({ number, watch }: ToWatchdog) => {
  if (watch === undefined) {
    running.get(number)?.abort();
    running.delete(number);
    return;
  }
  const controller = new AbortController();
  running.set(number, controller);
  if (watch.kind === 'loop') monitorLoop(watch, clock, controller.signal);
  else {
    dispatches ??= new DispatchMonitor(watch.shared, clock, report);
    dispatches.add(number, watch, controller.signal);
  }
  report({ number });
});
