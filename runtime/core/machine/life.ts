/**
 * A *life* is the existence of one keyed actor, from its creation to its deletion or expiry. Each life has a random
 * number, so that a dead letter or a wait for one actor never reaches a later actor with the same key.
 */
import type { MachineView } from './view.ts';

/**
 * The life that a view shows. It is null for a key without an actor. It is undefined if the view does not say, because
 * it shows no keyed actor, or comes from a process with a release up to 0.11.
 */
export type Life = number | null | undefined;

/** The life of an actor whose record has no number, because a release up to 0.11 has created or rewritten it. */
export const unnumberedLife = 0;

/** @param fraction a random number from 0 up to 1 */
export const createLife = (fraction: number): number => 1 + Math.floor(fraction * (2 ** 32 - 1));

/**
 * Whether the actor with the `earlier` life is gone. An actor can lose its number but never gain one, so only a
 * different number proves that the key has another actor.
 */
export const hasLifeEnded = (earlier: Life, current: Life): boolean =>
  typeof earlier === 'number' && current !== undefined && current !== unnumberedLife && current !== earlier;

const lifeField = Symbol('life');

/** Adds the life to a view. The field is not enumerable, so that it stays out of whatever callers copy or compare. */
export const withLife = (view: MachineView, life: Life): MachineView =>
  life === undefined ? view : Object.defineProperty(view, lifeField, { value: life });

/** @param view is undefined if a read has found no stored actor */
export const lifeOf = (view: (MachineView & { readonly [lifeField]?: Life }) | undefined): Life =>
  view === undefined ? null : view[lifeField];
