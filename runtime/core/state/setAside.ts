/**
 * An archive of the states that an actor could not resume from, kept for a rollback or a migration.
 *
 * Format: `actor.<id>.rejected` holds the newest `SetAsideState`. `actor.<id>.rejected.earlier` lists older states that
 * may still be recovered, oldest first. Releases up to 0.5 ignore that list, and write neither `isRecoverable` nor
 * `isOriginal`.
 */
import { serialize } from 'node:v8';
import type { Store, StoreValue } from '../../../storage/store.ts';

export type SetAsideState = {
  /** The reason why the state was rejected. */
  readonly why: string;
  readonly atMs: number;
  /** The entry `{version, state}`, or null if it was damaged. */
  readonly stored: StoreValue;
  /** Whether another version of the definition may be able to resume from this state. */
  readonly isRecoverable?: boolean;
  /** Whether the actor had to abandon this state and start from scratch. A rollback then restores this state. */
  readonly isOriginal?: boolean;
};

/**
 * Releases up to 0.4 rejected a state if an interrupted task had no `onError`. This matches the reason that they
 * stored.
 */
const interruptedPattern = /was interrupted when its actor ended/;
/**
 * The size limit for the older states. A singleton writes all its entries in each commit, which must fit into one
 * message.
 */
const olderStatesBytesMax = 256_000;
const earlierStatesMax = 8;

export const isRecoverable = (state: SetAsideState): boolean =>
  state.isRecoverable ?? interruptedPattern.test(state.why);

/** Returns the states that were set aside from the entry `key`, oldest first. */
export const readSetAside = (store: Store, key: string): readonly SetAsideState[] =>
  [store.get(`${key}.rejected.earlier`) ?? [], store.get(`${key}.rejected`) ?? []].flat() as SetAsideState[];

/** Returns the store entries for the set-aside states, without the oldest states that exceed the limits. */
export const setAsideEntries = (
  key: string,
  earlier: readonly SetAsideState[],
  newest: SetAsideState,
): Record<string, StoreValue> => {
  const retainedStates = earlier.filter(isRecoverable).slice(-earlierStatesMax);
  // Estimate the size with V8's serialiser, because isolated actors do not load the CBOR library.
  while (serialize(retainedStates).length > olderStatesBytesMax) retainedStates.shift();
  return { [`${key}.rejected`]: newest, [`${key}.rejected.earlier`]: retainedStates };
};
