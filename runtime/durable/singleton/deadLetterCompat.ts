/** Keeps the method through which programs for versions 0.5 and 0.6 resend a singleton's dead letters. */
import type { DeadLetterSource, SingletonDeadLetters } from '../../core/messaging/deadLetterQueue.ts';
import { compactOutcome } from '../activation/outcomes.ts';

export const withRequestMethod = (source: DeadLetterSource): SingletonDeadLetters => ({
  ...source,
  request: (token, key, event, sender) => source.post(token, key, event, { sender }).then(compactOutcome),
});
