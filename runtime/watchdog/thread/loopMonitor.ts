/**
 * Checks the main thread's heartbeat, and kills the process if that thread hangs or the parent is gone. The watchdog
 * thread's own heartbeats show the parent that the process is not frozen.
 */

import type { Clock } from '../../../timing/clock.ts';
import { every } from '../../../timing/waiting.ts';
import { ActivityBoard, processHeartbeatIntervalMs } from '../activityBoard.ts';
import { monitorBoard } from '../boardMonitor.ts';
import type { LoopWatch } from '../messages.ts';
import { killProcess, stderr, write } from './process.ts';

export const monitorLoop = (watch: LoopWatch, clock: Clock, signal: AbortSignal): void => {
  const board = new ActivityBoard(watch.shared);

  const reportHangAndKill = (blockedMs: number): void => {
    const { actor = '', state = '', event = '' } = board.activity() ?? {};
    const heldMs = Math.round(blockedMs);
    const fields = { node: watch.name, action: 'loop_hung', actor, state, event, heldMs };
    const line = `${JSON.stringify({ level: 'error', time: Math.floor(clock.now()), ...fields })}\n`;
    if (!write(watch.watchFd, line)) write(stderr, line);
    killProcess({ withGroup: watch.group });
  };

  const attendToParent = (): void => {
    if (watch.parentPid !== undefined && process.ppid !== watch.parentPid) killProcess({ withGroup: watch.group });
    // An empty line is a heartbeat.
    write(watch.watchFd, '\n');
  };

  attendToParent();
  monitorBoard(board, { clock, hungAfterMs: watch.hungAfterMs, onHung: reportHangAndKill }, signal);
  if (watch.watchFd !== undefined || watch.parentPid !== undefined)
    every(clock, processHeartbeatIntervalMs(watch.hungAfterMs), attendToParent, signal);
};
