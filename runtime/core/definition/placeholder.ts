/**
 * Placeholders are effects that a statechart names and `defineActor` implements. An unimplemented placeholder throws a
 * specific error, because `onError` would otherwise make it look like an ordinary failure.
 */
import type { CallbackActorLogic, EventObject, PromiseActorLogic } from 'xstate';
import { fromCallback, fromPromise } from '../machine/xstate.ts';

/**
 * An `action` is fire-and-forget, a `task` completes with a result, and an `activity` runs as long as its state is
 * active.
 */
export type PlaceholderKind = 'action' | 'task' | 'activity';

const placeholderBrand: unique symbol = Symbol('placeholder');

/** A brand that distinguishes placeholders from implemented parts, and tasks from activities. */
export interface Placeholder<Kind extends PlaceholderKind> {
  readonly [placeholderBrand]: Kind;
}

export const brandPlaceholder = <Kind extends PlaceholderKind, T extends object>(
  kind: Kind,
  part: T,
): T & Placeholder<Kind> => Object.assign(part, { [placeholderBrand]: kind });

const throwNotImplemented = (): never => {
  throw new Error('unprovided effect: define the actor with defineActor()');
};

/** Returns the kind of placeholder, or undefined for an action or actor that is already implemented. */
export const placeholderKind = (part: unknown): PlaceholderKind | undefined =>
  (part as Partial<Placeholder<PlaceholderKind>> | null | undefined)?.[placeholderBrand];

/** Declares a fire-and-forget action for `setup({ actions })`. Implement it in `effects` as `(params) => void`. */
export const action = <Params = undefined>(): ((args: unknown, params: Params) => void) =>
  brandPlaceholder('action', () => throwNotImplemented());

/**
 * Declares an invoked task for `setup({ actors })`. Implement it in `effects` as `(input, signal) => Promise<Output>`.
 * Leaving the invoking state aborts the signal.
 */
export const task = <Output, Input = undefined>(): PromiseActorLogic<Output, Input> & Placeholder<'task'> =>
  brandPlaceholder('task', fromPromise<Output, Input>(throwNotImplemented));

/**
 * Declares an activity for `setup({ actors })`, which runs as long as its state is active. Implement it in `effects` as
 * `(input, signal, send) => void`, where `send` delivers events to the machine. Leaving the state aborts the signal.
 */
export const activity = <Input = undefined>(): CallbackActorLogic<EventObject, Input> & Placeholder<'activity'> =>
  brandPlaceholder('activity', fromCallback<EventObject, Input>(throwNotImplemented));
