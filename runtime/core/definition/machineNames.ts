/**
 * Extracts the names of a machine's states, events, tags and delays, so that options and queries that mention them can
 * be checked. The functions do this at run time, and the types at compile time.
 */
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

/** Accepts a literal only if it is one of `ValidNames`. A plain `string` is accepted, because only the runtime can check it. */
export type CheckedName<Name extends string, ValidNames> = string extends Name
  ? Name
  : Name extends ValidNames
    ? Name
    : ValidNames;

/**
 * Resolves to `string` while `M` is an unresolved type parameter, so that generic code may pass any name. The compiler
 * cannot evaluate `CheckedName` in such code. For a concrete machine, this type accepts no string literal.
 */
export type AnyNameIfGeneric<M extends AnyStateMachine> = M['config']['context'] & string;

/** Applies the check of `CheckedName` to the keys of an object. */
export type CheckedKeys<Name extends string, ValidNames, Value> = {
  readonly [Key in Name]?: string extends Key ? Value : `${Key}` extends ValidNames ? Value : `unknown name: ${Key}`;
};

/** Whether `T` is `any`. `0 extends 1 & T` is true only in that case, because `1 & any` is `any`. */
export type IsAny<T> = 0 extends 1 & T ? true : false;

/** The fields of a context, including those that only some members of a union have. */
export type FieldNameOf<Context> = Context extends unknown ? keyof Context & string : never;

/** The tags of a machine; any string if it declares none. */
export type TagOf<M> = IsAny<PartsOf<M>['tag']> extends true ? string : PartsOf<M>['tag'];

type DottedPaths<Value> = Value extends string
  ? Value
  : string extends keyof Value
    ? string
    : { [Name in keyof Value & string]-?: Name | `${Name}.${DottedPaths<NonNullable<Value[Name]>>}` }[keyof Value &
        string];

/** The states of a machine as dotted paths, such as `paying` and `paying.card`. */
export type StatePathOf<M extends AnyStateMachine> =
  IsAny<SnapshotFrom<M>['value']> extends true ? string : DottedPaths<SnapshotFrom<M>['value']>;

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
