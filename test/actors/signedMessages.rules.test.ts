/** Tests each check of a signed message alone. */

import { expect, test } from 'vitest';
import { membersFact } from '../../actors/facts.ts';
import { checkNonceReplay, verifyBusMessage, verifyDatagram } from '../../actors/signedMessages.ts';
import type { BusMessage } from '../../bus/bus.ts';
import { withoutMember } from '../../protocol/membership/successor.ts';
import { signatureBytes, termOf } from '../../protocol/messages.ts';
import type { Topic } from '../../protocol/topics.ts';
import { enableVerificationCache, encodeMessage, signMessage } from '../../protocol/wire.ts';
import { FactBoard } from '../../runtime/core/messaging/facts.ts';
import { beaconOf, filled, firstSnapshot, identityOf, macOf, signAs, TestNode } from '../support/cluster/testNode.ts';

const claim = { type: 'coordinator', clusterHead: macOf('validator-3'), term: termOf(2, 3) } as const;
const message: BusMessage<Topic> = {
  from: 'validator-3',
  topic: 'election.coordinator',
  payload: signAs('validator-3', claim),
  format: 'tlv',
};

test.each<[string, Partial<BusMessage<Topic>>, string]>([
  ['is not binary', { payload: {} }, 'not_a_radio_message'],
  ['is cut off', { payload: signAs('validator-3', claim).subarray(0, -1) }, 'wire_truncated'],
  ['arrives on another topic', { topic: 'election.heartbeat' }, 'wrong_type'],
  ['is relayed by another member', { from: 'validator-1' }, 'wrong_sender'],
  ['is signed by another member', { payload: signAs('validator-1', claim) }, 'bad_signature'],
  [
    'is signed for another cluster',
    { payload: signMessage(claim, 'other', identityOf('validator-3').sign) },
    'bad_signature',
  ],
])('a message that %s is rejected', (_, change, refused) => {
  expect(verifyBusMessage(new TestNode().world, { ...message, ...change })).toEqual({ refused });
});

test('a message is accepted only while its signer is a member', () => {
  const node = new TestNode();
  expect(verifyBusMessage(node.world, message)).toMatchObject({ member: { name: 'validator-3' } });
  node.setMembers(withoutMember(firstSnapshot, 'validator-3'));
  expect(verifyBusMessage(node.world, message)).toEqual({ refused: 'not_a_member' });
  node.facts.state(membersFact, null);
  expect(verifyBusMessage(node.world, message)).toEqual({ refused: 'no_membership' });
});

test('a node that has just started accepts no message, but already remembers nonces', () => {
  const world = { ...new TestNode().world, facts: new FactBoard() };
  expect(verifyBusMessage(world, message)).toEqual({ refused: 'no_membership' });
  const use = () => checkNonceReplay(world, { topic: 'keys', from: 'device-1', nonce: filled(16, 1) })?.refused;
  expect([use(), use()]).toEqual([undefined, 'replayed_nonce']);
});

test('a datagram must be a beacon signed by its leader', () => {
  const { world } = new TestNode();
  expect(verifyDatagram(world, beaconOf().bytes)).toHaveProperty('member');
  expect(verifyDatagram(world, beaconOf().bytes.subarray(0, -1))).toEqual({ refused: 'wire_truncated' });
  expect(verifyDatagram(world, signAs('validator-3', claim))).toEqual({ refused: 'wrong_type' });
  expect(verifyDatagram(world, beaconOf({ clusterHead: macOf('validator-1') }).bytes)).toEqual({
    refused: 'bad_signature',
  });
});

test('a flood cannot evict a nonce that is less than a minute old', () => {
  const { world, clock } = new TestNode();
  const use = (id: number) =>
    checkNonceReplay(world, { topic: 'keys', from: 'device-1', nonce: filled(16, id) })?.refused;
  clock.advanceSync(60_000);
  for (let id = 0; id < 128; id++) expect(use(id)).toBeUndefined();
  clock.advanceSync(59_999);
  expect([use(128), use(0)]).toEqual(['too_many_nonces', 'replayed_nonce']);
  clock.advanceSync(1);
  expect([use(128), use(1)]).toEqual([undefined, 'replayed_nonce']);
});

test('a verified signature does not cover trailing bytes or other content, even with the cache of simulations', () => {
  enableVerificationCache();
  const { world } = new TestNode();
  const valid = signAs('validator-3', claim);
  const changed = encodeMessage({ ...claim, term: termOf(3, 3), signature: valid.subarray(-signatureBytes) });
  expect(verifyBusMessage(world, message)).toHaveProperty('member');
  expect(verifyBusMessage(world, { ...message, payload: Uint8Array.of(...valid, 0) })).toHaveProperty('refused');
  expect(verifyBusMessage(world, { ...message, payload: changed })).toEqual({ refused: 'bad_signature' });
});
