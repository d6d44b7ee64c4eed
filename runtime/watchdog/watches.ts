/**
 * Starts the process's single watchdog thread on first use, and registers watches (monitoring jobs) with it. The thread
 * runs from a string that the build generates, so no bundler can leave its code out. It does not keep the process
 * alive.
 */
import { Worker } from 'node:worker_threads';
import { errorText } from '../../protocol/errors.ts';
import { type Deferred, deferred } from '../../timing/promises.ts';
import type { Log } from '../world/world.ts';
import type { DispatchWatch, LoopWatch, MessageFromWatchdog, MessageToWatchdog } from './messages.ts';
import { source } from './thread/main.embedded.ts';

export interface Watch {
  readonly number: number;
  /** Resolves with true once the thread runs this watch, or with false if the thread failed. The failure is logged. */
  readonly watching: Promise<boolean>;
  stop(): void;
}

/** The address space for the thread's compiled code. The default is so large that it aborts a process under `ulimit -v`. */
const codeRangeSizeMb = 16;

const watches = new Map<number, { readonly started: Deferred<boolean>; readonly onFailure: (error: string) => void }>();
let thread: Worker | undefined;
let lastWatchId = 0;

const startThread = (): Worker => {
  const worker = new Worker(source, { eval: true, execArgv: [], resourceLimits: { codeRangeSizeMb } });
  let cause = 'no error';
  worker.on('message', ({ number: watchId, error }: MessageFromWatchdog) => {
    if (error === undefined) watches.get(watchId)?.started.resolve(true);
    else watches.get(watchId)?.onFailure(error);
  });
  worker.on('error', (error) => {
    cause = errorText(error);
  });
  worker.on('exit', () => {
    thread = undefined;
    for (const { started, onFailure } of watches.values()) {
      onFailure(`its thread exited: ${cause}`);
      started.resolve(false);
    }
    watches.clear();
  });
  worker.unref();
  return worker;
};

export const startWatch = (watch: LoopWatch | DispatchWatch, log: Log): Watch => {
  const watchId = ++lastWatchId;
  const unit = watch.kind === 'loop' ? watch.name : watch.unit;
  const started = deferred<boolean>();
  thread ??= startThread();
  thread.postMessage({ number: watchId, watch } satisfies MessageToWatchdog);
  watches.set(watchId, { started, onFailure: (error) => log.error('watchdog_failed', { unit, error }) });
  const stop = (): void => {
    if (watches.delete(watchId)) thread?.postMessage({ number: watchId } satisfies MessageToWatchdog);
    started.resolve(false);
  };
  return { number: watchId, watching: started.promise, stop };
};
