/** The names in a machine that a definition or a query may refer to, at run time and for the type checker. */
import type { AnyStateMachine, AnyStateNode, EventFromLogic, SnapshotFrom, StateMachine } from 'xstate';

/** Returns a state node and all its descendants. */
export const stateNodesOf = (node: AnyStateNode): readonly AnyStateNode[] => [
  node,
  ...Object.values(node.states).flatMap(stateNodesOf),
];

/**
 * Returns a machine's event types. Unlike `machine.events`, it includes empty transitions such as `on: { remind: {} }`.
 */
export const eventTypesOf = ({ root }: AnyStateMachine): readonly string[] => [
  ...new Set(stateNodesOf(root).flatMap(({ transitions }) => [...transitions.keys()])),
];

const eventTypeCache = new WeakMap<AnyStateMachine, ReadonlySet<string>>();

/** Whether any state has a transition for this event type, possibly through a wildcard. */
export const hasEventType = (machine: AnyStateMachine, type: string): boolean => {
  const eventTypes = eventTypeCache.get(machine) ?? new Set(eventTypesOf(machine));
  eventTypeCache.set(machine, eventTypes);
  return (
    eventTypes.has(type) ||
    [...eventTypes].some((name) => name.endsWith('*') && `${type}.`.startsWith(name.slice(0, -1)))
  );
};

const eventlessCache = new WeakMap<AnyStateMachine, boolean>();

export const hasEventlessTransitions = (machine: AnyStateMachine): boolean => {
  if (!eventlessCache.has(machine))
    eventlessCache.set(
      machine,
      stateNodesOf(machine.root).some(({ always }) => always !== undefined),
    );
  return eventlessCache.get(machine) === true;
};

export const isMachine = (logic: unknown): logic is AnyStateMachine =>
  typeof (logic as { readonly provide?: unknown } | undefined)?.provide === 'function';

/** Returns a machine and all the child machines that it registers or invokes, at any depth. */
export const withChildMachines = (machine: AnyStateMachine): ReadonlySet<AnyStateMachine> => {
  const machines = new Set([machine]);
  for (const { implementations, root } of machines) {
    const inline = stateNodesOf(root).flatMap(({ config }) => [config.invoke ?? []].flat().map(({ src }) => src));
    for (const logic of [...Object.values(implementations.actors), ...inline])
      if (isMachine(logic)) machines.add(logic);
  }
  return machines;
};

// ── Types ───────────────────────────────────────────────────────────────────

/** The actions, actors, delays and tags that a machine declares. */
export type PartsOf<M> =
  M extends StateMachine<
    infer _C,
    infer _E,
    infer _Ch,
    infer TActor,
    infer TAction,
    infer _G,
    infer TDelay,
    infer _V,
    infer TTag,
    infer _I,
    infer _O,
    infer _Em,
    infer _M,
    infer _S,
    infer _TM
  >
    ? { readonly action: TAction; readonly actor: TActor; readonly delay: TDelay; readonly tag: TTag }
    : never;

/** Accepts a literal only if it is one of `Known`. A plain `string` is accepted, because only the runtime can check it. */
export type CheckedName<Given extends string, Known> = string extends Given
  ? Given
  : Given extends Known
    ? Given
    : Known;

/**
 * Evaluates to `string` inside a function that is generic over the machine, and matches no literal for a concrete
 * machine. This works because the compiler resolves a property through a type parameter's constraint, whereas it cannot
 * evaluate `CheckedName` for a type parameter.
 */
export type AnyNameIfGeneric<M extends AnyStateMachine> = M['config']['context'] & string;

/** Applies the check of `CheckedName` to the keys of an object. */
export type CheckedKeys<Given extends string, Known, Value> = {
  readonly [Key in Given]?: string extends Key ? Value : `${Key}` extends Known ? Value : `unknown name: ${Key}`;
};

export type IsAny<T> = 0 extends 1 & T ? true : false;

/** The tags of a machine; any string if it declares none. */
export type TagOf<M> = IsAny<PartsOf<M>['tag']> extends true ? string : PartsOf<M>['tag'];

type PathsIn<Value> = Value extends string
  ? Value
  : string extends keyof Value
    ? string
    : { [Name in keyof Value & string]-?: Name | `${Name}.${PathsIn<NonNullable<Value[Name]>>}` }[keyof Value & string];

/** The states of a machine as dotted paths, such as `paying` and `paying.card`. */
export type StatePathOf<M extends AnyStateMachine> =
  IsAny<SnapshotFrom<M>['value']> extends true ? string : PathsIn<SnapshotFrom<M>['value']>;

export type ChildMachinesOf<M> = PartsOf<M>['actor'] extends infer Actor
  ? Actor extends { readonly logic: infer Logic extends AnyStateMachine }
    ? Logic
    : never
  : never;

/** A machine and its registered child machines, three levels deep. */
type WithChildMachines<M> = M | ChildMachinesOf<M> | ChildMachinesOf<ChildMachinesOf<M>>;

/** The names under which a machine and its child machines register actors. */
export type ActorNameOf<M> = PartsOf<WithChildMachines<M>>['actor'] extends infer Actor
  ? Actor extends { readonly src: infer Name }
    ? Name
    : never
  : never;

/** The keys of `restore.delays`: a named delay, a number of milliseconds, the type of a delayed event, or `*`. */
export type DelayNameOf<M> =
  | '*'
  | `${number}`
  | PartsOf<WithChildMachines<M>>['delay']
  | (WithChildMachines<M> extends infer Member extends AnyStateMachine ? EventFromLogic<Member>['type'] : never);
