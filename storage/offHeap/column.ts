/**
 * A column of numbers in a typed array, whose memory is outside the JavaScript heap. The rows of a table are numbered
 * without gaps: when one is removed, the last row takes its place (swap-remove), so that the memory can shrink too.
 */

/** One value for each row of a table. */
export interface RowValues {
  /** Drops the value of `row`, and moves the value of the table's last row there. The two may be the same row. */
  swapRemove(row: number, lastRow: number): void;
}

type Values = Uint8Array | Uint32Array | Float64Array;

const capacityMin = 16;
const growthFactor = 1.25;
/** The array shrinks once this fraction of it is in use. */
const shrinkFraction = 1 / 4;

/** A row that was never set holds 0, and takes no memory while all later rows do too. */
export class Column implements RowValues {
  readonly #arrayClass: new (
    length: number,
  ) => Values;
  #values: Values;

  constructor(arrayClass: new (length: number) => Values) {
    this.#arrayClass = arrayClass;
    this.#values = new arrayClass(0);
  }

  get(row: number): number {
    return row < this.#values.length ? (this.#values[row] ?? 0) : 0;
  }

  set(row: number, value: number): void {
    if (row >= this.#values.length) {
      if (value === 0) return;
      this.#resize(row);
    }
    this.#values[row] = value;
  }

  swapRemove(row: number, lastRow: number): void {
    this.set(row, this.get(lastRow));
    this.set(lastRow, 0);
    if (lastRow + capacityMin < this.#values.length * shrinkFraction) this.#resize(lastRow);
  }

  #resize(rowCount: number): void {
    const values = new this.#arrayClass(Math.ceil(rowCount * growthFactor) + capacityMin);
    values.set(this.#values.subarray(0, values.length));
    this.#values = values;
  }
}
