/**
 * Queries keyed actors by their key, state and context fields. The index lives in the memory of the querying process. It is
 * built from the stored records on the first query, and each later query updates it. It therefore needs no writes,
 * covers states that predate it, and cannot stay out of date.
 *
 * Trade-off: it takes about 300 bytes for each actor, and the first query waits until all records have been read.
 */
import { isDeepStrictEqual } from 'node:util';
import { isPathActive } from '../../../../protocol/supervisor/withoutSchemas.ts';
import type { RecordVisitor } from '../../../../storage/actorStorage.ts';
import { isPageToken } from '../../../../storage/tokens.ts';
import type { AnyDefinition } from '../../../core/definition/define.ts';
import { matchesState } from '../../../core/machine/xstate.ts';
import type { KeyedActorSummary, KeyStatus, KeysPage, KeysQuery } from '../../../core/messaging/keyedActors.ts';
import { DefinitionError } from '../../../options/definitionError.ts';
import { warnAboutImpossibleFilters } from './impossibleFilters.ts';
import { isDetailedJobState, type JobIndex } from './jobIndex.ts';
import { createListReader, type ListedActor } from './storedActor.ts';

const defaultLimit = 1_000;

export class KeyIndex implements RecordVisitor {
  readonly #definition: AnyDefinition;
  readonly #jobs: JobIndex | undefined;
  readonly #readSummary: ReturnType<typeof createListReader>;
  /** The actors by token, which is the escaped key under which a record is stored. */
  readonly #byToken = new Map<string, KeyedActorSummary>();
  /** Removed actors that are still in the sorted list. */
  readonly #removedActors = new Set<KeyedActorSummary>();
  /** The actors in key order. The list is sorted lazily. */
  #sortedActors: KeyedActorSummary[] = [];
  #isSorted = true;
  readonly #keysWithAbandonedTask = new Set<string>();
  /** The actors that have a dead letter from their own timer, schedule or task. */
  keysWithInternalLetter: ReadonlySet<string> = new Set();

  constructor(definition: AnyDefinition, jobs?: JobIndex) {
    this.#jobs = jobs;
    this.#definition = definition;
    this.#readSummary = createListReader(definition);
  }

  /** Called by a scan for each stored record. The pages that belong to a record are not actors, and are skipped. */
  set(token: string, data: Uint8Array): void {
    if (isPageToken(token)) return;
    const listedActor = this.#summarize(token, data);
    const indexedActor = this.#byToken.get(token);
    if (listedActor === undefined) {
      this.remove(token);
      return;
    }
    const { hasAbandonedTask, ...actor } = listedActor;
    if (actor.status === 'unreadable') this.#jobs?.remove(token);
    else this.#jobs?.set(token, data);
    if (hasAbandonedTask) this.#keysWithAbandonedTask.add(actor.key);
    else this.#keysWithAbandonedTask.delete(actor.key);
    if (indexedActor !== undefined) {
      Object.assign(indexedActor, actor);
      return;
    }
    this.#byToken.set(token, actor);
    this.#sortedActors.push(actor);
    this.#isSorted = false;
  }

  remove(token: string): void {
    const indexedActor = this.#byToken.get(token);
    if (indexedActor === undefined) return;
    this.#jobs?.remove(token);
    this.#removedActors.add(indexedActor);
    this.#keysWithAbandonedTask.delete(indexedActor.key);
    this.#byToken.delete(token);
    this.#isSorted = false;
  }

