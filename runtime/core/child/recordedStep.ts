/** What a child reports to the flight recorder (runtime/inspect/flightRecorder.ts). */

/** One entry of the buffer. It is plain data, so it can be sent from a thread or process. */
export interface RecordedStep {
  /** When the step occurred, in Unix milliseconds. */
  readonly atMs: number;
  /** The event type, or undefined for the state in which an incarnation started. */
  readonly type: string | undefined;
  /** The state as text, and as an XState value. */
  readonly state: string;
  readonly value: unknown;
  readonly details?: { readonly event: object; readonly context?: unknown; readonly tags: readonly string[] };
  readonly exit?: { readonly status: string; readonly error?: string; readonly stack?: string };
}
