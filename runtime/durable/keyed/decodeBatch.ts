/**
 * Decodes a batch of events in the process that runs their actor, and attributes its requests to their caller. The
 * batch's `scope` identifies that caller. It is added to the sender id, so that two callers' request ids cannot clash.
 */
import type { AnyEventObject } from 'xstate';
import { withCaller } from '../../core/messaging/caller.ts';
import { decodeValue } from '../../core/state/values.ts';
import { type Batch, type ReceivedBatch, roleOf } from '../activation/batch.ts';
import { callerOfScope, localScope, scopedSender } from '../activation/requestScopes.ts';
import { creationEvent } from './firstEvent.ts';

export const decodeBatch = (
  batch: Batch,
  name: string,
  token: string,
): Pick<ReceivedBatch, 'sender' | 'events' | 'role'> => {
  const { sender } = batch;
  const role = roleOf(batch);
  const scope = role.isStoredLetter ? localScope : batch.scope;
  const events =
    batch.events.length === 0 ? [creationEvent] : batch.events.map((event) => decodeValue(event) as AnyEventObject);
  // A batch without a scope has no caller to attach to its events.
  if (scope === undefined) return { sender, events, role };
  return {
    role,
    sender: role.isRequest ? scopedSender(sender, scope, `${name}/${token}`) : sender,
    events: scope === localScope ? events : events.map((event) => withCaller(event, callerOfScope(scope))),
  };
};
