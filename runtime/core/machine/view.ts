/** The state of an actor as callers see it, whether it comes from a running machine, another thread or a store. */
import type { AnyStateMachine, OutputFrom, SnapshotFrom, StateValue } from 'xstate';
import type { AnyNameIfGeneric, CheckedName, StatePathOf, TagOf } from '../definition/machineNames.ts';
import { matchesState } from './xstate.ts';

/** The public part of a machine snapshot, without its generics. */
export interface MachineView {
  /** The status is `done` once the machine has reached a final state. */
  readonly status: 'active' | 'done' | 'error' | 'stopped';
  /** The machine's state value. */
  readonly value: unknown;
  /** The machine's context. */
  readonly context: unknown;
  /** The tags of the active states. */
  readonly tags: ReadonlySet<string>;
  /** The `output` of the machine, once its status is `done`. */
  readonly output?: unknown;
  /** The error that the machine failed with, if its status is `error`. */
  readonly error: unknown;
  /** For a keyed actor, a counter that increases with each stored state. */
  readonly version?: number;
}

/** The tags of the active states. The compiler checks a tag that is written as a literal. */
interface Tags<M extends AnyStateMachine> extends ReadonlySet<string> {
  has<Tag extends string>(tag: CheckedName<Tag, TagOf<M>> | AnyNameIfGeneric<M>): boolean;
}

/** A snapshot of an actor's machine. It has the same shape for inline, thread and process isolation. */
export interface View<M extends AnyStateMachine = AnyStateMachine> {
  /** The status is `done` once the machine has reached a final state. */
  readonly status: 'active' | 'done' | 'error' | 'stopped';
  /** The state value, such as `'paid'` or `{ paying: 'card' }`. */
  readonly value: SnapshotFrom<M>['value'];
  /** The machine's context. */
  readonly context: SnapshotFrom<M>['context'];
  /** The tags of the active states. */
  readonly tags: Tags<M>;
  /** The `output` of the machine, once its status is `done`. */
  readonly output?: OutputFrom<M> | undefined;
  /** For a keyed actor, a counter that increases with each stored state. Deleting the actor may reset the counter. */
  readonly version?: number;
  /** Whether the machine is in this state or in one of its substates: `'paying'`, `'paying.card'` or `{ paying: 'card' }`. */
  matches<State extends string>(
    state:
      | CheckedName<State, StatePathOf<M>>
      | AnyNameIfGeneric<M>
      | Exclude<Parameters<SnapshotFrom<M>['matches']>[0], string>,
  ): boolean;
}

/**
 * Selects the parts of a state that remote callers see, without modifying the view. `audience` is the role returned by
 * the HTTP handler's `authorize`, and is undefined for NATS callers. If the result omits `value` or `tags`, the
 * originals are shown. If it omits `output`, the output is hidden.
 */
export type Projection<M extends AnyStateMachine = AnyStateMachine> = (
  view: View<M>,
  audience: string | undefined,
) => {
  readonly context: unknown;
  readonly output?: unknown;
  readonly value?: StateValue;
  readonly tags?: ReadonlySet<string> | readonly string[];
};

/** Adds `matches` as a non-enumerable property, so that a view can still be cloned, compared and serialised. */
export const publicView = <M extends AnyStateMachine>(view: MachineView): View<M> => {
  if (!('matches' in view)) {
    const matches = (state: StateValue): boolean => matchesState(state, view.value as StateValue);
    Object.defineProperty(view, 'matches', { value: matches });
  }
  return view as unknown as View<M>;
};

/** The parts of a state that callers can see. */
export interface VisibleState {
  readonly value: unknown;
  readonly context: unknown;
  readonly output?: unknown;
}

/** Returns the view of a stored state without starting its machine. */
export const storedStateToView = (
  machine: AnyStateMachine,
  { value, context, output }: VisibleState,
  status: 'active' | 'done',
): MachineView => {
  const view = { status, value, context, ...(output !== undefined && { output }), error: undefined };
  try {
    return { ...view, tags: machine.resolveState({ value, context } as never).tags };
  } catch {
    // The state belongs to another version of the machine. It is still shown, without tags.
    return { ...view, tags: new Set() };
  }
};
