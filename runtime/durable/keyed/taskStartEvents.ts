/**
 * Releases up to 0.8 report a held task (activation/drain.ts) as interrupted. While such a process could take over a partition,
 * a drain therefore holds no tasks, and instead turns away the events that could start one. Their senders retry them.
 */
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { hasEventlessTransitions, stateNodesOf } from '../../core/definition/machineNames.ts';

/** The longest time for which events are turned away. Senders retry for twice as long, so their events do not fail. */
export const rejectionMaxMs = 10_000;

/**
 * Returns a function that tells whether an event type may lead into a state that invokes something. A wrong guess is
 * harmless: it either delays an event, or starts a task that is then waited for.
 */
export const createTaskStartPredicate = (machine: AnyStateMachine): ((type: string) => boolean) => {
  const nodes = stateNodesOf(machine.root);
  const hasInvoke = (node: AnyStateNode): boolean => node.invoke.length > 0;
  if (!nodes.some(hasInvoke)) return () => false;
  // A nested final state or a history state may lead anywhere, so both are assumed to start a task.
  const entersInvokingState = (target: AnyStateNode, source: AnyStateNode): boolean =>
    target.type === 'final'
      ? target.parent !== machine.root
      : target.type === 'history' || enteredStates(target, source).some(hasInvoke);
  const isEventless = hasEventlessTransitions(machine);
  const types = new Set(
    nodes
      .flatMap(({ transitions }) => [...transitions.values()].flat())
      .filter(({ source, target = [] }) => target.some((node) => isEventless || entersInvokingState(node, source)))
      .map(({ eventType }) => String(eventType)),
  );
  // Any event may create an actor, which then enters its initial states.
  const mayAnyEventStartTask =
    initialNodesOf(machine.root).some(hasInvoke) || [...types].some((type) => type.endsWith('*'));
  return (type) => mayAnyEventStartTask || types.has(type);
};

const initialNodesOf = (node: AnyStateNode): readonly AnyStateNode[] => {
  const children = node.type === 'parallel' ? Object.values(node.states) : (node.initial.target ?? []);
  return [node, ...children.flatMap(initialNodesOf)];
};

/** Returns the states that a transition enters: the target, its initial states, and its ancestors outside the source. */
const enteredStates = (target: AnyStateNode, source: AnyStateNode): readonly AnyStateNode[] => {
  const nodes = [...initialNodesOf(target)];
  for (let node = target.parent; node !== undefined && !stateNodesOf(node).includes(source); node = node.parent)
    nodes.push(node);
  return nodes;
};
