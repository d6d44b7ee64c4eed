/**
 * The result of a durable actor that has reached its final state, so that no later process runs the workflow again.
 *
 * Format: the entry `actor.<id>.done` of the store holds `{value, context, output, version, fields}`, encoded as
 * values.ts describes.
 */

import type { Store } from '../../../storage/store.ts';
import type { ChildHandle, ChildHooks } from '../child/child.ts';
import type { AnyDefinition } from '../definition/define.ts';
import { fieldsSignatureOf } from '../evolution/initialContext.ts';
import { matchFinalState, type StoredFinalState } from '../evolution/matchStored.ts';
import { taskKeysSuffix } from '../evolution/taskKeys.ts';
import type { CompletionPolicy } from '../machine/persistedState.ts';
import { type MachineView, storedStateToView, type VisibleState } from '../machine/view.ts';
import { withoutLiveRefs } from './actorRefs.ts';
import { decodeState } from './values.ts';

export const finishedKey = (id: string): string => `actor.${id}.done`;

/** Returns the parts of a final state that are stored. */
export const finalStateOf = ({ durable }: AnyDefinition, { value, context, output }: MachineView): VisibleState => {
  const { except = [] } = durable ?? {};
  const fields = Object.entries(context as object).filter(([field]) => !except.includes(field));
  return withoutLiveRefs({ value, context: Object.fromEntries(fields), ...(output !== undefined && { output }) });
};

/** Returns what is stored with a final state, so that a later definition can migrate it. */
export const versionOf = ({ machine, durable }: AnyDefinition): Pick<StoredFinalState, 'version' | 'fields'> => ({
  version: durable?.version,
  fields: fieldsSignatureOf(machine, durable?.except),
});

/** @param stored a decoded `StoredFinalState` */
export const finalViewOf = (definition: AnyDefinition, stored: unknown): MachineView =>
  storedStateToView(definition.machine, matchFinalState(definition, stored as StoredFinalState).state, 'done');

export const withoutOutput = ({ value, context }: VisibleState): VisibleState => ({ value, context });

/**
 * Tries to store each state in turn until one succeeds. Returns the first state's error if a fallback was used.
 * @throws the last error if no state can be stored
 */
export const storeWithFallbacks = (
  [state, ...fallbacks]: readonly VisibleState[],
  store: (state: VisibleState) => void,
): unknown => {
  try {
    if (state !== undefined) store(state);
    return undefined;
  } catch (error) {
    if (fallbacks.length === 0) throw error;
    storeWithFallbacks(fallbacks, store);
    return error;
  }
};

/** The dead letter for a result that could not be stored. */
export const lostOutputEvent = (error: unknown) => ({ type: 'isochron.output', error });

/** Returns an actor's final state, or undefined if it has not finished. */
export const readFinalView = (store: Store, id: string, definition: AnyDefinition): MachineView | undefined => {
  const stored = definition.durable && store.get(finishedKey(id));
  return stored ? finalViewOf(definition, decodeState(stored)) : undefined;
};

/**
 * Stores the final state of an actor that finished while it was `permanent`, which was the default up to release 0.10.
 * Such a run deletes its state and stores no result, so only the idempotency keys of its tasks can reveal it.
 */
const markFinishedRun = (store: Store, id: string, definition: AnyDefinition): void => {
  const key = `actor.${id}`;
  if (store.get(key + taskKeysSuffix) === undefined) return;
  const keys = store.keys(key);
  if ([key, finishedKey(id), `${key}.rejected`].some((other) => keys.includes(other))) return;
  const [finalState, ...others] = Object.values(definition.machine.states).filter(({ type }) => type === 'final');
  const value = finalState !== undefined && others.length === 0 ? finalState.key : {};
  store.put(finishedKey(id), { value, context: {}, version: definition.durable?.version ?? 0 });
};

/**
 * Must be called before a durable actor starts. If the actor has already finished and must not run again, returns a
 * stub child that exits at once.
 */
export const applyCompletionPolicy = (
  definition: AnyDefinition,
  { id, store, completion }: { readonly id: string; readonly store: Store; readonly completion: CompletionPolicy },
  hooks: ChildHooks,
): ChildHandle | undefined => {
  if (completion === 'keep' && definition.durable !== undefined) markFinishedRun(store, id, definition);
  const view = readFinalView(store, id, definition);
  if (view === undefined) return undefined;
  if (completion !== 'keep') {
    // Delete the running state too. It still exists if the process died right after storing the result.
    store.delete(`actor.${id}`);
    store.delete(`actor.${id}${taskKeysSuffix}`);
    store.delete(finishedKey(id));
    return undefined;
  }
  const exit = (): void => hooks.exited({ type: 'normal' });
  return {
    id,
    view: () => ({ state: 'done', mailbox: 0, isolation: 'inline', pid: null }),
    start: exit,
    stop: exit,
    kill: exit,
  };
};
