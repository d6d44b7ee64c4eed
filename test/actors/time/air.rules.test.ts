/** Tests that UDP beacons pass the same checks as those from the bus, and are used only while the bus is silent. */

import { expect, test } from 'vitest';
import { air } from '../../../actors/time/air.ts';
import { MemoryUdpNetwork } from '../../../bus/memoryUdp.ts';
import type { ActorWorld } from '../../../index.ts';
import { termOf } from '../../../protocol/messages.ts';
import { beaconOf, TestNode } from '../../support/cluster/testNode.ts';

test.each([
  ['a valid beacon', 3_001, beaconOf(), 1],
  ['a valid beacon', 3_000, beaconOf(), 0],
  ['a beacon of an earlier term', 3_001, beaconOf({ term: termOf(1, 3) }), 0],
  ['the beacon of a device', 3_001, beaconOf({}, 'device-2'), 0],
])('a device checks %s after %i ms without beacons on the bus', async (_, silentMs, { bytes }, accepted) => {
  const { clock, events, world } = new TestNode('device-1');
  const network = new MemoryUdpNetwork({ clock });
  const effects = air.effects!({ ...world, air: network.connect('device-1') } as unknown as ActorWorld);
  effects.receiveDatagrams(undefined, new AbortController().signal, (event) => events.push(event));
  await clock.advance(silentMs);
  network.connect('validator-3').broadcast(bytes);
  await clock.settle();
  expect(events).toHaveLength(accepted);
});
