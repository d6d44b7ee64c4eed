/** The result of `send` for a keyed actor or a singleton, whose sender must never mistake a lost event for a stored one. */
import { IsochronError } from '../../../protocol/errors.ts';
import { markHandled } from '../../../timing/promises.ts';
import type { DeadLetterReason } from './deadLetters.ts';
import { type EventOutcome, isHandled } from './envelope.ts';

/** `away` means that no acknowledgement arrived, so it is the only reason that leaves the outcome open. */
export const sendError = (id: string, reason: DeadLetterReason, code?: string): IsochronError => {
  const options = { details: { id, reason, ...(code && { code }) } };
  return reason === 'away'
    ? new IsochronError('SEND_UNCONFIRMED', 504, `'${id}' did not acknowledge the event, but may handle it`, options)
    : new IsochronError('SEND_FAILED', 500, `'${id}' did not handle the event: ${reason}`, options);
};

/** The failure is also reported as a dead letter, so a sender that does not await the result must not crash. */
export const rejectSend = (id: string, reason: DeadLetterReason, code?: string): Promise<never> =>
  markHandled(Promise.reject(sendError(id, reason, code)));

/** Resolves with whether the event was handled or declined, and rejects otherwise. A finished actor declines events. */
export const toSendResult = (id: string, pendingOutcome: Promise<EventOutcome>): Promise<boolean> =>
  markHandled(
    pendingOutcome.then((outcome) => {
      if (outcome.type === 'failed' && outcome.reason !== 'stopped') throw sendError(id, outcome.reason, outcome.code);
      return isHandled(outcome);
    }),
  );
