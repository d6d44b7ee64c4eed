/**
 * Writes a thread's heartbeat to its activity board, and logs the stalls of its event loop.
 *
 * The heartbeat is fast while the thread has work, and slow while it is idle, so that an idle process sleeps. A slow
 * heartbeat would miss most short stalls, so every dispatch is also timed. Trade-off: in an idle thread, a stall outside
 * any dispatch is logged only if it delays a heartbeat.
 */
import type { Clock } from '../../timing/clock.ts';
import { Timeout } from '../../timing/timeout.ts';
import { untilAlignedTick } from '../../timing/waiting.ts';
import { busyThresholdMs } from '../clock/busyThreshold.ts';
import { type BurstLog, createBurstLog } from '../observability/log/logBurst.ts';
import type { Log } from '../world/world.ts';
import {
  type Activity,
  type ActivityBoard,
  type DispatchObserver,
  heartbeatMs,
  hungAfterMsDefault,
  idleHeartbeatMs,
} from './activityBoard.ts';
import { isInspectorOpen } from './inspector.ts';

/**
 * Event loop stalls less than this far apart are logged as one burst, with one line at its start and one at its end.
 */
const lagLogWindowMs = 10_000;
/** A thread has work if it runs more dispatches per second than this. */
const idleDispatchesPerSecondMax = 100;
/** How long the heartbeat stays fast after work or a stall. */
const activePeriodMs = 2_000;

export interface HeartbeatOptions {
  readonly clock: Clock;
  /** Receives one line per burst, stating how late the loop was and what blocked it. */
  readonly log: Log;
  /** The event loop counts as hung when it is blocked for this long. Default: 10 000. */
  readonly hungAfterMs?: number | undefined;
}

/**
 * Returns the key that groups delays into bursts. Each combination of actor and event has its own burst, so that one
 * does not hide another.
 */
const burstKeyOf = (activity: Activity | undefined): string =>
  activity === undefined ? 'unknown' : `${activity.actor} ${activity.event}`.trimEnd();

export class Heartbeat implements DispatchObserver {
  readonly #board: ActivityBoard;
  readonly #clock: Clock;
  readonly #lagLog: BurstLog;
  readonly #timeout: Timeout;
  readonly #idleIntervalMs: number;
  #lastBeatMs: number;
  #dueMs = 0;
  #activeUntilMs = 0;
  #dispatchesSinceBeat = 0;
  #dispatchStartMs: number | undefined;
  /** The duration of the longest dispatch that has blocked the loop since the last heartbeat. */
  #slowDispatchMs = 0;

  /** Writes the first heartbeat, which ends the startup phase. From then on, a blocked loop counts as hung. */
  constructor(board: ActivityBoard, { clock, log, hungAfterMs = hungAfterMsDefault }: HeartbeatOptions) {
    this.#board = board;
    this.#clock = clock;
    this.#lagLog = createBurstLog(log, clock, lagLogWindowMs);
    this.#timeout = new Timeout(clock);
    this.#idleIntervalMs = idleHeartbeatMs(hungAfterMs);
    this.#lastBeatMs = clock.elapsed();
    this.#activeUntilMs = this.#lastBeatMs + activePeriodMs;
    board.observer = this;
    board.recordHeartbeat(isInspectorOpen());
    this.#schedule(heartbeatMs);
  }

  stop(): void {
    if (this.#board.observer === this) this.#board.observer = undefined;
    this.#timeout.cancel();
    this.#lagLog.end();
  }

  onOutermostBegin(): void {
    this.#dispatchesSinceBeat++;
    this.#dispatchStartMs = this.#clock.elapsed();
  }

  /** Blames the first dispatch that ends after the threshold, which is the innermost one of those that were slow. */
  onEnd(): void {
    if (this.#dispatchStartMs === undefined) return;
    const tookMs = this.#clock.elapsed() - this.#dispatchStartMs;
    if (tookMs <= busyThresholdMs) return;
    this.#dispatchStartMs = undefined;
    if (tookMs <= this.#slowDispatchMs) return;
    this.#slowDispatchMs = tookMs;
    this.#board.recordBlocker();
  }

  #schedule(delayMs: number): void {
    this.#dueMs = this.#clock.elapsed() + delayMs;
    this.#timeout.start(delayMs, () => this.#beat());
  }

  #beat(): void {
    const nowMs = this.#clock.elapsed();
    const lateMs = Math.max(nowMs - this.#dueMs, this.#slowDispatchMs);
    const isBusy = lateMs > busyThresholdMs;
    const dispatchesMax = (idleDispatchesPerSecondMax * Math.max(heartbeatMs, nowMs - this.#lastBeatMs)) / 1_000;
    if (isBusy || this.#dispatchesSinceBeat > dispatchesMax) this.#activeUntilMs = nowMs + activePeriodMs;
    this.#lastBeatMs = nowMs;
    this.#dispatchesSinceBeat = 0;
    this.#slowDispatchMs = 0;
    const isIdle = nowMs >= this.#activeUntilMs && this.#idleIntervalMs > heartbeatMs;
    this.#board.setIdle(isIdle);
    this.#board.recordHeartbeat(isInspectorOpen());
    this.#schedule(isIdle ? untilAlignedTick(this.#clock, this.#idleIntervalMs) : heartbeatMs);
    if (!isBusy) return;
    const activity = this.#board.takeBlocker();
    this.#lagLog.warn('loop_busy', { reason: burstKeyOf(activity), ...activity, lateMs: Math.round(lateMs) });
  }
}
