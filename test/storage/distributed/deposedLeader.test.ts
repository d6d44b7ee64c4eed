/** Reads that a deposed stream leader answers with outdated data. */
import { expect, test, vi } from 'vitest';
import { readNewestEntry } from '../../../storage/commitLog/logTail.ts';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { staleLeaderMaxMs } from '../../../storage/distributed/deposedLeader.ts';
import { shardOf } from '../../../storage/distributed/layout.ts';
import { inboxStream } from '../../../storage/distributed/singleton/singletonRecord.ts';
import { SingletonStore } from '../../../storage/distributed/singleton/singletonStore.ts';
import { delay } from '../../../timing/waiting.ts';
import type { MemoryBrokerServer } from '../../support/broker/brokerServer.ts';
import { checkpointedMs } from '../../support/durable/brokerScenario.ts';
import { memoryNetwork, unobserved } from '../../support/durable/memoryBroker.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const records = shardNames(address, shardOf('a')).records.name;
const checkpointMs = 6_000;

/** Cuts off a stream's leader. The returned function lets it answer one read, after skipping the given number. */
const depose = (server: MemoryBrokerServer, name: string) => {
  const outdated = server.log(name).snapshot();
  return (skipped = 0): void => {
    let reads = 0;
    vi.spyOn(server, 'responder').mockImplementation((read) =>
      read === name && reads++ === skipped ? outdated : server.log(read),
    );
  };
};

const it = (title: string, body: (network: ReturnType<typeof memoryNetwork>) => Promise<void>): void =>
  test(title, () => {
    const network = memoryNetwork();
    network.server.provesReads = false;
    return network.settled(body(network));
  });

const replaceRecord = async (network: ReturnType<typeof memoryNetwork>) => {
  const owner = await joinStorage(network);
  const seen: (string | undefined)[] = [];
  owner.placement.records.watch('a', (data) => seen.push(textOf(data)));
  await owner.commit('a', 'old');
  await delay(network.clock, checkpointMs);
  const answerOnce = depose(network.server, records);
  await owner.commit('a', 'new');
  await delay(network.clock, checkpointMs);
  answerOnce();
  return { owner, seen };
};

it('an owner does not load a record that it has replaced', async (network) => {
  const { owner } = await replaceRecord(network);
  expect(await owner.read('a')).toBe('new');
});

it('a new owner does not load a record that its predecessor has replaced', async (network) => {
  const { clock, server } = network;
  const first = await joinStorage(network);
  await first.commit('a', 'old');
  await delay(clock, checkpointMs);
  const answerOnce = depose(server, records);
  server.cutOffLeaders.set(records, server.log(records).snapshot());
  await first.commit('a', 'new');
  await delay(clock, checkpointMs);
  await first.placement.close();
  const second = await joinStorage(network);
  // The claims of all shards read from the same stream.
  await delay(clock, 2_000);
  answerOnce();
  expect(await second.read('a')).toBe('new');
});

it('the log is trimmed even if a replica never returns', async (network) => {
  const { clock, server } = network;
  const { logs, log } = shardNames(address, shardOf('a'));
  const owner = await joinStorage(network);
  server.cutOffLeaders.set(records, server.log(records).snapshot());
  await owner.commit('a', 'new');
  const isLogged = async (afterMs: number) => {
    await delay(clock, afterMs);
    const { savedIndex, changedIndex } = await readNewestEntry(network.connect().stream(logs.name), log);
    return savedIndex < changedIndex;
  };
  expect([await isLogged(staleLeaderMaxMs), await isLogged(checkpointedMs)]).toEqual([true, false]);
});

it('a subscription does not go back to an earlier state', async (network) => {
  const { seen } = await replaceRecord(network);
  await delay(network.clock, 20_000);
  // The record did not exist when the subscription began.
  expect(seen).toEqual(['', 'old', 'new']);
});

it("a singleton's next claim does not repeat the events that it has handled", async (network) => {
  const { clock, random, connect, server } = network;
  const listeners = { onAcquired: () => {}, onLost: () => {}, onCommitted: () => {}, observer: unobserved };
  const options = { ...listeners, broker: connect(), address, processName: 'a', capacity: 100, clock, random };
  const store = await SingletonStore.open(options);
  await delay(clock, 1_000);
  const claim = await store.claim();
  const answerOnce = depose(server, inboxStream(address));
  await store.enqueue(Uint8Array.of(1));
  await claim.commit({ handled: 1, entries: {} });
  // The first read checks the inbox for lost data.
  answerOnce(1);
  expect((await store.claim()).record.handled).toBe(1);
});
