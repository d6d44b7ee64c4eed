/**
 * Liveness monitoring between processes. If no heartbeat arrives for too long, the other process is frozen (by SIGSTOP,
 * a debugger or a stalled disk) and cannot report that itself. A process's watchdog (watchdog.ts) sends heartbeats and
 * hang reports through a pipe. For a server, each reply counts as a heartbeat.
 */
import type { Readable } from 'node:stream';
import type { Clock } from '../../timing/clock.ts';
import { everyAligned } from '../../timing/waiting.ts';
import { type Activity, HangDetector, hungAfterMsDefault, processHeartbeatIntervalMs } from './activityBoard.ts';

export interface LivenessOptions {
  readonly clock: Clock;
  /** The process counts as hung after this long without a heartbeat. Default: 10 000. */
  readonly hungAfterMs?: number | undefined;
}

/**
 * Detects missing heartbeats, starting with the first one. If this process was itself late, stopped or suspended, it
 * cannot tell which side was silent, so it restarts the measurement.
 */
export class LivenessMonitor {
  readonly #options: LivenessOptions;
  readonly #onHeartbeatTimeout: (silentMs: number) => void;
  readonly #monitorController = new AbortController();
  #heartbeatCount = 0;

  /** `onSilent` is called once, with the duration of the silence. */
  constructor(options: LivenessOptions, onSilent: (silentMs: number) => void) {
    this.#options = options;
    this.#onHeartbeatTimeout = onSilent;
  }

  /** Records a heartbeat. The first one starts the monitoring. */
  heartbeat(): void {
    this.#heartbeatCount++;
    if (this.#heartbeatCount === 1) this.#startMonitoring();
  }

  stop(): void {
    this.#monitorController.abort();
  }

  #startMonitoring(): void {
    const { clock, hungAfterMs = hungAfterMsDefault } = this.#options;
    const intervalMs = processHeartbeatIntervalMs(hungAfterMs);
    let lastCheckMs = clock.elapsed();
    const detector = new HangDetector(hungAfterMs, this.#heartbeatCount, lastCheckMs, intervalMs);
    const check = (): void => {
      const nowMs = clock.elapsed();
      const isLate = nowMs - lastCheckMs > 2 * intervalMs;
      lastCheckMs = nowMs;
      if (!detector.check(this.#heartbeatCount, isLate, nowMs)) return;
      this.stop();
      this.#onHeartbeatTimeout(detector.blockedMs);
    };
    everyAligned(clock, intervalMs, check, this.#monitorController.signal);
  }
}

/** Describes a hung process. Either its event loop was blocked (`loop`) or its heartbeats stopped (`silence`). */
export interface Hang {
  readonly by: 'loop' | 'silence';
  /** What blocked the loop. Undefined if it was not an actor, or if the process was silent. */
  readonly activity: Activity | undefined;
  readonly heldMs: number;
}

interface HangReport extends Activity {
  readonly action: string;
  readonly heldMs: number;
}

/** Maximum length of a hang report. */
const lineCharsMax = 65_536;

/** Parses the report that a watchdog writes before it kills its process. Returns undefined for any other line. */
const parseHangReport = (line: string): Hang | undefined => {
  try {
    const { action, actor, state, event, heldMs: blockedMs } = JSON.parse(line) as HangReport;
    if (action !== 'loop_hung') return undefined;
    return { by: 'loop', activity: actor === '' ? undefined : { actor, state, event }, heldMs: blockedMs };
  } catch {
    // The line is not JSON, so it is not a report.
    return undefined;
  }
};

/**
 * Reads a watchdog's pipe (`WatchdogOptions.watchFd`), in which an empty line is a heartbeat and any other line is a
 * hang report. Calls `onHung` once. A process that reported a hang kills itself, but the caller must kill a silent one.
 * Returns a function that stops the monitoring; the pipe is still drained.
 */
export const monitorWatchdogPipe = (
  pipe: Readable | null | undefined,
  options: LivenessOptions,
  onHung: (hang: Hang) => void,
): (() => void) => {
  const monitor = new LivenessMonitor(options, (blockedMs) =>
    onHung({ by: 'silence', activity: undefined, heldMs: blockedMs }),
  );
  let partialLine = '';
  const onLine = (line: string): void => {
    if (line === '') {
      monitor.heartbeat();
      return;
    }
    const hang = parseHangReport(line);
    if (hang === undefined) return;
    monitor.stop();
    onHung(hang);
  };
  // The pipe fails if the process is killed while writing. The error is ignored, because the exit is reported
  // separately.
  pipe?.on('error', () => {});
  pipe?.on('data', (chunk: Buffer) => {
    const lines = (partialLine + chunk.toString()).split('\n');
    partialLine = (lines.pop() ?? '').slice(-lineCharsMax);
    for (const line of lines) onLine(line);
  });
  return () => monitor.stop();
};
