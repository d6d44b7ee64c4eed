/** Lists the states, transitions and named implementations of a statechart, with readable names for reports. */
import type { AnyStateMachine, AnyStateNode, AnyTransitionDefinition } from 'xstate';

/** A state or a transition, with its name in reports. */
export interface Part<T> {
  readonly name: string;
  readonly part: T;
}

export const pathOf = ({ path }: AnyStateNode): string => path.join('.');

const within = (node: AnyStateNode): readonly AnyStateNode[] => [node, ...Object.values(node.states).flatMap(within)];

/** Returns every state except the root. */
export const statesOf = (machine: AnyStateMachine): readonly Part<AnyStateNode>[] =>
  within(machine.root)
    .slice(1)
    .map((node) => ({ name: pathOf(node), part: node }));

/** An actor leaves a transient state in the step in which it enters it, so no snapshot shows it. */
export const isTransient = ({ always = [] }: AnyStateNode): boolean => always.some(({ guard }) => guard === undefined);

const afterPrefix = 'xstate.after.';

/** Returns the delay name in an event such as `xstate.after.timeout.door.open`, or undefined for other events. */
export const delayOf = (eventType: string, { id }: AnyStateNode): string | undefined =>
  eventType.startsWith(afterPrefix) && eventType.endsWith(`.${id}`)
    ? eventType.slice(afterPrefix.length, -id.length - 1)
    : undefined;

/** Maps `xstate.after.timeout.door.open` to `after timeout`, and `xstate.done.actor.poll` to `poll done`. */
const causeOf = (eventType: string, node: AnyStateNode): string => {
  if (eventType === '') return 'always';
  const delay = delayOf(eventType, node);
  if (delay !== undefined) return `after ${delay}`;
  const [, end, actor] = /^xstate\.(done|error)\.actor\.(.+)$/.exec(eventType) ?? [];
  if (actor !== undefined) return `${actor} ${end === 'done' ? 'done' : 'failed'}`;
  return eventType;
};

const guardOf = ({ guard }: AnyTransitionDefinition): string => {
  const type = typeof guard === 'object' ? guard.type : guard;
  return type === undefined ? '' : ` [${String(type)}]`;
};

const nameOf = (transition: AnyTransitionDefinition): string => {
  const { source, target, eventType } = transition;
  const to = target === undefined ? '' : ` → ${target.map(pathOf).join(', ')}`;
  return `${pathOf(source) || 'anywhere'}: ${causeOf(String(eventType), source)}${guardOf(transition)}${to}`;
};

/** Returns every transition: on events, delays, task results and wildcards, and eventless ones. */
export const transitionsOf = (machine: AnyStateMachine): readonly Part<AnyTransitionDefinition>[] =>
  within(machine.root).flatMap((node) =>
    [...[...node.transitions.values()].flat(), ...(node.always ?? [])].map((part) => ({ name: nameOf(part), part })),
  );

// ── Named implementations ──

/** Names of actions, guards, actors and delays. */
export interface Named {
  readonly actions: ReadonlySet<string>;
  readonly guards: ReadonlySet<string>;
  readonly actors: ReadonlySet<string>;
  readonly delays: ReadonlySet<string>;
}

/** Skips XState's built-in actions for delays, because the machine does not have to provide them. */
const typeOf = (part: unknown): readonly string[] => {
  const type = typeof part === 'string' ? part : (part as { readonly type?: unknown } | undefined)?.type;
  return typeof type === 'string' && !type.startsWith('xstate.') ? [type] : [];
};

/** Returns the implementations that the states and transitions refer to. */
export const usedNames = (machine: AnyStateMachine): Named => {
  const nodes = within(machine.root);
  const transitions = transitionsOf(machine).map(({ part }) => part);
  const actions = [
    ...nodes.flatMap(({ entry, exit }) => [...entry, ...exit]),
    ...transitions.flatMap((t) => t.actions),
  ];
  return {
    actions: new Set(actions.flatMap(typeOf)),
    guards: new Set(transitions.flatMap(({ guard }) => typeOf(guard))),
    actors: new Set(nodes.flatMap(({ invoke }) => invoke.map(({ src }) => String(src)))),
    delays: new Set(nodes.flatMap(({ after }) => after.map(({ delay }) => String(delay)))),
  };
};

/** Returns the implementations that were passed to `setup`. */
export const providedNames = ({ implementations }: AnyStateMachine): Named => {
  const keys = (parts: object): ReadonlySet<string> => new Set(Object.keys(parts));
  const { actions, guards, actors, delays } = implementations;
  return { actions: keys(actions), guards: keys(guards), actors: keys(actors), delays: keys(delays) };
};
