/** When a shard's writer may still write. The tests ask directly, because its retry delays would blur each limit. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { Shard } from '../../../../storage/distributed/ownership/shard.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';

/** Starts a claim. A delayed claim never reaches the stream, although heartbeats are echoed. */
const startClaim = async (outcome: 'accepted' | 'delayed') => {
  const claim = vi.spyOn(Shard, 'claim');
  onTestFinished(() => claim.mockRestore());
  const network = memoryNetwork();
  network.server.faults.latencyMs = 0;
  network.server.shardCount = 1;
  const owner = await network.settled(joinStorage(network));
  if (outcome === 'delayed') owner.broker.appendsHeldUntilMs = 60_000;
  await network.clock.runUntil(() => claim.mock.calls.length > 0, 1_000, 'the claim');
  if (outcome === 'accepted') await network.settled(owner.partitionOf('a'));
  const { mayWrite } = claim.mock.calls[0]![0];
  expect(mayWrite()).toBe(true);
  const mayWriteAfter = async (ms: number): Promise<boolean> => {
    await network.clock.advance(ms);
    return mayWrite();
  };
  return { clock: network.clock, owner, mayWriteAfter };
};

test('a claim expires after 15 s', async () => {
  const { mayWriteAfter } = await startClaim('delayed');
  expect([await mayWriteAfter(14_999), await mayWriteAfter(1)]).toEqual([true, false]);
});

test('a claim stops when heartbeats are no longer echoed', async () => {
  const { owner, mayWriteAfter } = await startClaim('delayed');
  owner.broker.link = 'down';
  expect(await mayWriteAfter(2_000)).toBe(false);
});

test('after a reconnection, a claim waits for the heartbeats of its peers', async () => {
  const { owner, mayWriteAfter } = await startClaim('delayed');
  owner.broker.link = 'down';
  owner.broker.link = 'minority';
  expect([await mayWriteAfter(100), await mayWriteAfter(500)]).toEqual([false, true]);
});

test.each(['handOver', 'close'] as const)('a claim stops on %s', async (method) => {
  const { owner, mayWriteAfter } = await startClaim('delayed');
  void owner.placement[method]?.();
  expect(await mayWriteAfter(0)).toBe(false);
});

test('an owner on the minority side stops writing 15 s after its shard was paused', async () => {
  const { clock, owner, mayWriteAfter } = await startClaim('accepted');
  expect(await mayWriteAfter(20_000)).toBe(true);
  owner.broker.link = 'minority';
  await clock.runUntil(() => owner.placement.owned('a') === undefined, 10_000, 'the pause');
  expect([await mayWriteAfter(14_999), await mayWriteAfter(1)]).toEqual([true, false]);
});

test('an owner that is releasing its shard does not wait for an unreachable server', async () => {
  const { owner, mayWriteAfter } = await startClaim('accepted');
  owner.broker.link = 'down';
  void owner.placement.close();
  expect([await mayWriteAfter(1_000), await mayWriteAfter(1_000)]).toEqual([true, false]);
});
