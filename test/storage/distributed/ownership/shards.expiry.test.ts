/** When the owner of a shard stops trusting its ownership, on a network without latency. */
import { expect, test } from 'vitest';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';

const setUp = async () => {
  const network = memoryNetwork();
  network.server.faults.latencyMs = 0;
  network.server.shardCount = 1;
  const owner = await network.settled(joinStorage(network));
  return { ...network, network, owner, shard: await network.settled(owner.partitionOf('a')) };
};

test('a stalled owner stops owning its shard before any of its timers fire', async () => {
  const { clock, owner, shard } = await setUp();
  expect(shard.isHeld).toBe(true);
  owner.clock.stall(5_000);
  await clock.advance(2_000);
  expect([shard.isHeld, owner.placement.owned('a') !== undefined]).toEqual([false, false]);
});

test('a read needs a new confirmation 1.4 s after the last write was sent', async () => {
  const { clock, owner, shard, settled } = await setUp();
  await settled(Promise.all([shard.confirmed?.(), shard.confirmed?.()]));
  const sentMs = clock.elapsed();
  owner.broker.appendsHeldUntilMs = sentMs + 100;
  await settled(owner.commit('a', 'state'));
  await clock.advance(sentMs + 1_399 - clock.elapsed());
  expect(shard.confirmed?.()).toBeUndefined();
  await clock.advance(1);
  const confirmation = shard.confirmed?.();
  expect(confirmation).toBeInstanceOf(Promise);
  await settled(confirmation!);
});

test('a renewed fencing token exceeds the one that a receiver has seen', async () => {
  const { shard, settled } = await setUp();
  await settled(shard.fence!.renew(1_000));
  expect(shard.fence?.number).toBe(1_001);
});

test('a replaced owner can neither commit nor renew its token, and its tasks are assumed to run for 15 s', async () => {
  const { clock, network, owner, shard, settled } = await setUp();
  await settled(owner.commit('a', 'acknowledged'));
  owner.broker.link = 'down';
  const successor = await settled(joinStorage(network));
  const taken = await settled(successor.partitionOf('a'));
  const takenMs = clock.elapsed();
  owner.broker.link = 'majority';
  await expect(
    settled(Promise.all(shard.commit([{ token: 'a', data: undefined, dueMs: undefined }]))),
  ).rejects.toMatchObject({ code: 'LEASE_LOST' });
  await settled(shard.fence!.renew(1_000));
  owner.kill();
  expect(shard.fence?.number).toBeLessThan(taken.fence!.number);
  expect(await settled(successor.read('a'))).toBe('acknowledged');
  for (const [afterMs, mayPreviousOwnerBeRunning, followsCrash] of [
    [14_900, true, true],
    [15_000, false, true],
    [30_000, false, false],
  ] as const) {
    await clock.advance(takenMs + afterMs - clock.elapsed());
    expect([taken.mayPreviousOwnerBeRunning, taken.followsCrash]).toEqual([mayPreviousOwnerBeRunning, followsCrash]);
  }
});
