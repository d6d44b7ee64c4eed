/**
 * Lists the timers (`after`) and invokes that states declare, so that stored ones can be recognised after the machine
 * was edited. XState derives their ids from delays, positions and state ids, all of which an edit can change. A stored
 * timer or child therefore also has an *origin*: the signature (a short checksum) of its delay or logic, the signature
 * of its transitions, and the path of its state.
 */
import type { AnyStateMachine, AnyStateNode, AnyTransitionDefinition } from 'xstate';
import { isMachine, stateNodesOf } from '../definition/machineNames.ts';
import { isTaskLogic } from '../machine/taskLogic.ts';
import { builtInActionOf } from '../machine/xstatePrivate.ts';
import { findLogic, isInlineSource, originalOf } from '../state/actorSources.ts';
import {
  inlineFunctionSignature,
  inlineMachineMarker,
  machineSignature,
  signatureLength,
  signatureOf,
  transitionsSignature,
} from './signature.ts';

export interface Origin {
  /** The signature of the delay or the logic. */
  readonly name: string;
  /** The signature of the transitions. */
  readonly handlers: string;
  readonly path: string;
}

export interface Declaration extends Origin {
  readonly kind: 'timer' | 'invoke';
  /** The event type of a timer, or the id of an invoked child. */
  readonly id: string;
  /** The delay, or the name of the logic. */
  readonly source: string;
  /** The stored form of the origin. */
  readonly origin: string;
  /**
   * Whether this timer or invoke always exits its state when it completes. An actor in that state must then still be
   * waiting for it.
   */
  readonly exitsState: boolean;
  /** Whether the transitions mention a state, an action or a field. Only then does their signature identify anything. */
  readonly hasNamedHandlers: boolean;
  /** For an invoke with an `onDone`, the signature that its transitions would have if there were none. */
  readonly unhandledSignature?: string | undefined;
  /** For an inline function, what its signature is computed from. */
  readonly inlineFunction?: { readonly isTask: boolean; readonly targets: readonly AnyStateNode[] } | undefined;
  readonly systemId?: string | undefined;
  readonly syncSnapshot?: boolean;
}

export const parseOrigin = (origin: string): Origin => ({
  name: origin.slice(0, signatureLength),
  handlers: origin.slice(signatureLength, 2 * signatureLength),
  path: origin.slice(2 * signatureLength),
});

const collectDeclarations = (node: AnyStateNode): readonly Declaration[] => {
  const path = node.path.join('.');
  const transitionsOn = (type: string): readonly AnyTransitionDefinition[] => node.transitions.get(type) ?? [];
  const createOrigin = (name: string, handlers: string) => ({ name, handlers, path, origin: name + handlers + path });
  const delays = new Map(node.after.map(({ eventType, delay }) => [eventType, String(delay)]));
  const timers = [...delays].map(([id, source]) => ({
    kind: 'timer' as const,
    id,
    source,
    ...createOrigin(signatureOf(source), transitionsSignature(transitionsOn(id))),
    exitsState: alwaysExitsState(node, transitionsOn(id)),
    hasNamedHandlers: transitionsOn(id).some(mentionsName) || transitionsOn(id).every(doesNothing),
  }));
  const invokes = node.invoke.map(({ id, src, input, systemId, onSnapshot }) => {
    const source = String(src);
    const inlineLogic = isInlineSource(source) ? findLogic(node.machine, source) : undefined;
    const onDone = transitionsOn(`xstate.done.actor.${id}`);
    const transitions = [...onDone, ...transitionsOn(`xstate.error.actor.${id}`)];
    const targets = transitions.flatMap(({ target = [] }) => target);
    const inlineFunction =
      inlineLogic === undefined || isMachine(inlineLogic) ? undefined : { isTask: isTaskLogic(inlineLogic), targets };
    const logicName = isMachine(inlineLogic)
      ? inlineMachineMarker + machineSignature(inlineLogic).slice(1)
      : signatureOf(source);
    const targetKeys = targets.map(({ key }) => key);
    const name = inlineFunction ? inlineFunctionSignature(inlineFunction.isTask, targetKeys) : logicName;
    return {
      kind: 'invoke' as const,
      id,
      source,
      ...createOrigin(name, transitionsSignature(transitions, input)),
      exitsState: alwaysExitsState(node, onDone),
      hasNamedHandlers: transitions.some(mentionsName),
      unhandledSignature: onDone.length === 0 ? undefined : transitionsSignature([], input),
      inlineFunction,
      systemId,
      syncSnapshot: onSnapshot !== undefined,
    };
  });
  return [...timers, ...invokes];
};

const isNamedAction = (action: unknown): boolean => {
  const { assignment, event } = builtInActionOf(action) ?? {};
  return typeof action !== 'function' || typeof (assignment ?? event) === 'object';
};

/** A timer without any effect cannot be mistaken for one that does something else. */
const doesNothing = ({ target, actions }: AnyTransitionDefinition): boolean =>
  target === undefined && actions.length === 0;

const mentionsName = ({ target, actions }: AnyTransitionDefinition): boolean =>
  target !== undefined || actions.some(isNamedAction);

/** Whether one of these transitions is certain to be taken, and each of them leaves the state. */
export const alwaysExitsState = (node: AnyStateNode, branches: readonly AnyTransitionDefinition[]): boolean =>
  branches.some(({ guard }) => guard === undefined) &&
  branches.every(({ target = [] }) => target.some((state) => !stateNodesOf(node).includes(state)));

const declarationsCache = new WeakMap<AnyStateMachine, ReadonlyMap<string, readonly Declaration[]>>();
const noDeclarations: readonly Declaration[] = [];

const declarationsByState = (machine: AnyStateMachine): ReadonlyMap<string, readonly Declaration[]> => {
  const cached = declarationsCache.get(machine);
  if (cached !== undefined) return cached;
  const states = stateNodesOf(originalOf(machine).root).map((node) => [node.id, collectDeclarations(node)] as const);
  const byState = new Map(states.filter(([, stateDeclarations]) => stateDeclarations.length > 0));
  declarationsCache.set(machine, byState);
  return byState;
};

/** Returns the timers and invokes that these states declare. This runs after every event, so it avoids allocations. */
export const declarationsOf = (machine: AnyStateMachine, states: readonly AnyStateNode[]): readonly Declaration[] => {
  const byState = declarationsByState(machine);
  let declarations = noDeclarations;
  for (const { id } of states) {
    const stateDeclarations = byState.get(id);
    if (stateDeclarations !== undefined)
      declarations = declarations.length === 0 ? stateDeclarations : [...declarations, ...stateDeclarations];
  }
  return declarations;
};
