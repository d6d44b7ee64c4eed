/** Finds out how long a task has before a timer of its state fires, which a drain must know before it holds the task. */
import type { AnyActorRef, AnyStateNode } from 'xstate';
import type { CapturedDelay } from '../state/capturedState.ts';
import { activeStatesOf, parentActorOf } from './xstatePrivate.ts';

const contains = (outer: AnyStateNode | undefined, node: AnyStateNode | undefined): boolean =>
  node !== undefined && (node === outer || contains(outer, node.parent));

/** Whether a machine's event may end the state that has invoked a child. One that stays in another region cannot. */
const mayEndChild = (owner: AnyActorRef, child: AnyActorRef, type: string): boolean => {
  const states = activeStatesOf(owner.getSnapshot());
  const invokingState = states.find(({ invoke }) => invoke.some(({ id }) => id === child.id));
  return states
    .flatMap(({ transitions }) => transitions.get(type) ?? [])
    .some(
      ({ source, target = [] }) =>
        contains(source, invokingState) || target.some(({ parent }) => contains(parent, invokingState ?? source)),
    );
};

/** Returns when the first timer is due that may end a task or a machine around it, on the monotonic clock. */
export const findTimeoutMs = (task: AnyActorRef, timers: readonly CapturedDelay[]): number => {
  const owner = parentActorOf(task);
  if (owner === undefined) return Number.POSITIVE_INFINITY;
  return timers
    .filter(({ send }) => send.target === owner && mayEndChild(owner, task, send.event.type))
    .reduce((firstMs, { dueElapsedMs }) => Math.min(firstMs, dueElapsedMs), findTimeoutMs(owner, timers));
};
