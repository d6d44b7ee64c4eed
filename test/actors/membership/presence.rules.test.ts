/** Tests the authentication, freshness and replay protection of presence heartbeats. */

import { expect, test } from 'vitest';
import { peerTable } from '../../../actors/membership/peerTable.ts';
import { presence } from '../../../actors/membership/presence.ts';
import { macOf, signAs, startMs, TestNode } from '../../support/cluster/testNode.ts';

const receive = (node: TestNode, count: number, offsetMs = 0, signer = 'device-1') => {
  const heartbeat = signAs(signer, {
    type: 'presence',
    from: macOf('device-1'),
    count,
    timestampMs: startMs + offsetMs,
    lateMs: 0,
    missing: [],
  });
  return node.load(presence).receive('device-1', 'presence.here', heartbeat);
};

test.each([
  [-300_001, 'not_fresh'],
  [-300_000, 'heartbeat.received'],
  [300_000, 'heartbeat.received'],
  [300_001, 'not_fresh'],
])('a heartbeat dated %i ms from now results in %s', (offsetMs, result) => {
  expect(receive(new TestNode(), 1, offsetMs)).toBe(result);
});

test('a heartbeat signed by another member is rejected', () => {
  expect(receive(new TestNode(), 1, 0, 'device-2')).toBe('bad_signature');
});

test('a heartbeat cannot be replayed, even after a restart', () => {
  const node = new TestNode();
  const { effects } = node.load(presence);
  effects.trackMembers(undefined);
  effects.recordHeartbeat({ from: 'device-1', count: 5, lateMs: 0, missing: [] });
  peerTable.of(node.world).save(node.store, 0);
  for (const receiver of [node, node.restart()])
    expect([4, 5, 6].map((count) => receive(receiver, count))).toEqual(['replayed', 'replayed', 'heartbeat.received']);
});

test.each([
  [300_000, startMs + 300_001],
  [300_001, startMs],
])('after a clock that was %i ms ahead is corrected, the next sequence number is %i', (aheadMs, expected) => {
  const peers = peerTable.of(new TestNode().world);
  peers.nextSequenceNumber(startMs + aheadMs, 300_000);
  expect(peers.nextSequenceNumber(startMs, 300_000)).toBe(expected);
});
