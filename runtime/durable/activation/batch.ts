/** A batch is a numbered list of events from one sender to one actor. It is delivered and retried as a whole. */
import type { AnyEventObject } from 'xstate';
import type { DispatchResult } from '../../core/instance/dispatch.ts';
import { exposeCaller } from '../../core/messaging/caller.ts';
import type { ResentEvent } from '../../core/messaging/deadLetterQueue.ts';
import type { Envelope, EventFailure } from '../../core/messaging/envelope.ts';
import type { EventOrigin } from '../../core/messaging/recipient.ts';
import type { Fences } from './deduplication.ts';
import { isRequestSender, isResentDeadLetter, isResentInternalEvent } from './outcomes.ts';

/**
 * The position of a request with an id among the batches of the process that sends it. Several such requests are in
 * flight together, and form a group with consecutive numbers.
 */
export interface RequestSequence {
  readonly sender: string;
  /** The number of the group's first request. */
  readonly first: number;
  readonly number: number;
  /** The number of the request that must have been handled before this one. */
  readonly after?: number | undefined;
}

/** Events of one sender, in order. This is a wire format between releases, so its fields must stay compatible. */
export interface Batch {
  readonly sender: string;
  /** The batch's sequence number, which increases with each batch of the sender. A retry keeps its number. */
  readonly number: number;
  /** The number of the first event among all events of the sender. */
  readonly first?: number | undefined;
  /** An empty batch creates a keyed actor. Releases up to 0.10 start its machine, and return no outcome. */
  readonly events: readonly AnyEventObject[];
  /** Set for a request with an id. */
  readonly sequence?: RequestSequence | undefined;
  /**
   * Whether this is a retry after a timeout. The first attempt may have crashed the receiver, so the events are treated
   * as possible poison messages.
   */
  readonly isRepeated?: boolean | undefined;
  /** Whether the sender splits the batch if the resulting record is too large, so that only the culprit fails. */
  readonly isDivisible?: boolean | undefined;
  /**
   * For outbox events, the sender id and sequence number of each, which identify it even if it is resent in another
   * batch.
   */
  readonly origins?: readonly EventOrigin[] | undefined;
  /** Set for an event in a singleton's inbox that did not come from an outbox. */
  readonly isPlainSend?: boolean | undefined;
  /** Set if the sender of such an event waits for its outcome, which releases up to 0.11 did not. */
  readonly hasCaller?: boolean | undefined;
  /** Set for a resent dead letter. */
  readonly resent?: ResentEvent | undefined;
  /** Earlier outbox events that will never be resent, so the receiver can drop their deduplication entries. */
  readonly settled?: readonly EventOrigin[] | undefined;
  /** The fencing tokens of the actors that sent the events. */
  readonly fences?: Fences | undefined;
  /** Whether the sender wants an `EventResult` for each event. */
  readonly wantsResults?: boolean | undefined;
  /** For a request with an id, a checksum of its event, which detects reuse of the id for a different event. */
  readonly fingerprint?: number | undefined;
  /** Identifies the caller, whose request ids are kept apart from others (requestScopes.ts). */
  readonly scope?: string | undefined;
  /** The machine's input, in case this batch creates the actor. */
  readonly input?: unknown;
  /** Whether the events are refused if the actor does not exist. Release 0.11 ignores this, and creates the actor. */
  readonly needsActor?: boolean | undefined;
  /** Whether the sender wants to know what the batch's only event did. */
  readonly wantsReport?: boolean | undefined;
  /** Receives the result of each dispatch, with its report. Only the receiving process sets it. */
  readonly onDispatched?: ((result: DispatchResult) => void) | undefined;
  /** The trace carrier of each event, or an empty string. Without this list, dispatches get no spans. */
  readonly traces?: readonly string[] | undefined;
}

/** Returns an id that stays the same when the event is retried. */
export const eventIdOf = ({ sender, number, first, origins }: Batch, index: number): string => {
  const origin = origins?.[index];
  if (origin !== undefined) return `${origin.from}.${origin.number}`;
  return first === undefined ? `${sender}.${number}.${index}` : `${sender}-${first + index}`;
};

/** Matches the event id of a request with an id, and captures its sender id. */
const requestEventPattern = /^(#.+)-1$/;
/** A request is recorded as handled when its event is deferred. This suffix keeps a resend from counting as its retry. */
const deferredSuffix = '.deferred';

/** Converts one event of a batch from its wire form. @param deliveryId the result of `eventIdOf` */
export const envelopeOf = (batch: Batch, index: number, deliveryId = eventIdOf(batch, index)): Envelope => ({
  event: batch.events[index] as AnyEventObject,
  source: isResentInternalEvent(deliveryId) ? 'internal' : 'external',
  id: batch.resent?.originalId?.replace(deferredSuffix, '') ?? deliveryId,
  receiver: batch.resent?.receiver,
  isResent: isResentDeadLetter(deliveryId),
  needsTransition: true,
  needsActor: batch.needsActor,
  wantsReport: batch.onDispatched !== undefined,
});

/** Converts an event that its actor has produced or deferred to a dead letter, whose resend `envelopeOf` converts back. */
export const toOwnLetter = ({ event, source, id, receiver }: Envelope, failure: EventFailure) => ({
  ...failure,
  event: exposeCaller(event),
  receiver,
  isInternal: source !== 'external',
  originalId: source === 'external' && requestEventPattern.test(id ?? '') ? id + deferredSuffix : id,
});

/** What a batch's sender id says about it (outcomes.ts). */
export interface SenderRole {
  /** Whether the sender stands for one request with an id, or for one resent dead letter, instead of a process. */
  readonly isRequest: boolean;
  /** Whether the batch resends a dead letter that stays in the queue until its event is handled. */
  readonly isStoredLetter: boolean;
  /** If the batch is the resent dead letter of a request with an id, that request's sender id. */
  readonly originalRequest: string | undefined;
}

/** A batch in the process that runs its actor. */
export interface ReceivedBatch extends Batch {
  readonly role: SenderRole;
}

const processRole: SenderRole = { isRequest: false, isStoredLetter: false, originalRequest: undefined };

/** Decodes a sender id. Call it once, when the batch arrives. */
export const roleOf = ({ sender, resent }: Pick<Batch, 'sender' | 'resent'>): SenderRole => {
  const isRequest = isRequestSender(sender);
  if (!isRequest && resent === undefined) return processRole;
  const originalId = isResentInternalEvent(sender) ? undefined : resent?.originalId;
  const originalRequest = requestEventPattern.exec(originalId ?? '')?.[1];
  return { isRequest, isStoredLetter: isResentDeadLetter(sender), originalRequest };
};

export const receiveBatch = (batch: Batch): ReceivedBatch => Object.assign({ role: roleOf(batch) }, batch);
