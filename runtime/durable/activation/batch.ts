/** The unit in which events reach an activation. */
import type { AnyEventObject } from 'xstate';
import type { EventOrigin } from '../../core/messaging/recipient.ts';
import type { Fences } from './deduplication.ts';
import { withoutUnknownScope } from './requestScopes.ts';

/** Events of one sender, in order. Batches also travel between processes of different versions, so this is a format. */
export interface Batch {
  readonly sender: string;
  /** It increases with each batch of the sender. A batch that is retried keeps its number. */
  readonly number: number;
  /** The number of the first event among all events of the sender. Releases up to 0.3 omit it. */
  readonly first?: number | undefined;
  readonly events: readonly AnyEventObject[];
  /** Whether a process may have begun this batch and died. */
  readonly isRepeated?: boolean | undefined;
  /** Whether the sender splits the batch if the resulting record is too large, so that only the culprit fails. */
  readonly isDivisible?: boolean | undefined;
  /** For events from outboxes, their identity in the sender's record. They may be resent in other batches. */
  readonly origins?: readonly EventOrigin[] | undefined;
  /** For events from outboxes, the sender's `handlersSignatureOf` each. Releases up to 0.5 omit and ignore it. */
  readonly handlers?: readonly string[] | undefined;
  /** Earlier origins that will never be resent. */
  readonly settled?: readonly EventOrigin[] | undefined;
  /** The fencing tokens of the actors that sent the events. */
  readonly fences?: Fences | undefined;
  /** Whether each event is a request, whose sender wants an `EventResult`. Releases up to 0.4 ignore this and the rest. */
  readonly wantsResults?: boolean | undefined;
  /** The fingerprint of the event of a request with an id. */
  readonly fingerprint?: number | undefined;
  /** Who has sent the requests (requestScopes.ts). Release 0.5 omits and ignores it. */
  readonly scope?: string | undefined;
  /** The machine's input, in case this batch creates the actor. */
  readonly input?: unknown;
  /** The trace carrier of each event, or an empty string. Without this list, dispatches get no spans. */
  readonly traces?: readonly string[] | undefined;
}

/** Returns an id that stays the same when the event is retried. */
export const eventIdOf = ({ sender, number, first, origins }: Batch, index: number): string => {
  const origin = origins?.[index];
  if (origin !== undefined) return `${origin.from}.${origin.number}`;
  return first === undefined ? `${sender}.${number}.${index}` : `${withoutUnknownScope(sender)}-${first + index}`;
};
