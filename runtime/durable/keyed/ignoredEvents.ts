/** The sender's half of evolution/eventHandlers.ts, which also covers owners that run release 0.5 or earlier. */
import type { AnyEventObject } from 'xstate';
import type { DeadLetterSource } from '../../core/deadLetterQueue.ts';
import type { AnyDefinition } from '../../core/define.ts';
import { eventIdOf } from '../activation/batch.ts';
import { handlersSignatureOf, otherVersionError } from '../evolution/eventHandlers.ts';
import { decodeValue } from '../state/values.ts';
import type { DeliverBatch } from './router.ts';

/** Stores a dead letter for each outbox event that another version ignores, before the outbox lets go of the event. */
export const keepingIgnoredEvents =
  (
    deliver: DeliverBatch,
    receiver: Pick<DeadLetterSource, 'letters'> & { readonly definition: AnyDefinition },
  ): DeliverBatch =>
  async (batch, queueing) => {
    const result = await deliver(batch, queueing);
    const { answers, handlers = [] } = result;
    if (!answers.includes(false)) return result;
    const letters = batch.events.flatMap((encoded, index) => {
      if (
        answers[index] !== false ||
        handlers[index] === handlersSignatureOf(receiver.definition.machine, encoded.type)
      )
        return [];
      const event = decodeValue(encoded) as AnyEventObject;
      return { event, id: eventIdOf(batch, index), reason: 'invalid' as const, error: otherVersionError };
    });
    await receiver.letters.add(batch.token, batch.key, letters);
    return result;
  };
