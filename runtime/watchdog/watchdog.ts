/**
 * The watchdog detects a hung event loop from another thread. The main thread writes its heartbeat and current activity
 * to shared memory (activityBoard.ts). If the loop is blocked for too long, the watchdog thread reports the responsible
 * actor, state and event and kills the process, so that its supervisor restarts it. A loop that is only slow is logged.
 *
 * If the whole process is frozen, its parent notices that the watchdog's own heartbeats have stopped (liveness.ts).
 */

import { busyThresholdMs } from '../clock/busyThreshold.ts';
import { board, hungAfterMsDefault } from './activityBoard.ts';
import { Heartbeat, type HeartbeatOptions } from './heartbeat.ts';
import { startWatch, type Watch } from './watches.ts';

export interface WatchdogOptions extends HeartbeatOptions {
  /** The `node` field of the watchdog thread's log lines. */
  readonly name: string;
  /**
   * The process is killed when its event loop is blocked for this long. Too low a value kills slow processes. Default:
   * 10 000.
   */
  readonly hungAfterMs?: number;
  /**
   * A pipe to the parent, which reads it with `monitorWatchdogPipe`. The watchdog writes an empty line at least once a
   * second, and reports a hang as a JSON line with `action: 'loop_hung'`. Without a pipe, the report goes to standard
   * error.
   */
  readonly watchFd?: number | undefined;
  /**
   * The expected parent pid. The process is killed if it changes, because a hung process cannot notice that its parent
   * has exited.
   */
  readonly parentPid?: number | undefined;
  /** Whether to kill the whole process group, including subprocesses. The process must be the group leader. */
  readonly group?: boolean;
}

/**
 * Monitors this process from a separate thread. The thread does not keep the process alive, but the heartbeat does
 * until `stop` is called.
 * @throws RangeError unless `hungAfterMs` exceeds the delay at which a loop counts as busy
 */
export const startWatchdog = (options: WatchdogOptions): Watch => {
  const { name, log, hungAfterMs = hungAfterMsDefault, watchFd, parentPid, group = false } = options;
  if (!(hungAfterMs > busyThresholdMs))
    throw new RangeError(`hungAfterMs must be above ${busyThresholdMs}; got ${hungAfterMs}`);
  const heartbeat = new Heartbeat(board, options);
  const watch = startWatch({ kind: 'loop', shared: board.shared, hungAfterMs, watchFd, parentPid, group, name }, log);
  return {
    ...watch,
    stop: () => {
      heartbeat.stop();
      watch.stop();
    },
  };
};
