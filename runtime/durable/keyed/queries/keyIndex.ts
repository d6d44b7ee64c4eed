/**
 * Queries keyed actors by their key, state and context fields. The index lives in the memory of the querying process,
 * outside its JavaScript heap (`actorTable.ts`). It is built from the stored records on the first query, and each later
 * query updates it. It therefore needs no writes, covers states that predate it, and cannot stay out of date.
 *
 * Trade-off: the first query waits until all records have been read, and the filters `where`, `search` and `abandoned`
 * look at every row in order to count their matches.
 */
import { isPathActive } from '../../../../protocol/supervisor/withoutSchemas.ts';
import { unfinishedJobStates } from '../../../../protocol/supervisor/workText.ts';
import type { RecordVisitor } from '../../../../storage/actorStorage.ts';
import { isPageToken } from '../../../../storage/tokens.ts';
import { forEachItem, forEachRow, type Turns } from '../../../../storage/turns.ts';
import type { AnyDefinition } from '../../../core/definition/define.ts';
import { matchesState } from '../../../core/machine/xstate.ts';
import type { KeyedActorSummary, KeyStatus, KeysPage, KeysQuery } from '../../../core/messaging/keyedActors.ts';
import { DefinitionError } from '../../../options/definitionError.ts';
import { isValidKey } from '../../keyEscaping.ts';
import { keyOf, tokenOf } from '../../record.ts';
import { checkLane, isLaneRecord, laneKeyPrefixOf, laneOfToken, parseLaneKey } from '../laneKeys.ts';
import { ActorTable, type IndexedActor, type Order, type Position } from './actorTable.ts';
import { decodeTimeCursor, encodeCursor } from './cursors.ts';
import type { FieldColumn } from './fieldColumn.ts';
import { rowTestOf } from './fieldFilter.ts';
import { isDetailedJobState, type JobIndex } from './jobIndex.ts';
import { createListReader } from './storedActor.ts';

const defaultLimit = 1_000;

type RowTest = (row: number) => boolean;

/** The actors that match a query. */
interface Matches {
  readonly total: number;
  readonly has: RowTest;
}

export class KeyIndex implements RecordVisitor {
  readonly jobs: JobIndex | undefined;
  /** The number of actors' records that scans have read so far. */
  readCount = 0;
  readonly #definition: AnyDefinition;
  readonly #turns: Turns;
  readonly #readSummary: ReturnType<typeof createListReader>;
  readonly #table: ActorTable;
  /** The tokens of the deletions that have arrived during `withStableRows`. It is undefined at other times. */
  #deferredRemovals: string[] | undefined;

