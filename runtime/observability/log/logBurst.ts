/**
 * Log deduplication. Logs the first event of a burst and, when the burst ends, the number of repeats, so that a flood
 * of forged or replayed frames cannot fill the log.
 */
import type { Clock } from '../../../timing/clock.ts';
import { Timeout } from '../../../timing/timeout.ts';
import type { Log, LogFields, LogLine, UncheckedLog } from '../../world/world.ts';

/**
 * Maximum number of bursts that are tracked at once. Further events are grouped under the reason `other`, because an
 * attacker may be able to generate any number of distinct reasons.
 */
const burstsMax = 256;

/** A burst that does not end is logged again after this many multiples of `windowMs`. */
const windowsPerReport = 60;

/** The reason used for bursts beyond `burstsMax`. */
const overflowReason = 'other';

/** The fields of an event that may occur in bursts. Each `reason` has its own burst. */
type BurstFields = LogFields & { readonly reason: string };

export interface BurstLog {
  /** Logs the first event of a burst and counts the others. */
  warn(...line: LogLine<'warn'> & [action: string, fields: BurstFields]): void;
  /** Ends all bursts, logs their counts and cancels their timers. */
  end(): void;
}

class Burst {
  readonly action: string;
  readonly reason: string;
  /** The fields of the latest repeat, from which the summary gets its sentence. */
  lastFields: LogFields | undefined;
  /** The number of events since the last line. */
  repeated = 0;
  lastReportMs: number;
  lastEventMs: number;
  readonly expiryTimer: Timeout;

  constructor(action: string, reason: string, clock: Clock) {
    this.action = action;
    this.reason = reason;
    this.lastReportMs = clock.elapsed();
    this.lastEventMs = this.lastReportMs;
    this.expiryTimer = new Timeout(clock);
  }
}

/** If less than this is left of a burst's quiet period, the burst ends without another timer. */
const timerDelayMinMs = 1;

class BurstLimitedLog implements BurstLog {
  /** The summary of a burst adds the same fields to every event, so the event table does not describe it. */
  readonly #log: UncheckedLog;
  readonly #clock: Clock;
  readonly #windowMs: number;
  readonly #bursts = new Map<string, Burst>();

  constructor(log: UncheckedLog, clock: Clock, windowMs: number) {
    this.#log = log;
    this.#clock = clock;
    this.#windowMs = windowMs;
  }

  warn(action: string, fields: BurstFields): void {
    const isFull = this.#bursts.size >= burstsMax;
    const overflowBurst = isFull ? this.#bursts.get(burstKey(action, overflowReason)) : undefined;
    const burst = this.#bursts.get(burstKey(action, fields.reason)) ?? overflowBurst;
    if (burst) this.#extendBurst(burst, fields);
    else this.#startBurst(action, fields);
  }

  end(): void {
    for (const burst of this.#bursts.values()) {
      burst.expiryTimer.cancel();
      this.#report(burst);
    }
    this.#bursts.clear();
  }

  #startBurst(action: string, fields: BurstFields): void {
    const reason = this.#bursts.size < burstsMax ? fields.reason : overflowReason;
    const burst = new Burst(action, reason, this.#clock);
    this.#bursts.set(burstKey(action, reason), burst);
    this.#log.warn(action, fields);
    this.#scheduleEndCheck(burst, this.#windowMs);
  }

  #extendBurst(burst: Burst, fields: BurstFields): void {
    burst.lastFields = fields;
    burst.repeated++;
    burst.lastEventMs = this.#clock.elapsed();
    if (burst.lastEventMs - burst.lastReportMs >= windowsPerReport * this.#windowMs) this.#report(burst);
  }

  /** Schedules the check for the end of a burst. There is one timer per burst rather than one per event. */
  #scheduleEndCheck(burst: Burst, delayMs: number): void {
    burst.expiryTimer.start(delayMs, () => {
      const remainingMs = this.#windowMs - (this.#clock.elapsed() - burst.lastEventMs);
      // The clock may read slightly less than the timer's delay, so without a minimum this would set tiny timers
      // forever.
      if (remainingMs >= timerDelayMinMs) this.#scheduleEndCheck(burst, remainingMs);
      else this.#endBurst(burst);
    });
  }

  #endBurst(burst: Burst): void {
    this.#bursts.delete(burstKey(burst.action, burst.reason));
    this.#report(burst);
  }

  #report(burst: Burst): void {
    const { action, reason, repeated, lastFields, lastReportMs, lastEventMs } = burst;
    const durationMs = Math.round(lastEventMs - lastReportMs);
    if (repeated > 0) this.#log.warn(action, { ...lastFields, reason, repeated, durationMs });
    burst.repeated = 0;
    burst.lastReportMs = lastEventMs;
  }
}

const burstKey = (action: string, reason: string): string => `${action}\n${reason}`;

/**
 * Limits a log to two lines per burst: the first event, and then the latest one with how often it `repeated` within
 * `durationMs`. A burst ends after `windowMs` without an event of the same action and reason. An ongoing burst is
 * reported every 60 windows.
 * @throws RangeError unless `windowMs` is finite and above 0
 */
export const createBurstLog = (log: Log, clock: Clock, windowMs: number): BurstLog => {
  if (!Number.isFinite(windowMs) || windowMs <= 0) throw new RangeError(`windowMs must be above 0; got ${windowMs}`);
  return new BurstLimitedLog(log as unknown as UncheckedLog, clock, windowMs);
};
