/** The sender's half of evolution/eventHandlers.ts, which also covers owners that run release 0.5 or earlier. */
import type { AnyEventObject } from 'xstate';
import type { AnyDefinition } from '../../core/definition/define.ts';
import { eventIdOf } from '../activation/batch.ts';
import type { DeadLetterStore } from '../activation/deadLetters.ts';
import { handlersSignatureOf, otherVersionError } from '../evolution/eventHandlers.ts';
import { decodeValue } from '../state/values.ts';
import type { DeliverBatch } from './router.ts';

/** Stores a dead letter for each outbox event that such an owner ignores. If that fails, the batch is retried. */
export const withDeadLettersForIgnoredEvents =
  (
    deliver: DeliverBatch,
    receiver: { readonly letters: DeadLetterStore; readonly definition: AnyDefinition },
  ): DeliverBatch =>
  async (batch, queueing) => {
    const expected = batch.events.map(({ type }) => handlersSignatureOf(receiver.definition.machine, type));
    const result = await deliver({ handlers: expected, ...batch }, queueing);
    const { answers, handlers = [] } = result;
    if (!answers.includes(false)) return result;
    const letters = batch.events.flatMap((encoded, index) => {
      if (answers[index] !== false || handlers[index] === expected[index]) return [];
      const event = decodeValue(encoded) as AnyEventObject;
      return { event, id: eventIdOf(batch, index), reason: 'invalid' as const, error: otherVersionError };
    });
    await receiver.letters.addOrThrow(batch.token, batch.key, letters);
    return result;
  };
