/** Makes the sender of an outbox event store its dead letter if the event is too large to reach its receiver. */
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import { decodeValue } from '../../core/state/values.ts';
import { eventIdOf } from '../activation/batch.ts';
import type { DeadLetterStore } from '../activation/deadLetters.ts';
import { isUnsendable } from './batchAttempts.ts';
import type { DeliverBatch } from './router.ts';

/** Wraps `deliver` to store a dead letter for each such event. If storing fails, the batch is retried. */
export const withDeadLettersForUnsendableEvents =
  (deliver: DeliverBatch, receiver: { readonly letters: DeadLetterStore }): DeliverBatch =>
  async (batch, attempts) => {
    try {
      return await deliver(batch, attempts);
    } catch (error) {
      const { token, key, events } = batch;
      if (!isUnsendable(error) || events.length > 1) throw error;
      const event = decodeValue(events[0]) as AnyEventObject;
      const letter = { event, id: eventIdOf(batch, 0), reason: 'unsendable', error: errorText(error) } as const;
      await receiver.letters.addOrThrow(token, key, [letter]);
      throw error;
    }
  };
