/** Backward compatibility with keyed actors that were stored by release 0.4. */
import type { AnyStateMachine } from 'xstate';

interface StateTree {
  readonly states: Readonly<Record<string, StateTree>>;
}

/** Returns the state and event names by which version 0.4 recognised a service. */
export const legacyServiceSignature = (machine: AnyStateMachine): readonly string[] => {
  const statesOf = ({ states }: StateTree): readonly string[] =>
    Object.entries(states).flatMap(([name, state]) => [`#${name}`, ...statesOf(state)]);
  return [...new Set([...statesOf(machine), ...machine.events.map(String)])].sort();
};
