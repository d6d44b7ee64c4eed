/** Tests that a leader's beacons never go back in sequence number, epoch or configuration. */

import { expect, test } from 'vitest';
import { lastSentBeaconFact } from '../../../actors/facts.ts';
import { beacon } from '../../../actors/time/beacon.ts';
import { recordConfig } from '../../../actors/time/featureConfig.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { type Beacon, termOf } from '../../../protocol/messages.ts';
import { beaconOf, filled, TestNode } from '../../support/cluster/testNode.ts';

const nextBeacon = (node: TestNode, term = termOf(2, 3)): Beacon | null => {
  const { actor } = node.start(beacon);
  actor.send({ type: 'leadership.won', term });
  return actor.getSnapshot().context.lastBeacon;
};

test.each([
  [2, 7],
  [3, 1],
])('after beacon 6 of round 2, a restarted actor begins round %i with number %i', (round, beaconSeq) => {
  const node = new TestNode('validator-3');
  node.facts.state(lastSentBeaconFact, beaconOf());
  expect(nextBeacon(node, termOf(round, 3))).toMatchObject({ beaconSeq });
});

test('a leader whose clock is behind announces the highest epoch that it has accepted', () => {
  const node = new TestNode('validator-3');
  node.setClock({ epoch: 12 });
  expect(nextBeacon(node)!.epoch).toBe(12);
});

test('the highest configuration survives a restart, and is rotated when it is due', () => {
  const node = new TestNode('validator-3');
  const current = beaconOf().featureConfig;
  for (const config of [
    { ...current, version: 9 },
    current,
    { ...current, version: 1 },
    { ...current, configId: filled(16, 0) },
  ])
    recordConfig(node.world, config, 10);
  expect(toHex(nextBeacon(node.restart())!.featureConfig.configId)).toBe(toHex(current.configId));
  node.setClock({ epoch: 20 });
  expect(nextBeacon(node)!.featureConfig.version).toBe(3);
});
