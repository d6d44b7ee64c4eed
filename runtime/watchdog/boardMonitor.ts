/**
 * Watches another thread's activity board for a hang. The checks are frequent only while that thread has work or its
 * heartbeat is overdue. The time before they become frequent never counts as blocked, so a hang may be reported up to
 * two idle intervals late, but a shorter stall is never mistaken for one.
 */
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { type ActivityBoard, HangDetector, hangCheckIntervalMs, idleHeartbeatMs } from './activityBoard.ts';

interface BoardMonitorOptions {
  readonly clock: Clock;
  readonly hungAfterMs: number;
  /** Checks whether a missing heartbeat currently has a harmless cause that the board does not show. */
  readonly isExcused?: () => boolean;
  /** Called once, after which the monitoring ends. */
  readonly onHung: (blockedMs: number) => void;
}

export const monitorBoard = (board: ActivityBoard, options: BoardMonitorOptions, signal: AbortSignal): void => {
  const { clock, hungAfterMs, isExcused, onHung } = options;
  const activeCheckMs = hangCheckIntervalMs(hungAfterMs);
  const idleMs = idleHeartbeatMs(hungAfterMs);
  const timeout = new Timeout(clock);
  let lastHeartbeat = { count: board.heartbeatCount, seenAtMs: clock.elapsed() };
  let wasResting = false;
  const detector = new HangDetector(hungAfterMs, lastHeartbeat.count, lastHeartbeat.seenAtMs);
  const check = (): void => {
    const nowMs = clock.elapsed();
    const count = board.heartbeatCount;
    if (count !== lastHeartbeat.count) lastHeartbeat = { count, seenAtMs: nowMs };
    const isResting = board.isResting && nowMs - lastHeartbeat.seenAtMs <= idleMs;
    if (detector.check(count, isResting || wasResting || board.isWaiting || isExcused?.() === true, nowMs)) {
      onHung(detector.blockedMs);
      return;
    }
    if (detector.isBusy) board.recordBlocker();
    wasResting = isResting;
    timeout.start(isResting ? idleMs + activeCheckMs : activeCheckMs, check);
  };
  timeout.start(activeCheckMs, check);
  signal.addEventListener('abort', () => timeout.cancel(), { once: true });
};
