/** Computes the state in which a keyed actor would start, without running its actions, tasks or timers. */

import { createMemoryStore } from '../../../../storage/memory/store.ts';
import type { ActorWorld, AnyDefinition } from '../../../core/definition/define.ts';
import { withBoundEffects } from '../../../core/machine/engine.ts';
import type { MachineView } from '../../../core/machine/view.ts';
import { getInitialSnapshot } from '../../../core/machine/xstate.ts';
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
