/** One context field of `durable.index` for each indexed actor. The values are kept as CBOR, outside the heap. */
import { isDeepStrictEqual } from 'node:util';
import { looksLikeOperators } from '../../../../protocol/supervisor/withoutSchemas.ts';
import { CborItem } from '../../../../storage/cborItem.ts';
import { encodePlain } from '../../../../storage/cborWriter.ts';
import { ByteColumn } from '../../../../storage/offHeap/byteColumn.ts';
import { Column, type RowValues } from '../../../../storage/offHeap/column.ts';
import { shortLivedSlabs } from '../../../../storage/slabs.ts';
import { decodeValue, encodeValue } from '../../../core/state/values.ts';

/** Returns a type's name, such as `String` or `Date`. */
export const typeOf = (value: unknown): string => Object.prototype.toString.call(value).slice('[object '.length, -1);

/** Returns undefined for a value that cannot be stored. */
const tryEncode = (value: unknown): Uint8Array | undefined => {
  try {
    return encodePlain(encodeValue(value, 'field'), 0, shortLivedSlabs);
  } catch {
    // The caller keeps or compares such a value as it is. Storing the state reports the problem.
    return undefined;
  }
};

export class FieldColumn implements RowValues {
  /** Whether the field has held an object such as `{ gte: 1, lte: 5 }`, which `where` must still find by equality. */
  holdsOperatorLikeObjects = false;
  readonly #values = new ByteColumn();
  /** The values that a migration has returned, but that cannot be encoded. */
  readonly #unstorableValues = new Map<number, unknown>();
  /** Each row's position in `#types`. The first type is that of a missing field, and is not counted. */
  readonly #typeIds = new Column(Uint8Array);
  readonly #types = [{ name: typeOf(undefined), count: 0 }];

  /** The types of the current values, except `undefined` and `null`. */
  get types(): readonly string[] {
    return this.#types.filter(({ name, count }) => count > 0 && name !== typeOf(null)).map(({ name }) => name);
  }

  /** Returns a new copy of the value. */
  get(row: number): unknown {
    if (this.#values.lengthOf(row) === 0) return this.#unstorableValues.get(row);
    return decodeValue(new CborItem(this.#values.get(row)).decode());
  }

  set(row: number, value: unknown): void {
    const bytes = value === undefined ? undefined : tryEncode(value);
    this.#values.set(row, bytes);
    if (bytes === undefined && value !== undefined) this.#unstorableValues.set(row, value);
    else this.#unstorableValues.delete(row);
    this.holdsOperatorLikeObjects ||= looksLikeOperators(value);
    const typeId = this.#findType(value) ?? this.#types.push({ name: typeOf(value), count: 0 }) - 1;
    this.#countType(row, -1);
    this.#typeIds.set(row, typeId);
    this.#countType(row, 1);
  }

  swapRemove(row: number, lastRow: number): void {
    this.#countType(row, -1);
    this.#typeIds.swapRemove(row, lastRow);
    this.#values.swapRemove(row, lastRow);
    if (this.#unstorableValues.has(lastRow)) this.#unstorableValues.set(row, this.#unstorableValues.get(lastRow));
    else this.#unstorableValues.delete(row);
    this.#unstorableValues.delete(lastRow);
  }

  /** Returns a test for the rows whose value equals `expected`. */
  matcherOf(expected: unknown): (row: number) => boolean {
    // Equal primitives have equal bytes, so nothing need be decoded. The exceptions are 0, which equals -0, and NaN.
    const bytes = expected && typeof expected !== 'object' ? tryEncode(expected) : undefined;
    if (bytes !== undefined) return (row) => this.#values.equals(row, bytes);
    const typeId = this.#findType(expected);
    const isEqual = typeof expected === 'object' ? isDeepStrictEqual : (a: unknown, b: unknown) => a === b;
    return (row) => this.#typeIds.get(row) === typeId && isEqual(this.get(row), expected);
  }

  #findType(value: unknown): number | undefined {
    const type = typeOf(value);
    const id = this.#types.findIndex(({ name }) => name === type);
    return id < 0 ? undefined : id;
  }

  #countType(row: number, change: number): void {
    const id = this.#typeIds.get(row);
    const type = this.#types[id];
    if (id > 0 && type !== undefined) type.count += change;
  }
}
