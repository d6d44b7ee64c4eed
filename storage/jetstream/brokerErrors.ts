/** Translates the errors of nats.js and JetStream to those of the broker port. */
import { JetStreamApiError } from '@nats-io/jetstream';
import { errors, TimeoutError } from 'nats';
import { BrokerError, type BrokerFailure } from '../broker.ts';
import { isMessageLimitReached, isOutOfSpace, isStreamMissing, isWriteConflict } from './jetStream.ts';
import { messageWithRemedy } from './refusals.ts';

/** `JSStreamDuplicateMessageConflict` in `server/errors.json`: a message with the same id is still in flight. */
const idInFlightCode = 10_158;

/** `JSStreamSubjectOverlapErr` in `server/errors.json`. */
const overlapCode = 10_065;

export const noStreamText = 'no stream accepted the message, because it is electing a leader or was deleted';

const classifyFailure = (error: unknown): BrokerFailure => {
  if (error instanceof TimeoutError) return 'timeout';
  if (error instanceof errors.InvalidArgumentError) return 'rejected';
  if (!(error instanceof JetStreamApiError)) return 'unavailable';
  if (isWriteConflict(error) || error.code === overlapCode) return 'conflict';
  if (isStreamMissing(error)) return 'missing';
  if (isMessageLimitReached(error)) return 'overflow';
  const isTransient = error.status >= 500 || error.code === idInFlightCode;
  if (isOutOfSpace(error)) return 'full';
  return isTransient ? 'unavailable' : 'rejected';
};

export const throwBrokerError = (error: unknown): never => {
  throw error instanceof BrokerError ? error : new BrokerError(classifyFailure(error), messageWithRemedy(error), error);
};

/**
 * Rethrows a failed append as a `BrokerError`. nats.js reports "jetstream is not enabled" whenever nothing responds,
 * which is normal during an election.
 */
export const throwAppendError = (error: unknown): never => {
  if (error instanceof Error && error.name === 'JetStreamNotEnabled')
    throw new BrokerError('unavailable', noStreamText, error);
  return throwBrokerError(error);
};

/** `JSAccountResourcesExceededErr` in `server/errors.json`. */
const accountFullCode = 10_002;

/** Encodes a JetStream error acknowledgement for a write that this process refused to send. */
export const encodeRejectionAck = (error: unknown): Uint8Array => {
  const kind = error instanceof BrokerError ? error.kind : classifyFailure(error);
  const codes = { code: kind === 'unavailable' ? 503 : 400, err_code: kind === 'full' ? accountFullCode : 0 };
  return Buffer.from(JSON.stringify({ error: { ...codes, description: messageWithRemedy(error) } }));
};
