/**
 * Computes the metadata that is stored with timers and children, so that a later version of the machine can recognise
 * them (pairing.ts). An *origin* is a fingerprint of the `after` or `invoke` that started them (declarations.ts).
 */
import type { AnyMachineSnapshot, Snapshot } from 'xstate';
import { hasEventType, isMachine } from '../definition/machineNames.ts';
import type { PersistedChild, PersistedState } from '../machine/persistedState.ts';
import { activeStatesOf, afterEventPrefix } from '../machine/xstatePrivate.ts';
import { findLogic, isInlineSource } from '../state/actorSources.ts';
import { type Declaration, declarationsOf } from './declarations.ts';
import { machineSignature } from './signature.ts';

const activeDeclarations = (snapshot: AnyMachineSnapshot): readonly Declaration[] =>
  declarationsOf(snapshot.machine, activeStatesOf(snapshot));

/**
 * Returns the fingerprint of the `after` that started a timer. For other delayed events, returns an empty string if the
 * receiver handles the event.
 */
export const findTimerOrigin = (receiver: Snapshot<unknown>, type: string): string | undefined => {
  if (!('machine' in receiver)) return undefined;
  const snapshot = receiver as AnyMachineSnapshot;
  if (type.startsWith(afterEventPrefix)) return activeDeclarations(snapshot).find(({ id }) => id === type)?.origin;
  return hasEventType(snapshot.machine, type) ? '' : undefined;
};

export const findChildOrigin = (
  owner: AnyMachineSnapshot,
  child: PersistedChild,
): Pick<PersistedChild, 'origin' | 'logic'> => {
  const declaration = activeDeclarations(owner).find(({ id, source }) => id === child.id && source === child.source);
  if (declaration !== undefined) return { origin: declaration.origin };
  const logic = isInlineSource(child.source) ? findLogic(owner.machine, child.source) : undefined;
  return isMachine(logic) ? { logic: machineSignature(logic) } : {};
};

/**
 * Returns the timers and invokes of the active states that have already ended, meaning that they are in none of
 * `pendingWorkLists`. Returns undefined if there are none.
 */
export const findCompletedWork = (
  snapshot: AnyMachineSnapshot,
  ...pendingWorkLists: readonly (readonly { readonly id: string }[] | undefined)[]
): PersistedState['spent'] => {
  const { value, machine } = snapshot;
  // In release 0.5, an actor kept running if a new machine version made its current state final. Record that state as
  // completed, so that the next restore accepts the actor.
  const isFinal = typeof value === 'string' && machine.states[value]?.type === 'final';
  let spent: PersistedState['spent'] = isFinal ? [{ id: value }] : undefined;
  for (const { id, origin } of activeDeclarations(snapshot)) {
    const hasId = (work: { readonly id: string }): boolean => work.id === id;
    if (!pendingWorkLists.some((list) => list?.some(hasId)) && !spent?.some(hasId))
      spent = [...(spent ?? []), { id, origin }];
  }
  return spent;
};
