/** Computes the state in which a keyed actor would start, without running its actions, tasks or timers. */

import type { AnyEventObject, AnyMachineSnapshot } from 'xstate';
import type { EventReport } from '../../../../protocol/supervisor/verbs.ts';
import { createMemoryStore } from '../../../../storage/memory/store.ts';
import type { ActorWorld, AnyDefinition } from '../../../core/definition/define.ts';
import { withBoundEffects } from '../../../core/machine/engine.ts';
import type { MachineView } from '../../../core/machine/view.ts';
import { getInitialSnapshot } from '../../../core/machine/xstate.ts';
import { isEventHandled } from '../../../core/machine/xstatePrivate.ts';
import { validateCopy } from '../../../core/messaging/validateEvent.ts';
import { silentLog } from '../../../observability/log/log.ts';
import type { World } from '../../../world/world.ts';

/**
 * Returns an actor's initial state, or undefined if computing it requires starting the actor, for example to get its
 * input.
 */
export const initialViewOf = (definition: AnyDefinition, key: string, world: World): MachineView | undefined => {
  try {
    const input = definition.input?.({ ...world, store: createMemoryStore() } as unknown as ActorWorld, key);
    const view = getInitialSnapshot(withBoundEffects(definition), input) as MachineView;
    return view.status === 'error' ? undefined : view;
  } catch {
    // The `input` function may need other actors, which this World lacks. Any other error recurs in a real start, which
    // reports it.
    return undefined;
  }
};

/** Returns why an actor that has just started would reject the event, or undefined if it might accept it. */
export const findRejectionAtStart = (
  definition: AnyDefinition,
  key: string,
  world: World,
  rawEvent: AnyEventObject,
): EventReport | undefined => {
  const event = validateCopy(definition, rawEvent, silentLog);
  if (event === undefined) return { effect: 'failed', reason: 'invalid' };
  if (definition.defers?.includes(event.type)) return undefined;
  const snapshot = initialViewOf(definition, key, world) as AnyMachineSnapshot | undefined;
  try {
    if (snapshot === undefined || snapshot.machine.getTransitionData(snapshot, event).length > 0) return undefined;
    return { effect: isEventHandled(snapshot, event.type) ? 'rejected' : 'unhandled', from: snapshot.value };
  } catch {
    // A guard has thrown. The real dispatch reports that, and stores the event as a dead letter.
    return undefined;
  }
};
