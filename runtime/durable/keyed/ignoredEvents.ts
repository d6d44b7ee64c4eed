/**
 * Makes the sender of an outbox event store its dead letter in two cases in which the receiver cannot: the event is too
 * large for the server, or the receiver runs release 0.5 or earlier and ignores the event.
 */
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { isHandled } from '../../core/messaging/envelope.ts';
import { decodeValue } from '../../core/state/values.ts';
import { eventIdOf, mismatchedSignature } from '../activation/batch.ts';
import type { DeadLetterStore } from '../activation/deadLetters.ts';
import { dropsLateEvents, ignoredEventOf } from '../activation/failedEvents.ts';
import { isUnsendable } from './batchAttempts.ts';
import type { DeliverBatch } from './router.ts';

/** Wraps `deliver` to store a dead letter for each such event. If storing fails, the batch is retried. */
export const withDeadLettersForIgnoredEvents =
  (
    deliver: DeliverBatch,
    receiver: { readonly letters: DeadLetterStore; readonly definition: AnyDefinition },
  ): DeliverBatch =>
  async (batch, attempts) => {
    const { token, key, events } = batch;
    const eventAt = (index: number) => decodeValue(events[index]) as AnyEventObject;
    const handlers = events.map(() => mismatchedSignature);
    const send = async () => deliver({ handlers, ...batch }, attempts);
    const result = await send().catch(async (error: unknown) => {
      if (!isUnsendable(error) || events.length > 1) throw error;
      const letter = {
        event: eventAt(0),
        id: eventIdOf(batch, 0),
        reason: 'unsendable',
        error: errorText(error),
      } as const;
      await receiver.letters.addOrThrow(token, key, [letter]);
      throw error;
    });
    if (result.outcomes.every(isHandled) || dropsLateEvents(receiver.definition.machine)) return result;
    const letters = result.outcomes.flatMap((outcome, index) =>
      outcome.type === 'ignored' ? ignoredEventOf(receiver.definition, eventAt(index), eventIdOf(batch, index)) : [],
    );
    await receiver.letters.addOrThrow(token, key, letters);
    return result;
  };
