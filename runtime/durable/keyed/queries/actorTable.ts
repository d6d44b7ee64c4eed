/**
 * What the query index knows of each actor, as a table of columns outside the JavaScript heap. An actor is found by its
 * token, which is the escaped key under which its record is stored. Its row number changes when another is removed.
 */
import { ByteColumn, encodeText } from '../../../../storage/offHeap/byteColumn.ts';
import { Column, type RowValues } from '../../../../storage/offHeap/column.ts';
import { SortedRows } from '../../../../storage/offHeap/sortedRows.ts';
import { StringSet } from '../../../../storage/offHeap/stringSet.ts';
import { forEachRow, type Turns } from '../../../../storage/turns.ts';
import type { KeyedActorSummary } from '../../../core/messaging/keyedActors.ts';
import { FieldColumn } from './fieldColumn.ts';
import { type ActorState, StateColumn } from './stateColumn.ts';

export type Order = 'key' | 'oldest' | 'newest';

/** A place in an order. It stays valid when the actor that was there changes or is deleted. */
export interface Position {
  readonly key: string;
  /** The time of the last change, or 0 if there was none. The order by key ignores it. */
  readonly atMs: number;
}

export interface IndexedActor extends Pick<KeyedActorSummary, 'key' | 'fields' | 'atMs'> {
  readonly state: ActorState;
}

/** Each order sorts by the time multiplied by this number, and then by key. */
const timeSigns = { key: 0, oldest: 1, newest: -1 } as const;

export class ActorTable {
  readonly states = new StateColumn();
  readonly fields: ReadonlyMap<string, FieldColumn>;
  readonly #tokens = new StringSet();
  /** A row is empty if its key equals its token, as most do. */
  readonly #keys = new ByteColumn();
  /** NaN stands for an actor that has received no event. */
  readonly #times = new Column(Float64Array);
  readonly #columns: RowValues[];
  /** Each order is built when a query first needs it, and is kept up to date from then on. */
  readonly #orders = new Map<Order, SortedRows>();

  constructor(fieldNames: readonly string[]) {
    this.fields = new Map(fieldNames.map((name) => [name, new FieldColumn()]));
    this.#columns = [this.states, this.#keys, this.#times, ...this.fields.values()];
    this.#orders.set('key', this.#createOrder('key'));
  }

  get size(): number {
    return this.#tokens.size;
  }

  /** Makes a further column follow the table's removals. */
  attach<C extends RowValues>(column: C): C {
    this.#columns.push(column);
    return column;
  }

  rowOf(token: string): number | undefined {
    return this.#tokens.rowOf(token);
  }

  tokenAt(row: number): string {
    return this.#tokens.at(row);
  }

  keyAt(row: number): string {
    return this.#keyColumnOf(row).getText(row);
  }

  positionAt(row: number): Position {
    return { key: this.keyAt(row), atMs: this.#sortedTimeAt(row) };
  }

  summaryAt(row: number): KeyedActorSummary {
    const { json, status } = this.states.get(row);
    const fields = Object.fromEntries(Array.from(this.fields, ([name, column]) => [name, column.get(row)]));
    const atMs = this.#times.get(row);
    return {
      key: this.keyAt(row),
      value: JSON.parse(json),
      status,
      fields,
      atMs: Number.isNaN(atMs) ? undefined : atMs,
    };
  }

  /** Adds or updates an actor, and returns its row. */
  set(token: string, actor: IndexedActor): number {
    const { key, state, fields, atMs = Number.NaN } = actor;
    const previousSize = this.size;
    const row = this.#tokens.add(token);
    const isNew = this.size > previousSize;
    // The key of a damaged record may have been unknown, or may become so.
    const hasNewKey = isNew || (token.includes('=') && this.keyAt(row) !== key);
    const hasNewTime = !Object.is(this.#times.get(row), atMs);
    const movedOrders: SortedRows[] = [];
    for (const [order, rows] of this.#orders) if (hasNewKey || (hasNewTime && order !== 'key')) movedOrders.push(rows);
    if (!isNew) for (const rows of movedOrders) rows.remove(row);
    if (hasNewKey) this.#keys.set(row, key === token ? undefined : encodeText(key));
    this.#times.set(row, atMs);
    for (const rows of movedOrders) rows.add(row);
    this.states.set(row, state);
    for (const [name, column] of this.fields) column.set(row, fields[name]);
    return row;
  }

  remove(token: string): void {
    const row = this.rowOf(token);
    if (row === undefined) return;
    const lastRow = this.size - 1;
    for (const rows of this.#orders.values()) {
      rows.remove(row);
      if (row !== lastRow) rows.renumber(lastRow, row);
    }
    for (const column of this.#columns) column.swapRemove(row, lastRow);
    this.#tokens.deleteRow(row);
  }

  /** Returns the rows that follow a position, in blocks. The table must not change until they have been read. */
  async rowsAfter(order: Order, position: Position | undefined, turns: Turns): Promise<Iterable<Uint32Array>> {
    const rows = this.#orders.get(order) ?? this.#createOrder(order);
    if (!this.#orders.has(order)) await forEachRow(turns, this.size, (row) => rows.add(row));
    this.#orders.set(order, rows);
    return rows.blocksFrom((row) => {
      if (position === undefined) return true;
      const difference = timeSigns[order] * (this.#sortedTimeAt(row) - position.atMs);
      return difference ? difference > 0 : this.keyAt(row) > position.key;
    });
  }

  /** Visits the rows whose keys continue a prefix. They are adjacent in the order by key. */
  async forEachWithPrefix(prefix: string, turns: Turns, visit: (row: number) => void): Promise<void> {
    for (const block of await this.rowsAfter('key', { key: prefix, atMs: 0 }, turns)) {
      const isOutside = (row: number): boolean => !this.keyAt(row).startsWith(prefix);
      const count = block.slice(-1).some(isOutside) ? block.findIndex(isOutside) : block.length;
      await forEachRow(turns, count, (index) => visit(block[index] ?? 0));
      if (count < block.length) return;
    }
  }

  #createOrder(order: Order): SortedRows {
    const sign = timeSigns[order];
    const tokens = this.#tokens.texts;
    return new SortedRows(
      (a, b) =>
        (sign && sign * (this.#sortedTimeAt(a) - this.#sortedTimeAt(b))) ||
        this.#keyColumnOf(a).compare(a, this.#keyColumnOf(b), b) ||
        // A damaged record may claim the key of another.
        tokens.compare(a, tokens, b),
    );
  }

  #sortedTimeAt(row: number): number {
    return this.#times.get(row) || 0;
  }

  #keyColumnOf(row: number): ByteColumn {
    return this.#keys.lengthOf(row) === 0 ? this.#tokens.texts : this.#keys;
  }
}
