/** Stores the final state of a durable actor that is not keyed, so that a later start can leave it finished. */
import { errorText } from '../../../protocol/errors.ts';
import { internalEnvelope } from '../messaging/envelope.ts';
import type { DurableState } from '../state/durable.ts';
import { finalStateOf, lostOutputEvent, storeWithFallbacks, withoutOutput } from '../state/finished.ts';
import { isStorable } from '../state/values.ts';
import type { DeliveryHost } from './deliveries.ts';

export const storeFinalState = (instance: DeliveryHost, durable: DurableState | undefined): void => {
  const state = finalStateOf(instance.definition, instance.engine.view());
  // The workflow has run, so it must be recorded as finished even if its output or context cannot be stored.
  const fallbacks = [withoutOutput(state), { value: state.value, context: {} }];
  // A singleton rolls the event back instead of losing a context that is storable, but does not fit.
  if (instance.storesDeadLetters && isStorable(state.context)) fallbacks.pop();
  const error = storeWithFallbacks([state, ...fallbacks], (candidate) => durable?.saveFinal(candidate));
  if (error === undefined) return;
  instance.environment.log.error('output_not_stored', { why: errorText(error) });
  instance.reportDeadLetter(internalEnvelope(lostOutputEvent(error)), { reason: 'crashed', error: errorText(error) });
};
