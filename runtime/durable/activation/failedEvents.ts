/**
 * Decides whether an event that was not handled becomes a stored dead letter, and whether a full queue may evict that
 * letter. This is the same for keyed actors, singletons and durable jobs.
 *
 * | The event | Dead letter | Eviction |
 * |---|---|---|
 * | failed, and its caller is told | if it reached the actor | allowed |
 * | failed, and came from an outbox, an inbox or the actor itself | always | never |
 * | came from an outbox, and was ignored by an actor that is absent or in its initial state | always | first, after a day |
 * | came from an outbox, and another state ignores it | always | first |
 */
import type { AnyEventObject, AnyStateMachine } from 'xstate';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { hasEventType } from '../../core/definition/machineNames.ts';
import type { DispatchResult } from '../../core/instance/dispatch.ts';
import type { FailedEvent } from '../../core/messaging/deadLetterQueue.ts';
import type { DeadLetterReason } from '../../core/messaging/deadLetters.ts';
import { isHandled } from '../../core/messaging/envelope.ts';
import { type Batch, envelopeOf, eventIdOf } from './batch.ts';

const reasonsOfReceivedEvents: ReadonlySet<DeadLetterReason> = new Set([
  'crashed',
  'hung',
  'deadly',
  'invalid',
  'failed',
  'overflow',
]);

/**
 * Whether an event that has a caller gets a stored dead letter. For any other reason, the caller knows that the event was
 * not delivered and may send it again, so resending a dead letter would apply it twice.
 */
export const isStoredReason = (reason: DeadLetterReason): boolean => reasonsOfReceivedEvents.has(reason);

/** In a machine's `meta`, this says that an event for a finished actor is a harmless duplicate, as it is for a job. */
export const lateEventsMeta = { dropsLateEvents: true } as const;

const dropsLateEvents = ({ config }: AnyStateMachine): boolean => config.meta === lateEventsMeta;

export interface Failure extends FailedEvent {
  /** Whether the machine may have ignored the event on purpose, so that no failure is counted or logged. */
  readonly isExpected?: boolean;
}

/** Returns the dead letter of an outbox event that its receiver has ignored. */
const ignoredEventOf = ({ machine }: AnyDefinition, event: AnyEventObject, id: string, isEarly: boolean): Failure => {
  const letter = { event, id, reason: 'invalid', eviction: isEarly ? 'early' : 'first' } as const;
  if (hasEventType(machine, event.type))
    return { ...letter, error: 'the actor ignored this event, because no transition accepted it', isExpected: true };
  return { ...letter, error: 'the machine that received this event does not know its type' };
};

/**
 * Returns the dead letter of one event of a batch, or undefined if the event needs none.
 * @param isEarly whether the event was ignored by an actor that may not be ready for it yet (earlyEvents.ts)
 */
export const failureOf = (
  definition: AnyDefinition,
  batch: Batch,
  index: number,
  result: DispatchResult,
  isEarly = false,
): Failure | undefined => {
  const { outcome } = result;
  const { resent, input } = batch;
  const origins = batch.hasCaller === true ? undefined : batch.origins;
  if (isHandled(outcome)) return undefined;
  const isReceived = outcome.type === 'failed' && isStoredReason(outcome.reason);
  if (!isReceived && (origins === undefined || dropsLateEvents(definition.machine))) return undefined;
  // The caller of a job learns of a refusal, and has nothing to resend.
  if (outcome.reason === 'invalid' && origins === undefined && dropsLateEvents(definition.machine)) return undefined;
  const id = eventIdOf(batch, index);
  const { event, source, receiver, isResent } = envelopeOf(batch, index);
  const letter = { event, id, receiver, originalId: resent?.originalId, isInternal: source === 'internal' };
  if (outcome.type === 'failed') {
    const failure = { ...letter, reason: outcome.reason, error: result.error, stack: result.stack };
    if (origins === undefined) return { ...failure, input, eviction: 'allowed' };
    return outcome.reason === 'stopped' ? { ...failure, eviction: 'first' } : failure;
  }
  // A dead letter that was moved into a singleton's inbox has been deleted, so it has to be stored again.
  if (isResent)
    return resent?.wasIgnored === true
      ? { ...letter, ...ignoredEventOf(definition, event, id, isEarly) }
      : { ...letter, reason: 'invalid', error: 'the actor ignored this event when it was resent' };
  const ignored = ignoredEventOf(definition, event, id, isEarly);
  return batch.isPlainSend === true && ignored.isExpected === true ? undefined : ignored;
};
