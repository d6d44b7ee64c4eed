/**
 * Keeps an outbox event from being lost when its receiver runs another version of the machine and ignores it. The
 * receiver normally detects this (evolution/eventHandlers.ts), but releases up to 0.5 do not, so the sender checks too.
 */
import type { AnyEventObject } from 'xstate';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { eventIdOf } from '../activation/batch.ts';
import type { DeadLetterStore } from '../activation/deadLetters.ts';
import { handlersSignatureOf, versionMismatchMessage } from '../evolution/eventHandlers.ts';
import { decodeValue } from '../state/values.ts';
import type { DeliverBatch } from './router.ts';

/**
 * Wraps `deliver` to store a dead letter for each event that another version ignores. If storing fails, the batch is
 * retried.
 */
export const withDeadLettersForIgnoredEvents =
  (
    deliver: DeliverBatch,
    receiver: { readonly letters: DeadLetterStore; readonly definition: AnyDefinition },
  ): DeliverBatch =>
  async (batch, queueing) => {
    const expectedSignatures = batch.events.map(({ type }) => handlersSignatureOf(receiver.definition.machine, type));
    const result = await deliver({ handlers: expectedSignatures, ...batch }, queueing);
    const { answers: outcomes, handlers = [] } = result;
    if (!outcomes.includes(false)) return result;
    const deadLetters = batch.events.flatMap((encodedEvent, index) => {
      if (outcomes[index] !== false || handlers[index] === expectedSignatures[index]) return [];
      const event = decodeValue(encodedEvent) as AnyEventObject;
      return { event, id: eventIdOf(batch, index), reason: 'invalid' as const, error: versionMismatchMessage };
    });
    await receiver.letters.addOrThrow(batch.token, batch.key, deadLetters);
    return result;
  };
