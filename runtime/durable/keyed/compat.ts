/**
 * Matches the field `words` in the namespace registry of releases 0.4 to 0.10 (`storage/distributed/formerNamespaces.ts`),
 * which tells apart two services with the same tree name. The result is plain data, because it is sent to worker threads.
 */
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
