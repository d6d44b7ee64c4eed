/**
 * Checks the main thread's heartbeat, and kills the process if that thread hangs or the parent is gone. The watchdog
 * thread's own heartbeats show the parent that the process is not frozen.
 */

import type { Clock } from '../../../timing/clock.ts';
import { every } from '../../../timing/waiting.ts';
import { ActivityBoard, HangDetector, hangCheckIntervalMs, processHeartbeatIntervalMs } from '../activityBoard.ts';
import type { LoopWatch } from '../messages.ts';
import { killProcess, stderr, write } from './process.ts';

export const monitorLoop = (watch: LoopWatch, clock: Clock, signal: AbortSignal): void => {
  const board = new ActivityBoard(watch.shared);
  const detector = new HangDetector(watch.hungAfterMs, board.heartbeatCount, clock.elapsed());

  const reportHangAndKill = (): void => {
    const { actor = '', state = '', event = '' } = board.activity() ?? {};
    const heldMs = Math.round(detector.blockedMs);
    const fields = { node: watch.name, action: 'loop_hung', actor, state, event, heldMs };
    const line = `${JSON.stringify({ level: 'error', time: Math.floor(clock.now()), ...fields })}\n`;
    if (!write(watch.watchFd, line)) write(stderr, line);
    killProcess({ withGroup: watch.group });
  };

  const checkLiveness = (): void => {
    if (watch.parentPid !== undefined && process.ppid !== watch.parentPid) killProcess({ withGroup: watch.group });
    if (detector.check(board.heartbeatCount, board.isWaiting, clock.elapsed())) reportHangAndKill();
    else if (detector.isBusy) board.recordBlocker();
  };

  /** An empty line is a heartbeat. */
  const sendHeartbeat = (): void => {
    write(watch.watchFd, '\n');
  };

  sendHeartbeat();
  every(clock, hangCheckIntervalMs(watch.hungAfterMs), checkLiveness, signal);
  if (watch.watchFd !== undefined) every(clock, processHeartbeatIntervalMs(watch.hungAfterMs), sendHeartbeat, signal);
};
