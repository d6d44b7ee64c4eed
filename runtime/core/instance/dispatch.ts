/**
 * The result of dispatching one event, for a caller that stores or acknowledges the event itself. An actor with a mailbox
 * uses `deliver` instead, which reports dead letters to its supervisor.
 */
import type { AnyEventObject } from 'xstate';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import { withoutSecrets } from '../../observability/log/redact.ts';
import { type ExitReason, stackOf } from '../child/exitReason.ts';
import type { MachineView } from '../machine/view.ts';
import { type EventOutcome, failed } from '../messaging/envelope.ts';

export interface DispatchResult {
  readonly outcome: EventOutcome;
  /** The error message, if the event has crashed the actor. */
  readonly error?: string | undefined;
  /** That error's stack. It is formatted when it is read, so read it only for a dead letter. */
  readonly stack?: string | undefined;
  /** What the machine did with the event, if `wantsReport` was set and the event reached it. */
  readonly report?: EventReport | undefined;
}

const reportedErrorLengthMax = 500;

/** Returns the report for a sender. `outcome` is the final one, because an event can still fail after its dispatch. */
export const toReport = (outcome: EventOutcome, dispatch: DispatchResult | undefined): EventReport | undefined => {
  const error = dispatch?.error && withoutSecrets(dispatch.error).slice(0, reportedErrorLengthMax);
  if (outcome.type === 'failed') return { effect: 'failed', reason: outcome.reason, ...(error && { error }) };
  // An action that throws a business error refuses the event.
  return error ? { effect: 'failed', reason: 'refused', error } : dispatch?.report;
};

/** Returns the result of an event during which the actor exited abnormally. */
export const toCrashResult = (reason: ExitReason | undefined): DispatchResult => ({
  outcome: failed('crashed', reason?.type === 'error' ? reason.code : undefined),
  error: reason?.type === 'error' ? reason.message : undefined,
  get stack() {
    return stackOf(reason);
  },
});

/**
 * Computes a request's reply inside its dispatch. An error from `before` or `after` crashes the instance before its state
 * is saved.
 */
export interface DeliveryListener {
  /** Called if the event does not match the schema in `accepts`. */
  invalid(error: unknown): void;
  /** Called before the transition, with the event as parsed by `accepts`. */
  before(event: AnyEventObject, view: MachineView): void;
  /** Called instead of `after` if the event has been stored for a later state (`defers`). */
  deferred(): void;
  /** Called after the transition, unless the machine has crashed. */
  after(view: MachineView, isHandled: boolean): void;
  /** Receives the error that ends the dispatch. Returns true if it is a business error, which is not logged as a crash. */
  recordError(error: unknown): boolean;
}
