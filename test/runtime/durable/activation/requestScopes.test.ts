/** The scopes in the table of request ids, including tables that release 0.5 has written. */
import { expect, test } from 'vitest';
import { expiredReply, syntheticSenderId } from '../../../../runtime/durable/activation/outcomes.ts';
import { localScope, remoteScopeOf, scopedSender } from '../../../../runtime/durable/activation/requestScopes.ts';
import { RequestTable } from '../../../../runtime/durable/activation/requests/requestTable.ts';

const senderOf = (id: string, scope: string) => scopedSender(syntheticSenderId('request', id), scope, 'shop/a');
const ann = remoteScopeOf('ann');
const anonymous = remoteScopeOf(undefined);
const reply = Uint8Array.of(1);

test('a request that release 0.5 stored matches every scope, but an identified caller does not get its reply', () => {
  const hash = Buffer.from(syntheticSenderId('request', 'x').slice(1), 'hex');
  const table = new RequestTable({ outcomes: Buffer.of(...hash, 1), details: [hash, Buffer.of(0, 0, 7, 0, 1), reply] });
  table.add(senderOf('y', ann), true);
  const senders = [localScope, anonymous, ann].map((scope) => senderOf('x', scope));
  expect(senders.map((sender) => table.outcomeOf(sender))).toEqual([true, true, true]);
  expect(senders.map((sender) => table.detailsOf(sender).reply)).toEqual([reply, reply, expiredReply]);
});

test('scopes stay with their requests while the oldest are dropped', () => {
  const scopeAt = (index: number) => (index % 7 < 3 ? ann : localScope);
  let table = new RequestTable();
  for (let index = 0; index < 1_020; index++) {
    table.add(senderOf(`${index}`, scopeAt(index)), true);
    if (index % 101 === 0) table = new RequestTable(table.toInline());
  }
  for (const index of [19, 20, 21, 23, 24, 500, 1_017, 1_018, 1_019]) {
    const found = [ann, localScope, anonymous].filter((scope) => table.outcomeOf(senderOf(`${index}`, scope)));
    expect(found, `${index}`).toEqual(index < 20 ? [] : [scopeAt(index)]);
  }
});
