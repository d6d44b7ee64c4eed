/**
 * Lets a sender learn what one particular event did. The request is attached to the event object, so it passes through
 * mailboxes and restarts unchanged, and costs other events one comparison. Whatever copies an event to another thread or
 * process must forward the request and its report.
 */
import type { AnyEventObject } from 'xstate';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';

/** Receives undefined if the event has been handled, but its effect is not known. */
export type ReportListener = (report: EventReport | undefined) => void;

const listeners = new Map<AnyEventObject, ReportListener>();

/** Requests the report of an event that is about to be sent. The caller must call the returned function afterwards. */
export const requestReport = (event: AnyEventObject, listener: ReportListener): (() => void) => {
  listeners.set(event, listener);
  return () => void listeners.delete(event);
};

export const reportListenerOf = (event: AnyEventObject): ReportListener | undefined =>
  listeners.size === 0 ? undefined : listeners.get(event);
