/**
 * The state and status of each indexed actor. Many actors share few states, so each state is stored once, with a count
 * of its actors (dictionary encoding). The counts answer a query's `total` without a look at any actor.
 */
import { Column, type RowValues } from '../../../../storage/offHeap/column.ts';
import type { KeyStatus } from '../../../core/messaging/keyedActors.ts';

export interface ActorState {
  /** The state value as JSON. */
  readonly json: string;
  readonly status: KeyStatus;
  readonly hasAbandonedTask: boolean;
}

export interface SharedState extends ActorState {
  readonly id: number;
  readonly value: unknown;
  /** The number of actors in this state. */
  count: number;
}

const nameOf = ({ json, status, hasAbandonedTask }: ActorState): string => `${status} ${hasAbandonedTask} ${json}`;

export class StateColumn implements RowValues {
  readonly #ids = new Column(Uint32Array);
  readonly #statesByName = new Map<string, SharedState>();
  /** The id 0 stands for a row without a state. */
  readonly #statesById: (SharedState | undefined)[] = [undefined];
  readonly #freeIds: number[] = [];

  /** The states that at least one actor is in. */
  get all(): readonly SharedState[] {
    return [...this.#statesByName.values()];
  }

  idAt(row: number): number {
    return this.#ids.get(row);
  }

  get(row: number): SharedState {
    const state = this.#statesById[this.idAt(row)];
    if (state === undefined) throw new RangeError(`the query index has no row ${row}`);
    return state;
  }

  set(row: number, state: ActorState): void {
    const sharedState = this.#statesByName.get(nameOf(state)) ?? this.#add(state);
    sharedState.count++;
    this.#release(row);
    this.#ids.set(row, sharedState.id);
  }

  swapRemove(row: number, lastRow: number): void {
    this.#release(row);
    this.#ids.swapRemove(row, lastRow);
  }

  #add(state: ActorState): SharedState {
    const id = this.#freeIds.pop() ?? this.#statesById.length;
    const sharedState = { ...state, id, value: JSON.parse(state.json), count: 0 };
    this.#statesById[id] = sharedState;
    this.#statesByName.set(nameOf(state), sharedState);
    return sharedState;
  }

  #release(row: number): void {
    const state = this.#statesById[this.idAt(row)];
    if (state === undefined || --state.count > 0) return;
    this.#statesByName.delete(nameOf(state));
    this.#statesById[state.id] = undefined;
    this.#freeIds.push(state.id);
  }
}
