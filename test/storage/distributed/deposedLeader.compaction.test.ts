/** Deletions and compactions in the stream-per-shard layout, while a deposed leader answers some reads. */
import { expect, test } from 'vitest';
import { leaderStepDownMs } from '../../../storage/distributed/deposedLeader.ts';
import { shardConfig } from '../../../storage/distributed/layout.ts';
import { delay } from '../../../timing/waiting.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const stream = shardConfig({ cluster: 'local', name: 'order' }, 0);
const seeds = Array.from({ length: 12 }, (_, index) => index + 1);

/** Starts an owner with three records, and returns it with a copy of the stream for a deposed leader. */
const setUp = async (seed: number) => {
  const network = memoryNetwork(seed);
  const { server, settled } = network;
  Object.assign(server, { provesReads: false, shardCount: 1, fileBytes: 1_000 });
  server.create(stream, false);
  const owner = await settled(joinStorage(network));
  for (const token of ['deleted', 'changed', 'unchanged']) await settled(owner.commit(token, 'old'));
  return { ...network, owner, outdated: server.log(stream.name).snapshot() };
};

test.each(seeds)('a compaction restores no old record and blocks no commit, with seed %i', async (seed) => {
  const { server, clock, settled, owner, outdated } = await setUp(seed);
  await settled(owner.commit('changed', 'new'));
  server.deposed.set(stream.name, outdated);
  await settled(owner.commit('deleted', undefined, { erases: true }));
  await settled(delay(clock, leaderStepDownMs));
  server.deposed.clear();
  await settled(owner.commit('later', 'new'));
  expect(await settled(owner.scan())).toEqual({ changed: 'new', unchanged: 'old', later: 'new' });
});

test('an owner does not load a record that it has deleted', async () => {
  const { server, settled, owner, outdated } = await setUp(1);
  await settled(owner.commit('deleted', undefined));
  server.responder = () => outdated;
  await expect(settled(owner.read('deleted'))).rejects.toThrow('outdated');
});
