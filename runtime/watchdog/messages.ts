/** The messages between the main thread and the watchdog thread. A watch is one monitoring job of the watchdog. */
import type { WatchdogReportSettings } from '../../storage/actorStorage.ts';

/** Watches the whole event loop of a node or an isolated process. */
export interface LoopWatch {
  readonly kind: 'loop';
  /** The memory of the main thread's `ActivityBoard`. */
  readonly shared: SharedArrayBuffer;
  readonly hungAfterMs: number;
  /** The pipe for heartbeats and hang reports to the parent. */
  readonly watchFd: number | undefined;
  /** The process is killed when its parent pid changes from this value. */
  readonly parentPid: number | undefined;
  /** Whether to kill the whole process group. The process must be the group leader. */
  readonly group: boolean;
  /** The `node` field of the hang report. */
  readonly name: string;
}

/** Watches the dispatches of one definition of keyed actors, or of one singleton. */
export interface DispatchWatch {
  readonly kind: 'dispatch';
  /** The memory of the main thread's `DispatchBoard`. */
  readonly shared: SharedArrayBuffer;
  /** The id of the supervised child. */
  readonly unit: string;
  readonly hungAfterMs: number;
  /**
   * What the watchdog needs to act for a blocked main thread: to send its heartbeats and to record a hang in the
   * storage.
   */
  readonly standIn: WatchdogReportSettings | undefined;
}

/** Starts the monitoring job in `watch`. If `watch` is missing, it stops the job with the given number. */
export interface MessageToWatchdog {
  readonly number: number;
  readonly watch?: LoopWatch | DispatchWatch;
}

/** Reports that a monitoring job has started or, if `error` is set, that it has encountered an error. */
export interface MessageFromWatchdog {
  readonly number: number;
  readonly error?: string;
}
