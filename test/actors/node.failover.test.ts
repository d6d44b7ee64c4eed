/** Two validators and a device with the `field` preset, from the first election to a failover, in virtual time. */
// @module-tag slow
import { expect, test } from 'vitest';
import { leaderFact } from '../../actors/facts.ts';
import { keyring } from '../../actors/identity/keyring.ts';
import { fromHex, toHex } from '../../protocol/bytes.ts';
import { SimulatedCluster } from '../../simulation/index.ts';

const [first, second, device] = ['validator-1', 'validator-2', 'device-1'] as const;
const macs = new Map([
  [first, fromHex('000000000001')],
  [second, fromHex('000000000002')],
  [device, fromHex('000000000003')],
]);

test('the nodes elect a leader, agree on epochs, rotate keys every epoch and replace a failed leader', async () => {
  const cluster = await SimulatedCluster.create({ seed: 1, preset: 'field', macs });
  const leaderOf = (name: string) => cluster.facts(name).get(leaderFact)?.name;
  const epochs = () => cluster.nodes.filter((name) => cluster.isRunning(name)).map((name) => cluster.epochNow(name));
  const keysAt = (name: string) => {
    const world = cluster.world(name);
    const [epoch, mac] = [cluster.epochNow(name), toHex(cluster.member(device).mac)];
    const keys = keyring.of(world).findReceivedKeys(epoch, mac) ?? keyring.of(world).findDerivedKeys(epoch, mac);
    return keys && toHex(keys.featureKey);
  };

  cluster.start(first);
  cluster.start(second);
  await cluster.clock.advance(1_000);
  expect(leaderOf(second), 'the validator with the higher MAC leads within a second').toBe(second);

  cluster.start(device);
  await cluster.clock.advance(6_000);
  expect(cluster.nodes.map((name) => cluster.isSynchronized(name))).toEqual([true, true, true]);
  expect(new Set(epochs()).size, 'all are in the same epoch after the next beacon').toBe(1);

  const [before, epoch] = [keysAt(device), cluster.epochNow(device)];
  expect(before).toBeDefined();
  expect(keysAt(second)).toBe(before);
  await cluster.clock.advance(30_000);
  expect(epochs()).toEqual([epoch + 1, epoch + 1, epoch + 1]);
  expect(keysAt(device)).not.toBe(before);
  expect(keysAt(second)).toBe(keysAt(device));

  cluster.crash(second);
  await cluster.clock.advance(5_000 + 2_000 + 2_000);
  expect(leaderOf(first), 'five seconds of silence, then two without an answer').toBe(first);
  await cluster.clock.advance(30_000);
  expect(epochs()).toEqual([epoch + 2, epoch + 2]);
  expect(cluster.isSynchronized(device)).toBe(true);
});