  constructor(definition: AnyDefinition, turns: Turns, createJobIndex?: (table: ActorTable) => JobIndex) {
    this.#definition = definition;
    this.#turns = turns;
    this.#readSummary = createListReader(definition);
    this.#table = new ActorTable(definition.durable?.index ?? []);
    this.jobs = createJobIndex?.(this.#table);
  }

  /** Called by a scan for each stored record. The pages of a record, and lane records, are not actors. */
  set(token: string, data: Uint8Array): void {
    if (isPageToken(token) || (this.jobs !== undefined && isLaneRecord(token))) return;
    this.readCount++;
    const actor = this.#summarize(token, data);
    if (actor === undefined) {
      this.remove(token);
      return;
    }
    const row = this.#table.set(token, actor);
    this.jobs?.set(row, token, actor.state.status === 'unreadable' ? undefined : data);
  }

  remove(token: string): void {
    if (this.#deferredRemovals === undefined) this.#table.remove(token);
    else this.#deferredRemovals.push(token);
  }

  /** Runs queries, which take several turns and must not see rows move. No scan may run meanwhile. */
  async withStableRows(read: () => Promise<void>): Promise<void> {
    const removals: string[] = [];
    this.#deferredRemovals = removals;
    try {
      await read();
    } finally {
      this.#deferredRemovals = undefined;
      await forEachRow(this.#turns, removals.length, (index) => this.remove(removals[index] ?? ''));
    }
  }

  #summarize(token: string, data: Uint8Array): IndexedActor | undefined {
    try {
      const actor = this.#readSummary(token, data);
      if (actor === undefined) return undefined;
      const { key, fields, atMs, value, status, hasAbandonedTask = false } = actor;
      return { key, fields, atMs, state: { json: JSON.stringify(value) ?? 'null', status, hasAbandonedTask } };
    } catch {
      // A damaged record is still listed.
      return { key: keyOf(token), fields: {}, state: { json: 'null', status: 'unreadable', hasAbandonedTask: false } };
    }
  }

  /**
   * @param keysWithLetter the actors that have a dead letter from their own timer, schedule or task. Only the filter
   * `abandoned` uses them, so the caller must mark them in the page.
   * @throws DefinitionError if `where` is invalid, if neither the machine nor any stored actor has the state, or if
   * the cursor belongs to another order
   */
  async find(query: KeysQuery, keysWithLetter: Iterable<string> = []): Promise<KeysPage> {
    const { limit = defaultLimit } = query;
    const table = this.#table;
    const matches = await this.#match(query, keysWithLetter);
    const { order, start } = this.#locatePage(query);
    const pageSize = limit < 0 ? matches.total : Math.trunc(limit) || 0;
    // One more row shows whether there is a next page.
    const rows = await this.#listRows(matches, order, start, pageSize + 1);
    const actors: KeyedActorSummary[] = [];
    await forEachItem(this.#turns, rows.slice(0, pageSize), (row) => {
      const actor = { ...table.summaryAt(row), ...(this.jobs && parseLaneKey(table.keyAt(row))) };
      actors.push(table.states.get(row).hasAbandonedTask ? { ...actor, abandoned: true } : actor);
    });
    const lastRow = rows[actors.length - 1];
    if (lastRow === undefined) return { total: matches.total, actors };
    const end = table.positionAt(lastRow);
    return { total: matches.total, actors, ...(rows.length > pageSize && { next: encodeCursor(order, end) }) };
  }

  /** Returns a page's order, and the position after which it starts. A query without an order takes its cursor's. */
  #locatePage({ order: requested, after }: KeysQuery): { readonly order: Order; readonly start: Position | undefined } {
    const order: Order = requested ?? 'key';
    if (after === undefined) return { order, start: undefined };
    const cursor = decodeTimeCursor(after);
    if (cursor === undefined && order === 'key') return { order, start: { key: after, atMs: 0 } };
    if (cursor !== undefined && (order === 'key' || order === cursor.order))
      return { order: cursor.order, start: cursor.position };
    const problem =
      cursor === undefined
        ? `must be the \`next\` of the previous page, because a key has no fixed position in the order '${order}'`
        : `is a cursor of the order '${cursor.order}', so it cannot continue a list in the order '${order}'`;
    throw new DefinitionError(this.#definition.name, 'after', problem);
  }

  #rowOfKey(key: string): number | undefined {
    return isValidKey(key) ? this.#table.rowOf(tokenOf(this.#definition.name, key)) : undefined;
  }

