/**
 * A setup file that fails a test which blocks its event loop. Vitest's own timeout is a timer on that loop, so an
 * endless loop would otherwise hang the whole run.
 */
import { Worker } from 'node:worker_threads';
import { beforeEach } from 'vitest';

/** The margin lets Vitest's timeout fire first if the event loop is running. */
const timeoutFactor = 1.2;

// Setup files run again for each test file, but one thread per process is enough.
const shared = globalThis as { hangWatchdog?: Worker };
shared.hangWatchdog ??= new Worker(new URL('./hangWatchdogThread.mjs', import.meta.url), { execArgv: [] });
const watchdog = shared.hangWatchdog;
watchdog.unref();

beforeEach(({ task }) => {
  watchdog.postMessage({ name: task.fullName, timeoutMs: timeoutFactor * task.timeout });
  return () => watchdog.postMessage(null);
});
