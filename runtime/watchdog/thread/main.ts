/** The entry point of the watchdog thread, which runs all watches of a process (../watches.ts). */
import { parentPort } from 'node:worker_threads';
import { createClock } from '../../clock/clock.ts';
import type { MessageFromWatchdog, MessageToWatchdog } from '../messages.ts';
import { DispatchMonitor } from './dispatchMonitor.ts';
import { monitorLoop } from './loopMonitor.ts';

const clock = createClock();
const controllers = new Map<number, AbortController>();
const report = (message: MessageFromWatchdog): void => parentPort?.postMessage(message);
let dispatchMonitor: DispatchMonitor | undefined;

parentPort?.on('message', ({ number: watchId, watch }: MessageToWatchdog) => {
  if (watch === undefined) {
    controllers.get(watchId)?.abort();
    controllers.delete(watchId);
    return;
  }
  const controller = new AbortController();
  controllers.set(watchId, controller);
  if (watch.kind === 'loop') monitorLoop(watch, clock, controller.signal);
  else {
    dispatchMonitor ??= new DispatchMonitor(watch.shared, clock, report);
    dispatchMonitor.add(watchId, watch, controller.signal);
  }
  report({ number: watchId });
});
