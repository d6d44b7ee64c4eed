/**
 * An envelope is everything that the runtime knows about one event, and an outcome is what became of it. Neither is a
 * wire or storage format: runtime/durable/activation/batch.ts converts envelopes, and outcomes.ts converts outcomes.
 */
import type { AnyEventObject } from 'xstate';
import type { EventReport } from '../../../protocol/supervisor/verbs.ts';
import type { ActorPath } from '../state/actorRefs.ts';
import type { DeadLetterReason } from './deadLetters.ts';

export interface Envelope {
  /** The event as it was sent, before the schema in `accepts` has parsed it. */
  readonly event: AnyEventObject;
  /**
   * `external` is a caller or another actor. The other sources are the actor's own: a `schedule`, an `activity`, and
   * `internal` for its timers, tasks and child machines. `accepts` refuses only external events.
   */
  readonly source: 'external' | 'schedule' | 'activity' | 'internal';
  /** Identifies the event across retries and resends. The idempotency keys of its actions are derived from it. */
  readonly id?: string | undefined;
  /** The machine that receives an internal event. Dead letters of releases up to 0.8 do not record it. */
  readonly receiver?: ActorPath | undefined;
  /** Whether the event is a resent dead letter, which counts as handled only if it takes a transition or is deferred. */
  readonly isResent?: boolean | undefined;
  /** Set for a keyed actor or a singleton, whose senders must not be told that a rejected event was handled. */
  readonly needsTransition?: boolean | undefined;
  /** Set for an event that may not create a keyed actor. */
  readonly needsActor?: boolean | undefined;
  /** Whether the sender wants to know what the event did. A sender on this thread also sets `onReport`. */
  readonly wantsReport?: boolean | undefined;
  readonly onReport?: ReportListener | undefined;
}

/** Receives undefined if the event has been handled, but its effect is not known. */
export type ReportListener = (report: EventReport | undefined) => void;

export const externalEnvelope = (event: AnyEventObject, onReport?: ReportListener): Envelope =>
  onReport === undefined ? { event, source: 'external' } : { event, source: 'external', wantsReport: true, onReport };

export const internalEnvelope = (event: AnyEventObject, receiver: ActorPath = []): Envelope => ({
  event,
  source: 'internal',
  receiver,
});

/** Why an event is a dead letter, with the text and the stack of the error that its handler threw. */
export interface EventFailure {
  readonly reason: DeadLetterReason;
  readonly error?: string | undefined;
  readonly stack?: string | undefined;
  /** For a supervisor: the keyed actor that has failed, and whether a stored dead letter stands for this failure. */
  readonly key?: string | undefined;
  readonly isStored?: boolean | undefined;
}

/**
 * An event is `ignored` if the current state has no transition for it, or refuses its request with a business error. It
 * is `handled` even if it is deferred. Failed guards make it `ignored` if it was resent or has `needsTransition`.
 */
export type EventOutcome =
  | { readonly type: 'handled' | 'ignored'; readonly reason?: undefined; readonly code?: undefined }
  | { readonly type: 'failed'; readonly reason: DeadLetterReason; readonly code?: 'STATE_TOO_LARGE' };

export const handled: EventOutcome = { type: 'handled' };
export const ignored: EventOutcome = { type: 'ignored' };
/** @param code the code of the error. Only `STATE_TOO_LARGE` is kept, because the sender can react to it. */
export const failed = (reason: DeadLetterReason, code?: string): EventOutcome =>
  code === 'STATE_TOO_LARGE' ? { type: 'failed', reason, code } : { type: 'failed', reason };
export const isHandled = (outcome: EventOutcome | undefined): boolean => outcome?.type === 'handled';

/** An outcome as it is stored and as released interfaces return it: whether the event was handled, or why it failed. */
export type CompactOutcome = boolean | DeadLetterReason;