  async #listRows(matches: Matches, order: Order, start: Position | undefined, countMax: number): Promise<number[]> {
    const rows: number[] = [];
    const wantedCount = Math.min(countMax, matches.total);
    if (wantedCount === 0) return rows;
    for (const block of await this.#table.rowsAfter(order, start, this.#turns)) {
      for (const row of block) if (matches.has(row) && rows.push(row) === wantedCount) return rows;
      await this.#turns.enter();
    }
    return rows;
  }

  async #match(query: KeysQuery, keysWithLetter: Iterable<string>): Promise<Matches> {
    const { state, status } = query;
    const table = this.#table;
    const jobTest = state !== undefined && isDetailedJobState(state) ? this.jobs?.matcherOf(state) : undefined;
    const rowTests = [...(jobTest ? [jobTest] : []), ...this.#rowTestsOf(query, keysWithLetter)];
    const isWantedState: boolean[] = [];
    let total = 0;
    await forEachItem(this.#turns, table.states.all, (shared) => {
      const isWanted =
        (status === undefined || shared.status === status) &&
        (state === undefined || jobTest !== undefined || isInState(state, shared.value));
      isWantedState[shared.id] = isWanted;
      if (isWanted) total += shared.count;
    });
    let matches: Matches = { total, has: (row) => isWantedState[table.states.idAt(row)] === true };
    if (total > 0 && rowTests.length > 0) matches = await this.#narrow(matches, rowTests, query.lane);
    if (matches.total === 0 && state !== undefined && jobTest === undefined) this.#checkState(state);
    return matches;
  }

  /** Returns the tests for the filters that an actor's state alone does not decide. */
  #rowTestsOf(
    { where = {}, abandoned, search, lane }: KeysQuery,
    keysWithLetter: Iterable<string>,
  ): readonly RowTest[] {
    const table = this.#table;
    const tests = Object.entries(where).map(([field, condition]) =>
      rowTestOf(this.#definition.name, `where.${field}`, condition, this.#indexedField(field)),
    );
    if (abandoned !== undefined) {
      const rowsWithLetter = new Set(Array.from(keysWithLetter, (key) => this.#rowOfKey(key)));
      tests.push((row) => (table.states.get(row).hasAbandonedTask || rowsWithLetter.has(row)) === abandoned);
    }
    if (lane !== undefined) {
      const prefix = checkLane(this.#definition.name, lane, this.jobs !== undefined);
      tests.push((row) => laneOfToken(table.tokenAt(row)) === prefix);
    }
    const text = search?.toLowerCase();
    if (text !== undefined) tests.push((row) => table.keyAt(row).toLowerCase().includes(text));
    return tests;
  }

  async #narrow({ has }: Matches, tests: readonly RowTest[], lane: string | undefined): Promise<Matches> {
    const isMatch = new Uint8Array(this.#table.size);
    let total = 0;
    const visit = (row: number): void => {
      if (!has(row)) return;
      for (const test of tests) if (!test(row)) return;
      isMatch[row] = 1;
      total++;
    };
    if (lane === undefined) await forEachRow(this.#turns, isMatch.length, visit);
    else await this.#table.forEachWithPrefix(laneKeyPrefixOf(lane), this.#turns, visit);
    return { total, has: (row) => isMatch[row] === 1 };
  }

  /** Counts the actors in each top-level state, or in each state of the parallel regions. */
  countByState(): Readonly<Record<string, number>> {
    const counts = new Map<string, number>();
    for (const { value, count } of this.#table.states.all)
      for (const path of topLevelStates(value)) counts.set(path, (counts.get(path) ?? 0) + count);
    return Object.fromEntries(counts);
  }

  countByStatus(): Readonly<Record<KeyStatus, number>> {
    const counts = { active: 0, done: 0, unreadable: 0 };
    for (const { status, count } of this.#table.states.all) counts[status] += count;
    return counts;
  }

  countAbandoned(keysWithLetter: Iterable<string>): number {
    const { states } = this.#table;
    let total = states.all.reduce((sum, { hasAbandonedTask, count }) => sum + (hasAbandonedTask ? count : 0), 0);
    for (const key of keysWithLetter) {
      const row = this.#rowOfKey(key);
      if (row !== undefined && !states.get(row).hasAbandonedTask) total++;
    }
    return total;
  }

  #indexedField(field: string): FieldColumn {
    const { fields } = this.#table;
    const column = fields.get(field);
    if (column !== undefined) return column;
    const indexedFields = fields.size === 0 ? 'no fields' : [...fields.keys()].join(', ');
    throw new DefinitionError(
      this.#definition.name,
      'durable.index',
      `has ${indexedFields}: add '${field}' to find actors by it`,
    );
  }

  /**
   * Rejects a query for an unknown state. A state that the machine no longer has is accepted while a stored actor is
   * still in it.
   */
  #checkState(state: string): void {
    const { machine, name } = this.#definition;
    const statePaths = [...new Set([...(this.jobs ? unfinishedJobStates : []), ...statePathsOf(machine)])];
    if (statePaths.includes(state) || this.#table.states.all.some(({ value }) => isInState(state, value))) return;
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
