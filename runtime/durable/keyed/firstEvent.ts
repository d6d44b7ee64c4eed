/**
 * Only a handled event creates a keyed actor. XState computes a machine's initial state before it starts the machine, so
 * the first event is checked against that state while no action, task or timer has run yet.
 */
import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import { NoStateError } from '../../core/errors.ts';
import type { DispatchResult } from '../../core/instance/dispatch.ts';
import type { Instance } from '../../core/instance/instance.ts';
import { isEventHandled, selectsTransition } from '../../core/machine/xstatePrivate.ts';
import { type Envelope, failed, ignored } from '../../core/messaging/envelope.ts';
import { validateCopy } from '../../core/messaging/validateEvent.ts';
import type { PendingReply } from './pendingReply.ts';

/** The event of `system.create`. It starts the actor, and is always handled without reaching the machine. */
export const creationEvent: AnyEventObject = { type: 'xstate.init' };

/** Returns the result of an event that an instance would not handle once started, or undefined if it may handle it. */
export const findRefusal = (
  instance: Instance,
  { event: sentEvent, needsActor, source }: Envelope,
  reply: PendingReply | undefined,
): DispatchResult | undefined => {
  const { definition, environment } = instance;
  // The timer or the task of a resent dead letter belonged to an earlier actor with this key.
  if (source === 'internal') return { outcome: ignored };
  if (needsActor) {
    reply?.recordError(new NoStateError(definition.name, environment.keyed?.key ?? ''));
    return { outcome: ignored };
  }
  const event = validateCopy(definition, sentEvent, environment.log, reply);
  if (event === undefined) return { outcome: failed('invalid') };
  const snapshot = instance.look() as AnyMachineSnapshot;
  // Starting the instance reports the error, and runs nothing.
  if (snapshot.status === 'error') return undefined;
  const isActive = snapshot.status === 'active';
  const hasHandler = isActive && isEventHandled(snapshot, event.type);
  // A guard can hang here as it can in a dispatch, so the watchdog must see it.
  const startMs = environment.world.holders?.begins() ?? 0;
  try {
    if (hasHandler ? selectsTransition(snapshot, event) : isActive && definition.defers?.includes(event.type))
      return undefined;
    reply?.before(event, snapshot);
    reply?.after(snapshot, false);
  } catch (error) {
    // Any other error recurs in the dispatch, which reports it and stores the event as a dead letter.
    if (reply?.recordError(error) !== true) return undefined;
  } finally {
    environment.world.holders?.ends(startMs, instance.id, '', event);
  }
  return { outcome: ignored, report: { effect: hasHandler ? 'rejected' : 'unhandled', from: snapshot.value } };
};
