/**
 * Validates events from remote callers and converts their outcomes to replies, for both the HTTP and the NATS gateway.
 */
import type { AnyEventObject } from 'xstate';
import { BadRequestError } from '../../../bus/errors.ts';
import { errorText, IsochronError } from '../../../protocol/errors.ts';
import type { WireOutcome, WireView } from '../../../protocol/keyed/messages.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import type { RequestOutcome } from '../../core/definition/replies.ts';
import { NotOperableError } from '../../core/errors.ts';
import { copyEvent } from '../../core/messaging/copyEvent.ts';
import type { KeyedActors, KeyedActorTarget } from '../../core/messaging/keyedActors.ts';
import { validateBySchema } from '../../core/messaging/userVerbs.ts';
import { encodeValue } from '../../core/state/values.ts';
import type { Log } from '../../world/world.ts';
import { tokenOf } from '../record.ts';
import { toWire } from './json.ts';
import { projectView } from './projection.ts';

/** @throws BadRequestError unless `key` is a valid key */
export const checkKey = ({ name }: AnyDefinition, key: string): void => {
  try {
    tokenOf(name, key);
  } catch (cause) {
    throw new BadRequestError('key', 'must be a string of 1 to 128 characters', cause);
  }
};

/**
 * Checks an event before it is sent, so that a caller's mistake neither activates an actor nor becomes a dead letter.
 * The schema's output is discarded, because the actor parses the event itself.
 * @throws NotOperableError, BadRequestError
 */
export const checkExternalEvent = async (
  { name, operable = [], accepts }: AnyDefinition,
  event: AnyEventObject,
): Promise<void> => {
  if (!operable.includes(event.type)) throw new NotOperableError(name, event.type.slice(0, 100), operable);
  try {
    encodeValue(event, 'event');
  } catch (cause) {
    throw new BadRequestError('event', errorText(cause), cause);
  }
  await validateBySchema(accepts, accepts && copyEvent(event));
};

/**
 * Returns the input with which a remote caller may create an actor.
 * @throws an error with the code `NOT_OPERABLE`; BadRequestError
 */
export const parseExternalInput = async (
  { definition, acceptsInput }: KeyedActors,
  input: unknown,
): Promise<unknown> => {
  if (acceptsInput !== undefined) return validateBySchema(acceptsInput, input);
  const message = `remote callers cannot create '${definition.name}' without an event, because \`acceptsInput\` is not set`;
  throw new IsochronError('NOT_OPERABLE', 403, message);
};

/**
 * Converts a request's outcome for a remote caller. The error of a `failed` outcome is omitted, because it may reveal
 * server internals. A state that is too large is the exception, because only the caller can react to that.
 * @throws IsochronError if the failure is the caller's mistake, such as a reused id
 */
export const toWireOutcome = (
  { outcome, reply, error, reason }: RequestOutcome,
  view: WireView | undefined,
): WireOutcome => {
  if (reason === 'invalid')
    throw new IsochronError(error?.code ?? 'BAD_REQUEST', error?.status ?? 400, error?.message ?? 'invalid event');
  if (reason === 'unsendable')
    throw new IsochronError('PAYLOAD_TOO_LARGE', 413, error?.message ?? 'the event is too large to store');
  const wireOutcome = toWire({
    outcome,
    reply,
    reason,
    error: outcome === 'refused' || error?.code === 'STATE_TOO_LARGE' ? error : undefined,
  }) as WireOutcome;
  return view === undefined ? wireOutcome : { ...wireOutcome, view };
};

/**
 * Returns the resulting state as the caller may see it. An error from the application's `project` function is only
 * logged, because the caller still needs the outcome.
 */
export const projectOutcomeView = (
  { actors, key }: KeyedActorTarget,
  result: RequestOutcome,
  log: Log,
  audience?: string,
): WireView | undefined => {
  try {
    return result.view && projectView(actors, result.view, audience);
  } catch (error) {
    log.error('callback_failed', { callback: 'project', actor: actors.definition.name, key, error: errorText(error) });
    return undefined;
  }
};
