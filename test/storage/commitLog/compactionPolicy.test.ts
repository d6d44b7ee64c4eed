/** One of the owners that share a record stream compacts it, no matter which owner has left the tombstones. */
import { expect, test } from 'vitest';
import { delay } from '../../../timing/waiting.ts';
import {
  checkpointedMs,
  type MemoryNetwork,
  numberedTokens,
  onMemoryBroker,
  recordPublished,
} from '../../support/durable/brokerScenario.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const stream = 'isochron-local-store-records-0';
const filler = 'iso.v1.local.store.records-0.filler';

/** Leaves the tombstones of a definition that never runs again, and then lowers the minimum for a compaction. */
const leaveTombstones = async (network: MemoryNetwork): Promise<void> => {
  const { commit, placement } = await joinStorage(network, { name: 'retired' });
  await Promise.all([commit('live', 'kept'), ...numberedTokens(200).map((token) => commit(token, undefined))]);
  await delay(network.clock, checkpointedMs);
  await placement.close();
  network.server.fileBytes = 2_000;
};

const listRecords = ({ server }: MemoryNetwork): readonly string[] =>
  Object.keys(server.log(stream).state('>').subjects).flatMap((subject) => subject.split('.of.').slice(1));

test('owners that start together compact the garbage of another definition once', () =>
  onMemoryBroker(1, async (network) => {
    await leaveTombstones(network);
    const copies = recordPublished(network, 'iso.v1.local.store.records-0.retired.*.of.live');
    await Promise.all(['order', 'cart', 'quote'].map((name) => joinStorage(network, { name })));
    await delay(network.clock, 40_000);
    expect([listRecords(network), copies.length]).toEqual([['live'], 1]);
  }));

test('a compaction that release 0.8 left unfinished starts again, although it has voided the counts', () =>
  onMemoryBroker(1, async (network) => {
    await leaveTombstones(network);
    network.server.log(stream).append({ subject: filler, data: new Uint8Array() });
    await joinStorage(network);
    await delay(network.clock, 5_000);
    expect(listRecords(network)).toEqual(['live']);
  }));

test('another owner continues the compaction of a process that dies, without new filler', () =>
  onMemoryBroker(1, async (network) => {
    await leaveTombstones(network);
    const first = await joinStorage(network);
    while (network.server.log(stream).last(filler)?.header('Isochron-Filler-Start') === undefined)
      await delay(network.clock, 1);
    first.kill();
    expect(listRecords(network)).toHaveLength(201);
    const fillers = recordPublished(network, filler);
    await joinStorage(network, { name: 'cart' });
    await delay(network.clock, 5_000);
    expect([listRecords(network), fillers]).toEqual([['live'], []]);
  }));
