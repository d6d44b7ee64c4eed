/** Members that versions up to 0.6 declared for a child and its hooks. Nothing calls or implements them any more. */
import type { AnyEventObject } from 'xstate';

export interface LegacyChildHandle {
  /** @deprecated Supervisors do not call this method. */
  redeliver?(event: AnyEventObject): unknown;
}

export interface LegacyChildHooks {
  /** @deprecated Supervisors ignore this report. */
  dispatched?(): void;
  /** @deprecated Supervisors ignore this report. */
  unhandled?(): void;
  /** @deprecated Supervisors ignore this report. */
  discarded?(): void;
  /** @deprecated Supervisors ignore this report. */
  emitted?(event: AnyEventObject): void;
  /** @deprecated Supervisors ignore this report. */
  isExpected?(error: unknown): boolean;
}
