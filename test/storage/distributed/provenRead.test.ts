/** However long a deposed leader keeps answering, none of its outdated replies is used. */
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { Bucket } from '../../../storage/distributed/bucket.ts';
import { delay } from '../../../timing/waiting.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

test('a read is current, or it fails', () => {
  const network = memoryNetwork();
  const { server, clock } = network;
  server.shardCount = 1;
  const run = async (): Promise<void> => {
    const first = await joinStorage(network);
    await first.broker.createBucket('singletons');
    const bucket = new Bucket(network.connect(), 'singletons');
    const write = async (text: string): Promise<void> => {
      const data = utf8(text);
      await first.commit('a', text);
      await first.storage.deadLetters.add('a', [{ id: text, data }]);
      await first.storage.history.add('a', data);
      await bucket.stream.append({ subject: bucket.subjectOf('a.state'), data });
    };
    await write('old');
    await delay(clock, 6_000);
    const outdated = new Map(Array.from(server.streams, ([name, log]) => [name, log.snapshot()]));
    await write('new');
    await delay(clock, 6_000);
    first.kill();
    const second = await joinStorage(network);
    const partition = await second.partitionOf('a');
    const reader = await joinStorage(network, { ownsPartitions: false });
    const { records } = reader.placement;
    const { deadLetters, history } = reader.storage;
    const reads = [
      async () => textOf((await partition.get('a'))?.data),
      async () => textOf(await records.get('a')),
      async () => (await reader.scan()).a,
      async () => textOf((await deadLetters.next(1))?.data),
      async () => textOf((await history.read('a')).at(-1)),
      async () => textOf((await bucket.getCurrent('a.state', clock))?.value),
    ];
    server.faults.followerLagMs = 60_000;
    vi.spyOn(server, 'responder').mockImplementation(
      (name) => (server.happens(0.3) && outdated.get(name)) || server.log(name),
    );
    for (const read of reads) {
      const results = new Set<string | undefined>();
      for (let count = 0; count < 20; count++) results.add(await read().catch(() => 'failed'));
      expect([...results].filter((result) => result !== 'failed')).toEqual(['new']);
    }
  };
  return network.settled(run(), 600_000);
});
