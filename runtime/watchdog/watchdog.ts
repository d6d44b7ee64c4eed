/**
 * The watchdog detects a hung event loop from another thread. The main thread writes its heartbeat and current activity
 * to shared memory (activityBoard.ts). If the loop is blocked for too long, the watchdog thread reports the responsible
 * actor, state and event and kills the process, so that its supervisor restarts it. A loop that is only slow is logged.
 *
 * If the whole process is frozen, its parent notices that the watchdog's own heartbeats have stopped (liveness.ts).
 */

import type { Clock } from '../../timing/clock.ts';
import { every } from '../../timing/waiting.ts';
import { createBurstLog } from '../observability/log/logBurst.ts';
import type { Log } from '../world/world.ts';
import { type Activity, board, busyThresholdMs, heartbeatMs, hungAfterMsDefault } from './activityBoard.ts';
import { isInspectorOpen } from './inspector.ts';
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
  const stopHeartbeat = startHeartbeat(options);
  const watch = startWatch({ kind: 'loop', shared: board.shared, hungAfterMs, watchFd, parentPid, group, name }, log);
  return {
    ...watch,
    stop: () => {
      stopHeartbeat();
      watch.stop();
    },
  };
};

// ── Heartbeat ───────────────────────────────────────────────────────────────

/**
 * Event loop stalls less than this far apart are logged as one burst, with one line at its start and one at its end.
 */
const lagLogWindowMs = 10_000;

interface HeartbeatOptions {
  readonly clock: Clock;
  /** Receives one line per burst, stating how late the loop was and what blocked it. */
  readonly log: Log;
}

/**
 * Returns the key that groups delays into bursts. Each combination of actor and event has its own burst, so that one
 * does not hide another.
 */
const burstKeyOf = (activity: Activity | undefined): string =>
  activity === undefined ? 'unknown' : `${activity.actor} ${activity.event}`.trimEnd();

/**
 * Writes a heartbeat to this thread's board ten times a second, for another thread to check. Returns a function that
 * stops it.
 */
export const startHeartbeat = ({ clock, log }: HeartbeatOptions): (() => void) => {
  const controller = new AbortController();
  const lagLog = createBurstLog(log, clock, lagLogWindowMs);
  let lastHeartbeatMs = clock.elapsed();
  const writeHeartbeat = (): void => {
    const nowMs = clock.elapsed();
    const lateMs = nowMs - lastHeartbeatMs - heartbeatMs;
    lastHeartbeatMs = nowMs;
    board.recordHeartbeat(isInspectorOpen());
    if (lateMs <= busyThresholdMs) return;
    const activity = board.takeBlocker();
    lagLog.warn('loop_busy', { reason: burstKeyOf(activity), ...activity, lateMs: Math.round(lateMs) });
  };
  // The first heartbeat ends the startup phase. From now on, a blocked loop counts as hung.
  board.recordHeartbeat(isInspectorOpen());
  every(clock, heartbeatMs, writeHeartbeat, controller.signal);
  return () => {
    controller.abort();
    lagLog.end();
  };
};
