/** Refuses the parts of a definition that could otherwise lose or repeat a side effect, or compute a wrong state. */
import type { AnyStateMachine, AnyStateNode } from 'xstate';
import { DefinitionError } from '../../options/definitionError.ts';
import { actionNameOf, actionsOf } from '../evolution/machineActions.ts';
import { findJobLogic } from '../machine/taskLogic.ts';
import { builtInActionOf, operandsOf, transitionsOf } from '../machine/xstatePrivate.ts';
import { findLogic, isInlineSource, machinesWithin, taskNamesOf } from '../state/actorSources.ts';
import { stateNodesOf } from './machineNames.ts';
import { isAsyncFunction, mustBeSynchronous } from './synchronous.ts';

/** @throws DefinitionError if the machine has a task. Call it for a definition without `restore.idempotent`. */
export const requireNoTasks = (actor: string, machine: AnyStateMachine): void => {
  const names = taskNamesOf(machine, (logic) => findJobLogic(logic) === undefined);
  if (names.length === 0) return;
  const list = [...new Set(names)].map((name) => `'${name}'`).join(', ');
  throw new DefinitionError(
    actor,
    'restore.idempotent',
    `is required, because a restart can interrupt a task (${list}). Write one of these:
  restore: { idempotent: ${names.some(isInlineSource) ? 'true' : `[${list}]`} } // It runs again. List only the tasks that are safe to run twice.
  restore: { idempotent: [] } // It never runs twice: it takes \`onError\` with an unknown outcome, or becomes a dead letter.`,
  );
};

/** @throws DefinitionError if `durable.index` lists a name by which no query could find an actor */
export const requireIndexableFields = (actor: string, { config }: AnyStateMachine, index: readonly string[]): void => {
  for (const name of index) {
    if (typeof config.context === 'object' ? Object.hasOwn(config.context ?? {}, name) : !name.includes('.')) continue;
    const problem = name.includes('.')
      ? 'is a path. Only top-level fields can be indexed, so copy the value into one'
      : `is not a field of the initial context. Correct the name, or list an optional field there as \`${name}: undefined\``;
    throw new DefinitionError(actor, 'durable.index', `lists '${name}', which ${problem}`);
  }
};

const unimplementedError = (actor: string, part: string): DefinitionError =>
  new DefinitionError(
    actor,
    'machine',
    `uses ${part}, but does not implement it. Correct the name, or add it to setup()`,
  );

const requireActor = (actor: string, machine: AnyStateMachine, src: unknown): void => {
  if (typeof src === 'string' && findLogic(machine, src) === undefined)
    throw unimplementedError(actor, `the actor '${src}'`);
};

/** @throws DefinitionError if the machine does not implement this action, or the actor that the action spawns */
export const requireAction = (actor: string, machine: AnyStateMachine, action: unknown): void => {
  const name = actionNameOf(action);
  if (name !== undefined && machine.implementations.actions[name] === undefined)
    throw unimplementedError(actor, `the action '${name}'`);
  requireActor(actor, machine, builtInActionOf(action)?.src);
};

const transitionKeys = ['target', 'guard', 'actions', 'reenter', 'description', 'meta'];

/**
 * @throws DefinitionError for a name without an implementation, or an unknown key of a transition. XState would skip the
 * action, never start the actor, or take the transition without its guard.
 */
export const requireKnownNames = (actor: string, machine: AnyStateMachine): void => {
  for (const member of machinesWithin(machine)) {
    for (const action of actionsOf(member)) requireAction(actor, member, action);
    for (const node of stateNodesOf(member.root)) {
      for (const { src } of node.invoke) requireActor(actor, member, src);
      const key = declaredTransitionKeysOf(node).find((name) => !transitionKeys.includes(name));
      if (key === undefined) continue;
      const problem = `has a transition in '${node.id}' with the key '${key}', which XState 5 ignores`;
      throw new DefinitionError(actor, 'machine', `${problem}. Use only ${transitionKeys.join(', ')}`);
    }
  }
};

/** XState adds its own keys to the transitions that it builds, so these are read from the state's configuration. */
const declaredTransitionKeysOf = ({ config }: AnyStateNode): readonly string[] =>
  [
    ...Object.values({ ...config.on }),
    ...Object.values({ ...config.after }),
    ...[config.invoke ?? []].flat().flatMap(({ onDone, onError, onSnapshot }) => [onDone, onError, onSnapshot]),
    config.initial,
    config.always,
    config.onDone,
    config.route,
  ]
    .flat()
    .flatMap((transition) => (typeof transition === 'object' ? Object.keys({ ...transition }) : []));

export const asyncActionError = (actor: string, field: string, name: string): DefinitionError =>
  new DefinitionError(
    actor,
    field,
    `has an async action ('${name}'), which a durable actor can neither await nor retry. Invoke it as a task instead: invoke: { src: fromPromise(…) }`,
  );

/** @throws DefinitionError if the machine or one of its child machines has an `async` action */
export const requireSynchronousActions = (actor: string, machine: AnyStateMachine): void => {
  for (const member of machinesWithin(machine))
    for (const action of actionsOf(member)) {
      if (![action, builtInActionOf(action)?.collect].some(isAsyncFunction)) continue;
      const [name] = Object.entries(member.implementations.actions).find(([, named]) => named === action) ?? [];
      throw asyncActionError(actor, 'machine', name ?? ((action as () => unknown).name || 'inline'));
    }
};

const isAsyncGuard = (guard: unknown): boolean => isAsyncFunction(guard) || operandsOf(guard).some(isAsyncGuard);

/** @throws DefinitionError if the machine or one of its child machines has an `async` guard, `assign` or `context` */
export const requireSynchronousResults = (actor: string, machine: AnyStateMachine): void => {
  const refusal = (part: string) => new DefinitionError(actor, 'machine', `has ${part}, which ${mustBeSynchronous}`);
  for (const member of machinesWithin(machine)) {
    const transitions = stateNodesOf(member.root).flatMap(transitionsOf);
    const guards = [...Object.values(member.implementations.guards), ...transitions.map(({ guard }) => guard)];
    if (guards.some(isAsyncGuard)) throw refusal('an async guard');
    if (isAsyncFunction(member.config.context)) throw refusal('an async `context`');
    if (actionsOf(member).some((action) => isAsyncFunction(builtInActionOf(action)?.assignment)))
      throw refusal('an async `assign`');
  }
};
