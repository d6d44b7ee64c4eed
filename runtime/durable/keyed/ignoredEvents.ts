/**
 * Makes the sender of an outbox event store a dead letter in two cases that would otherwise lose it: the event is too
 * large for the server, or its receiver runs another version of the machine and ignores it. The receiver normally
 * detects the second case (activation/eventHandlers.ts), but releases up to 0.5 do not, so the sender checks too.
 */
import type { AnyEventObject } from 'xstate';
import { errorText } from '../../../protocol/errors.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { decodeValue } from '../../core/state/values.ts';
import { eventIdOf } from '../activation/batch.ts';
import type { DeadLetterStore } from '../activation/deadLetters.ts';
import { handlersSignatureOf, versionMismatchMessage } from '../activation/eventHandlers.ts';
import { isUnsendable } from './batchAttempts.ts';
import type { DeliverBatch } from './router.ts';
import type { BatchResult } from './rpc.ts';

/**
 * Wraps `deliver` to store a dead letter for each such event. If storing fails, the batch is
 * retried.
 */
export const withDeadLettersForIgnoredEvents =
  (
    deliver: DeliverBatch,
    receiver: { readonly letters: DeadLetterStore; readonly definition: AnyDefinition },
  ): DeliverBatch =>
  async (batch, attempts) => {
    const deadLetterOf = (index: number, reason: 'invalid' | 'unsendable', error: string) => {
      const event = decodeValue(batch.events[index]) as AnyEventObject;
      return { event, id: eventIdOf(batch, index), reason, error };
    };
    const expectedSignatures = batch.events.map(({ type }) => handlersSignatureOf(receiver.definition.machine, type));
    let result: BatchResult;
    try {
      result = await deliver({ handlers: expectedSignatures, ...batch }, attempts);
    } catch (error) {
      if (!isUnsendable(error) || batch.events.length > 1) throw error;
      await receiver.letters.addOrThrow(batch.token, batch.key, [deadLetterOf(0, 'unsendable', errorText(error))]);
      throw error;
    }
    const { outcomes, handlers = [] } = result;
    if (!outcomes.includes(false)) return result;
    const deadLetters = outcomes.flatMap((outcome, index) =>
      outcome === false && handlers[index] !== expectedSignatures[index]
        ? deadLetterOf(index, 'invalid', versionMismatchMessage)
        : [],
    );
    await receiver.letters.addOrThrow(batch.token, batch.key, deadLetters);
    return result;
  };
