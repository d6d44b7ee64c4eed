/** The request table with rows that differ from their neighbours, so that reading the wrong row shows. */
import { expect, test } from 'vitest';
import {
  expiredReply,
  repliesBytesMax,
  syntheticSenderId,
} from '../../../../../runtime/durable/activation/outcomes.ts';
import { localScope, remoteScopeOf, scopedSender } from '../../../../../runtime/durable/activation/requestScopes.ts';
import { tagBytes } from '../../../../../runtime/durable/activation/requests/requestRow.ts';
import { RequestTable } from '../../../../../runtime/durable/activation/requests/requestTable.ts';

const senderOf = (id: string, scope: string) => scopedSender(syntheticSenderId('request', id), scope, 'shop/a');
/** A row that release 0.5 has stored has a tag of zeros. */
const unscoped = (id: string) => `${syntheticSenderId('request', id)}~${'00'.repeat(tagBytes)}`;
const local = (id: string) => senderOf(id, localScope);
const [ann, bob] = [remoteScopeOf('ann'), remoteScopeOf('bob')];
const replyOf = (byte: number, length = 1) => new Uint8Array(length).fill(byte);

test.each([
  ['after', ['scoped', 'unscoped']],
  ['before', ['unscoped', 'scoped']],
])('an identified caller gets no reply from an unscoped row %s a scoped one', (_, ids) => {
  const table = new RequestTable();
  for (const id of ids)
    table.add(id === 'scoped' ? senderOf(id, ann) : unscoped(id), true, { reply: replyOf(id.length) });
  expect(table.detailsOf(senderOf('unscoped', ann)).reply).toBe(expiredReply);
  expect(table.detailsOf(senderOf('scoped', ann)).reply).toEqual(replyOf('scoped'.length));
  expect(table.detailsOf(local('unscoped')).reply).toEqual(replyOf('unscoped'.length));
});

test('callers that use the same id each get their own outcome and reply', () => {
  const table = new RequestTable();
  table.add(senderOf('x', ann), true, { fingerprint: 1, reply: replyOf(1, 2) });
  expect([table.outcomeOf(senderOf('x', bob)), table.detailsOf(senderOf('x', bob))]).toStrictEqual([undefined, {}]);
  table.add(senderOf('x', bob), false, { fingerprint: 2, reply: replyOf(2, 3) });
  table.add(local('x'), 'crashed', { fingerprint: 3 });
  const senders = [senderOf('x', ann), senderOf('x', bob), local('x')];
  expect(senders.map((sender) => [table.outcomeOf(sender), table.detailsOf(sender)])).toEqual([
    [true, { fingerprint: 1, reply: replyOf(1, 2) }],
    [false, { fingerprint: 2, reply: replyOf(2, 3) }],
    ['crashed', { fingerprint: 3 }],
  ]);
});

test('ids whose hashes differ in any one byte are different requests', () => {
  const table = new RequestTable();
  table.add(`#${'11'.repeat(8)}`, true);
  const others = Array.from({ length: 8 }, (_, at) => `#${'11'.repeat(at)}22${'11'.repeat(7 - at)}`);
  expect(others.filter((sender) => table.outcomeOf(sender) !== undefined)).toEqual([]);
});

test('each outcome keeps its stored code', () => {
  const outcomes = [false, true, 'crashed', 'hung', 'deadly', 'stopped', 'invalid', 'unsendable'] as const;
  const table = new RequestTable();
  for (const outcome of outcomes) table.add(local(`${outcome}`), outcome);
  expect(outcomes.map((outcome) => table.outcomeOf(local(`${outcome}`)))).toEqual(outcomes);
  const { tail } = table.toPaged().rows;
  expect(outcomes.map((_, row) => tail[22 * row + 8])).toEqual([0, 1, 2, 3, 4, 5, 6, 7]);
});

test('a reply expires as soon as its first byte is dropped, and its outcome stays', () => {
  const table = new RequestTable();
  table.add(local('old'), true, { fingerprint: 5, reply: replyOf(1, 10) });
  table.add(local('large'), true, { reply: replyOf(2, repliesBytesMax - 10) });
  expect(table.detailsOf(local('old')).reply).toEqual(replyOf(1, 10));
  table.add(local('new'), true, { reply: replyOf(3) });
  expect(table.detailsOf(local('old')).fingerprint).toBe(5);
  expect(table.detailsOf(local('old')).reply).toBe(expiredReply);
  expect([table.outcomeOf(local('old')), table.detailsOf(local('new')).reply]).toEqual([true, replyOf(3)]);
});

test('a reply leaves the table with its row, even after a reload', () => {
  let table = new RequestTable();
  const hashed = (index: number) => `#${index.toString(16).padEnd(16, 'f')}`;
  table.add(local('first'), true, { reply: replyOf(1, 5) });
  table.add(local('second'), true, { reply: replyOf(2, 3) });
  for (let index = 2; index < 1_000; index++) table.add(hashed(index), true);
  table = new RequestTable(table.toInline());
  expect(table.detailsOf(local('first')).reply).toEqual(replyOf(1, 5));
  table.add(local('last'), true, { reply: replyOf(3) });
  expect([table.outcomeOf(local('first')), table.detailsOf(local('second')).reply]).toEqual([undefined, replyOf(2, 3)]);
  const { dropped, tail } = table.toPaged().replies;
  expect(tail.subarray(dropped)).toEqual(Uint8Array.of(2, 2, 2, 3));
});

test.each([
  ['many rows', 400, 1, [0, 1]],
  ['a long reply', 1, 600, [4]],
  ['few rows with short replies', 2, 1, []],
])('with %s, only a long tail moves to a page', (_, rowCount, replyBytes, slots) => {
  const table = new RequestTable();
  for (let row = 0; row < rowCount; row++) table.add(local(`${row}`), true, { reply: replyOf(row, replyBytes) });
  expect(table.hasLongTail).toBe(slots.length > 0);
  const pages = new Map<number, Uint8Array>();
  table.flushLongTails(pages);
  expect([...pages.keys()]).toEqual(slots);
});

test.each([
  [undefined, undefined, true, replyOf(7, 20)],
  [4, 'replies', true, expiredReply],
  [0, 'ids', undefined, undefined],
])('loading without page %s reports the loss of %s', (lostSlot, loss, outcome, reply) => {
  const table = new RequestTable();
  for (let row = 0; row < 30; row++) table.add(local(`${row}`), true, { reply: replyOf(row, 20) });
  const pages = new Map<number, Uint8Array>();
  table.flushLongTails(pages);
  const loaded = new RequestTable();
  expect(loaded.loadPages(table.toPaged(), (slot) => (slot === lostSlot ? undefined : pages.get(slot)))).toBe(loss);
  expect([loaded.outcomeOf(local('7')), loaded.detailsOf(local('7')).reply]).toEqual([outcome, reply]);
});
