/** Deleted records stay deleted when the server crashes, and their tombstones do not accumulate. */
import { expect, test } from 'vitest';
import { delay } from '../../../../timing/waiting.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';

test.each([
  ['before a compaction', 1, 1],
  ['after a compaction', 20, 0],
])('a server crash %s revives no record', { tags: 'slow' }, (_, deletions, tombstones) => {
  const network = memoryNetwork();
  const { server, clock } = network;
  server.shardCount = 1;
  server.faults.streamBytesMax = 100_000;
  const run = async (): Promise<void> => {
    const { commit, scan } = await joinStorage(network);
    await commit('live', 'kept');
    for (const text of ['old', undefined]) {
      await Promise.all(Array.from({ length: deletions }, (_, index) => commit(`k${index}`, text)));
      await delay(clock, 15_000);
    }
    server.crash();
    expect(await scan()).toEqual({ live: 'kept' });
    const stored = [...server.streams.values()].flatMap((log) => log.replicated(0, 1));
    expect(stored.filter(({ subject }) => subject.includes('.of.k'))).toHaveLength(tombstones);
  };
  return network.settled(run());
});

test('a secure erasure fills each stream only once', { tags: 'slow' }, () => {
  const network = memoryNetwork();
  network.server.shardCount = 1;
  const run = async (): Promise<void> => {
    const { commit } = await joinStorage(network);
    await commit('a', 'secret');
    await commit('a', undefined, { erases: true });
    await delay(network.clock, 15_000);
    for (const log of network.server.streams.values()) {
      expect(log.history().reduce((sum, { data }) => sum + data.length, 0)).toBeLessThan(10_000_000);
      expect(Object.keys(log.state('>').subjects).join()).not.toMatch(/of\.a|forgotten/);
    }
  };
  return network.settled(run());
});

test('a first scan on a lagging follower returns no erased record', async () => {
  const network = memoryNetwork();
  const { server, clock, settled } = network;
  Object.assign(server, { shardCount: 1, fileBytes: 1_000 });
  const { commit, scan } = await settled(joinStorage(network));
  for (const token of ['erased', 'live']) await settled(commit(token, 'old'));
  await clock.advance(15_000);
  await settled(commit('erased', undefined, { erases: true }));
  await clock.advance(2_000);
  server.faults.followerLagMs = 5_000;
  expect(await settled(scan())).toEqual({ live: 'old' });
});
