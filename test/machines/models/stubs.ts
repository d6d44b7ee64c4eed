/**
 * Stub effects for walking a statechart on its own. Actions do nothing, tasks complete on demand, and activities run
 * until they are stopped.
 */
import type { ActorScope, ActorSystem, AnyActorRef, AnyEventObject, AnyStateMachine, Snapshot } from 'xstate';
import { placeholdersOf } from '../../../runtime/core/definition/define.ts';

export const taskDone = 'task.done';
export const taskFailed = 'task.failed';

type System = ActorSystem<{ actors: Record<string, AnyActorRef> }>;
type Scope = ActorScope<Snapshot<unknown>, AnyEventObject, System>;

/** The running invoked actors, each with the name of its effect. */
export type Running = Map<object, string>;

const ended = (event: AnyEventObject): Snapshot<unknown> | undefined => {
  switch (event.type) {
    case taskDone:
      return { status: 'done', output: event.output, error: undefined };
    case taskFailed:
      return { status: 'error', error: event.error, output: undefined };
    case 'xstate.stop':
      return { status: 'stopped', output: undefined, error: undefined };
    default:
      return undefined;
  }
};

const effectLogic = (name: string, running: Running) => ({
  getInitialSnapshot: (): Snapshot<unknown> => ({ status: 'active', output: undefined, error: undefined }),
  start: (_snapshot: Snapshot<unknown>, { self }: Scope) => void running.set(self, name),
  transition: (snapshot: Snapshot<unknown>, event: AnyEventObject, { self }: Scope): Snapshot<unknown> => {
    const end = ended(event);
    if (end !== undefined) running.delete(self);
    return end ?? snapshot;
  },
  getPersistedSnapshot: (snapshot: Snapshot<unknown>) => snapshot,
});

/** More microsteps than this after one event indicate an infinite loop. */
const iterationsMax = 100;

/** Returns the machine with its real guards, delays and assignments, and stubs for its placeholders. */
export const stubbed = (machine: AnyStateMachine, running: Running = new Map()): AnyStateMachine => {
  const { actions, actors } = placeholdersOf(machine);
  const copy = machine.provide({
    actions: Object.fromEntries(actions.map((name) => [name, () => undefined])),
    actors: Object.fromEntries(actors.map((name) => [name, effectLogic(name, running)])),
  });
  copy.options = { ...copy.options, maxIterations: iterationsMax };
  return copy;
};
