/** Reads a singleton's state from its stored entries, without its machine. */
import type { Store } from '../../../storage/store.ts';
import type { AnyDefinition } from '../../core/definition/define.ts';
import type { PersistedState } from '../../core/machine/persistedState.ts';
import { type MachineView, storedStateToView } from '../../core/machine/view.ts';
import { readFinalView } from '../../core/state/finished.ts';
import { decodeState } from '../../core/state/values.ts';

export interface CommittedState {
  readonly state: PersistedState | undefined;
  /** Undefined if the singleton has not stored a state yet. */
  readonly view: MachineView | undefined;
}

export const readCommittedState = (store: Store, id: string, definition: AnyDefinition): CommittedState => {
  const { state } = (store.get(`actor.${id}`) ?? {}) as { readonly state?: PersistedState };
  const view =
    readFinalView(store, id, definition) ??
    (state && storedStateToView(definition.machine, decodeState(state), 'active'));
  return { state, view };
};
