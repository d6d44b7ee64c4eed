/** A table outside the heap behaves like a `Map` with sorted keys, while it grows, changes and shrinks. */
// @module-tag slow
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { ByteColumn, encodeText } from '../../../storage/offHeap/byteColumn.ts';
import { Column } from '../../../storage/offHeap/column.ts';
import { SortedRows } from '../../../storage/offHeap/sortedRows.ts';
import { StringSet } from '../../../storage/offHeap/stringSet.ts';

/** Any code units, including lone surrogates and the bytes that the encoding uses as a marker. */
const unit = fc.oneof(fc.constantFrom(0, 0x61, 0x7f, 0x80, 0xff, 0xd83d, 0xff00, 0xffff), fc.nat(0xffff));
const text = fc.array(unit, { maxLength: 4 }).map((units) => String.fromCharCode(...units));

/** Each step sets or deletes a run of keys. Long runs fill several segments, and make every array grow and shrink. */
const step = fc.record({
  prefix: fc.oneof(fc.constantFrom('', 'a'), text),
  first: fc.nat(50),
  count: fc.oneof(fc.nat(20), fc.nat(2_500)),
  stride: fc.integer({ min: 1, max: 3 }),
  value: fc.option(text, { nil: undefined, freq: 2 }),
});

test('a set, its columns and its order agree with a map', () => {
  const property = fc.property(fc.array(step, { maxLength: 12, size: 'max' }), text, (steps, start) => {
    const model = new Map<string, string>();
    const [keys, values, lengths] = [new StringSet(), new ByteColumn(), new Column(Uint32Array)];
    const order = new SortedRows((a, b) => keys.texts.compare(a, keys.texts, b), 8);
    const set = (key: string, value: string): void => {
      const row = keys.add(key);
      if (!model.has(key)) order.add(row);
      model.set(key, value);
      values.set(row, encodeText(value));
      lengths.set(row, value.length);
    };
    const remove = (key: string): void => {
      const [row, lastRow] = [keys.rowOf(key), keys.size - 1];
      if (model.delete(key) !== (row !== undefined)) throw new Error(`the set is wrong about ${key}`);
      if (row === undefined) return;
      order.remove(row);
      if (row !== lastRow) order.renumber(lastRow, row);
      for (const column of [values, lengths]) column.swapRemove(row, lastRow);
      keys.delete(key);
    };
    const listAfter = (after?: string) =>
      [...order.blocksFrom((row) => after === undefined || keys.at(row) > after)].flatMap((rows) =>
        Array.from(rows, (row) => `${keys.at(row)} ${values.getText(row)} ${lengths.get(row)}`),
      );
    const expectedAfter = (after?: string) =>
      [...model.keys()]
        .filter((key) => after === undefined || key > after)
        .sort()
        .map((key) => `${key} ${model.get(key)} ${model.get(key)?.length}`);
    for (const { prefix, first, count, stride, value } of steps) {
      for (let number = first; number < first + count; number += stride)
        if (value === undefined) remove(prefix + number);
        else set(prefix + number, value.repeat(number % 4));
      expect(listAfter().join()).toBe(expectedAfter().join());
    }
    expect(listAfter(start).join()).toBe(expectedAfter(start).join());
    for (const key of [...model.keys()]) remove(key);
    expect([keys.size, listAfter()]).toEqual([0, []]);
  });
  fc.assert(property, { numRuns: 60 });
});
