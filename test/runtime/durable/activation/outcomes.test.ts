/** The table that deduplicates requests, and the fingerprints of their events. */
import { expect, test } from 'vitest';
import { fingerprintOf, syntheticSenderId } from '../../../../runtime/durable/activation/outcomes.ts';
import { RequestTable } from '../../../../runtime/durable/activation/requests/requestTable.ts';

test('the table keeps the last 1,000 requests while it grows, slides and is reloaded', () => {
  let table = new RequestTable();
  const sender = (number: number) => syntheticSenderId('request', String(number));
  for (let number = 1; number <= 3_500; number++) {
    table.add(sender(number), number % 2 === 0, { fingerprint: number });
    if (number === 7 || number === 1_200) table = new RequestTable(table.toInline());
  }
  const numbers = [2_500, 2_501, 3_000, 3_500];
  expect(numbers.map((number) => table.outcomeOf(sender(number)))).toEqual([undefined, false, true, true]);
  expect(numbers.map((number) => table.detailsOf(sender(number)).fingerprint)).toEqual([
    undefined,
    ...numbers.slice(1),
  ]);
});

test('the sender id of a request is the one that release 0.4 stored', () => {
  expect(syntheticSenderId('request', 'café 7')).toBe('#473a3d18d532f3aa');
});

test('a fingerprint ignores the order of fields, and tells similar events apart', () => {
  expect(fingerprintOf({ a: 1, b: [2], c: undefined })).toBe(fingerprintOf({ b: [2], a: 1 }));
  const similar = [
    { a: 1, b: 2 },
    { a: 2, b: 1 },
    { a: '1', b: 2 },
    { a: [1, 2] },
    { a: [2, 1] },
    { a: { b: 1 } },
    { b: { a: 1 } },
  ];
  const events = [...similar, ...Array.from({ length: 500 }, (_, amount) => ({ type: 'add', amount }))];
  expect(new Set(events.map(fingerprintOf)).size).toBe(events.length);
});