  #summarize(token: string, data: Uint8Array): ListedActor | undefined {
    try {
      return this.#readSummary(token, data);
    } catch {
      // A damaged record is still listed.
      return { key: token, value: null, status: 'unreadable', fields: {}, atMs: undefined };
    }
  }

  /** @throws DefinitionError if a field is not indexed, or if neither the machine nor any stored actor has the state */
  find({ state, status, abandoned, where = {}, search, order, after, limit = defaultLimit }: KeysQuery): KeysPage {
    this.#checkIndexedFields(where);
    this.#sort();
    const text = search?.toLowerCase();
    const fields = Object.entries(where);
    const jobs = isDetailedJobState(state) ? this.#jobs : undefined;
    const matches = ({ key, value, fields: actorFields, status: actorStatus }: KeyedActorSummary): boolean =>
      (status === undefined || actorStatus === status) &&
      (abandoned === undefined || this.#hasAbandonedWork(key) === abandoned) &&
      (text === undefined || key.toLowerCase().includes(text)) &&
      (state === undefined || isInState(state, jobs?.describe({ key, value }).state ?? value)) &&
      fields.every(
        ([field, expected]) =>
          actorFields[field] === expected ||
          (typeof expected === 'object' && isDeepStrictEqual(actorFields[field], expected)),
      );
    const hasFilter = fields.length > 0 || (text ?? state ?? status ?? abandoned) !== undefined;
    const matchingActors = hasFilter ? this.#sortedActors.filter(matches) : this.#sortedActors;
    if (matchingActors.length === 0 && state !== undefined && jobs === undefined) this.#checkState(state);
    if (matchingActors.length === 0) warnAboutImpossibleFilters(this.#definition.name, where, this.#sortedActors);
    const orderedActors = order === undefined ? matchingActors : sortByLastEvent(matchingActors, order);
    const findPageStart = order === undefined ? binarySearchAfter : linearSearchAfter;
    const startIndex = after === undefined ? 0 : findPageStart(orderedActors, after);
    const actors = orderedActors
      .slice(startIndex, startIndex + limit)
      .map((actor) => ({ ...actor, ...(this.#hasAbandonedWork(actor.key) && { abandoned: true as const }) }));
    return { total: matchingActors.length, actors };
  }

  /** Counts the actors in each top-level state, or in each state of the parallel regions. */
  countByState(): Readonly<Record<string, number>> {
    const counts = new Map<string, number>();
    for (const { value } of this.#byToken.values())
      for (const path of topLevelStates(value)) counts.set(path, (counts.get(path) ?? 0) + 1);
    return Object.fromEntries(counts);
  }

  countByStatus(): Readonly<Record<KeyStatus, number>> {
    const counts = { active: 0, done: 0, unreadable: 0 };
    for (const { status = 'active' } of this.#byToken.values()) counts[status]++;
    return counts;
  }

  countAbandoned(): number {
    let count = 0;
    for (const { key } of this.#byToken.values()) if (this.#hasAbandonedWork(key)) count++;
    return count;
  }

  #hasAbandonedWork(key: string): boolean {
    return this.#keysWithAbandonedTask.has(key) || this.keysWithInternalLetter.has(key);
  }

  #checkIndexedFields(where: object): void {
    const { name, durable } = this.#definition;
    const { index = [] } = durable ?? {};
    const unindexedField = Object.keys(where).find((field) => !index.includes(field));
    if (unindexedField === undefined) return;
    const indexedFields = index.length === 0 ? 'no fields' : index.join(', ');
    throw new DefinitionError(
      name,
      'durable.index',
      `has ${indexedFields}: add '${unindexedField}' to find actors by it`,
    );
  }

  /**
   * Rejects a query for an unknown state. A state that the machine no longer has is accepted while a stored actor is
   * still in it.
   */
  #checkState(state: string): void {
    const { machine, name } = this.#definition;
    const statePaths = statePathsOf(machine);
    if (statePaths.includes(state) || [...this.#byToken.values()].some(({ value }) => isInState(state, value))) return;
    const hint =
      statePaths.length === 0
        ? 'its machine has none'
        : `its states are ${statePaths.slice(0, statesShownMax).join(', ')}`;
    throw new DefinitionError(
      name,
      'state',
      `'${state}' does not exist: ${hint}${statePaths.length > statesShownMax ? ' …' : ''}`,
    );
  }

  #sort(): void {
    if (this.#isSorted) return;
    if (this.#removedActors.size > 0)
      this.#sortedActors = this.#sortedActors.filter((actor) => !this.#removedActors.has(actor));
    this.#removedActors.clear();
    this.#sortedActors.sort((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key)));
    this.#isSorted = true;
  }
}

/** A dot in a state's key may be written as it is, or escaped with a backslash as in XState. */
const isInState = (state: string, value: unknown): boolean =>
  value !== null && (isPathActive(state, value) || (state.includes('\\') && matchesState(state, value as never)));

/** An error lists at most this many states, because a machine may have hundreds. */
const statesShownMax = 30;

interface StateNodeLike {
  readonly path: readonly string[];
  readonly states: Readonly<Record<string, StateNodeLike>>;
}
/** Returns the paths of all states, such as `paying` and `paying.card`. */
const statePathsOf = ({ states }: Pick<StateNodeLike, 'states'>): readonly string[] =>
  Object.values(states).flatMap((state) => [state.path.join('.'), ...statePathsOf(state)]);

/** Returns `paying` for `{ paying: 'card' }`, and for example `money.paid` and `parcel.sent` for a parallel machine. */
const topLevelStates = (value: unknown): readonly string[] => {
  if (typeof value === 'string') return [value];
  const regions = Object.entries(value ?? {});
  if (regions.length < 2) return regions.map(([state]) => state);
  return regions.flatMap(([region, childValue]) => topLevelStates(childValue).map((state) => `${region}.${state}`));
};

const sortByLastEvent = (
  actors: readonly KeyedActorSummary[],
  order: 'oldest' | 'newest',
): readonly KeyedActorSummary[] => {
  const sign = order === 'oldest' ? 1 : -1;
  return actors.toSorted((a, b) => sign * ((a.atMs ?? 0) - (b.atMs ?? 0)));
};

const linearSearchAfter = (actors: readonly KeyedActorSummary[], key: string): number =>
  actors.findIndex((actor) => actor.key === key) + 1;

const binarySearchAfter = (sorted: readonly KeyedActorSummary[], key: string): number => {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((sorted[middle]?.key ?? '') > key) high = middle;
    else low = middle + 1;
  }
  return low;
};
