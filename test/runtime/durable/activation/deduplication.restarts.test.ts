/** The receiver's table of sequence numbers and fencing tokens gives the same answers after it is reloaded. */
import { describe, expect, test } from 'vitest';
import { DeduplicationTable } from '../../../../runtime/durable/activation/deduplication.ts';
import { verdictOf } from '../../../support/verdict.ts';

const from = (sender: string, ...numbers: number[]) => numbers.map((number) => ({ from: sender, number }));

describe.each([
  ['in the same process', (table: DeduplicationTable) => table],
  ['after a restart', (table: DeduplicationTable) => new DeduplicationTable(table.serialize())],
])('%s', (_, reopen) => {
  test.each([
    [{ a: 4 }, 'SENDER_OVERTAKEN'],
    [{ a: 5 }, 'accepted'],
    [{ a: 6 }, 'accepted'],
    [{ a: 6, b: 8 }, 'SENDER_OVERTAKEN'],
    [{ c: 1 }, 'accepted'],
  ])('after the tokens a=5 and b=9, a sender with %o: %s', async (fences, verdict) => {
    const table = new DeduplicationTable(undefined);
    table.recordHandled([], [], { a: 3, b: 9 });
    table.recordHandled([], [], { a: 5 });
    expect(await verdictOf(() => reopen(table).checkFences(fences))).toBe(verdict);
  });

  test("only numbers above a sender's highest are new, also within a batch", () => {
    const table = new DeduplicationTable(undefined);
    table.recordHandled(from('a', 5, 3));
    expect(reopen(table).checkWhichAreNew(from('a', 4, 5, 6, 6))).toEqual([false, false, true, false]);
    expect(reopen(table).checkWhichAreNew(from('b', 1))).toEqual([true]);
  });

  test.each([
    [4, false],
    [5, true],
  ])('a sender that has settled event %i of 5 is forgotten: %s', (settled, isForgotten) => {
    const table = new DeduplicationTable(undefined);
    table.recordHandled(from('a', 5), from('a', settled));
    expect(reopen(table).checkWhichAreNew(from('a', 5))).toEqual([isForgotten]);
  });

  test('no number of other senders displaces an unsettled one', () => {
    const table = new DeduplicationTable(undefined);
    const origins = Array.from({ length: 10_000 }, (_, index) => ({ from: `sender-${index}`, number: 1 }));
    table.recordHandled([...origins, ...from('sender-0', 2), ...from('newcomer', 1)]);
    expect(reopen(table).checkWhichAreNew(origins.slice(0, 3))).toEqual([false, false, false]);
  });
});
