/** The rows of the cluster's sequence diagram. All times are Unix ms on the browser's clock. */
import type { UnsignedMessage } from '../../../protocol/messages.ts';

/** A node's change of state, from its flight recorder. */
export interface StateChange {
  /** Identifies the change, because the recorder is read repeatedly. */
  readonly key: string;
  readonly atMs: number;
  readonly node: string;
  readonly state: string;
  readonly cause: string;
  /** The node whose message caused the change, if the event names one. */
  readonly peer: string | undefined;
}

interface RowBase {
  readonly key: string;
  readonly atMs: number;
}
export interface MessageRow extends RowBase {
  readonly kind: 'message';
  readonly type: UnsignedMessage['type'];
  readonly from: string;
  /** The receivers, or undefined for a broadcast. */
  readonly to: readonly string[] | undefined;
  readonly term: number;
  readonly label: string;
  readonly detail: string;
  /** The time of the last timestamped message before this one. */
  readonly earliestMs: number;
  /** Whether this repeats an announcement, and so belongs to no state change. */
  readonly isRepeat: boolean;
}
export type RoutineName = 'heartbeat' | 'beacon';
/** The routine messages of one leader, between two other rows. */
export interface RoutineRow extends RowBase {
  readonly kind: 'routine';
  readonly from: string;
  readonly term: number;
  readonly untilMs: number;
  readonly counts: Readonly<Partial<Record<RoutineName, number>>>;
}
export interface SilenceRow extends RowBase {
  readonly kind: 'silence';
  readonly node: string;
  /** The time of the last heartbeat, and of the next sign of a leader if there has been one. */
  readonly sinceMs: number;
  readonly untilMs: number | undefined;
  /** A sign of a leader before this time means that there was no silence. */
  readonly overdueMs: number;
}
export type ConversationRow =
  | MessageRow
  | RoutineRow
  | SilenceRow
  | (StateChange & { readonly kind: 'state' })
  | (RowBase & { readonly kind: 'note'; readonly text: string });
