/**
 * Senders have no order among each other, so an outbox event can overtake the event that prepares its receiver. Such an
 * early event cannot be told from one that is ignored on purpose, except by the state in which it finds the receiver.
 */
import type { AnyStateMachine, AnyStateNode, StateValue } from 'xstate';
import type { StateEntry } from '../../core/evolution/matchStored.ts';
import type { ActorRecord } from './actorRecord.ts';

/** An ignored event leaves the stored state as it is, so a burst of them decodes that state only once. */
const isInitialByState = new WeakMap<Uint8Array, boolean>();

const isInitialValue = (node: AnyStateNode, value: StateValue = {}): boolean =>
  Object.entries(typeof value === 'string' ? { [value]: {} } : value).every(([key, childValue]) => {
    const child = node.states[key];
    const isEntered = child !== undefined && (node.type === 'parallel' || node.initial.target.includes(child));
    return isEntered && isInitialValue(child, childValue);
  });

/** It reads the record instead of the machine, which may run in another thread or process. */
export const isAbsentOrInitial = ({ exists, store, stateKey }: ActorRecord, machine: AnyStateMachine): boolean => {
  const { encodedState } = store;
  if (!exists || encodedState === undefined) return !exists;
  const readValue = () => (store.get(stateKey) as Partial<StateEntry> | undefined)?.state?.value as StateValue;
  const isInitial = isInitialByState.get(encodedState) ?? isInitialValue(machine.root, readValue());
  isInitialByState.set(encodedState, isInitial);
  return isInitial;
};
