/** However long a deposed leader keeps answering, none of its outdated replies is used. */
import { expect, test, vi } from 'vitest';
import { sleep } from '../../../bus/waiting.ts';
import { layouts, selectLayout } from '../../support/durable/layouts.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

test.each(layouts)('a read in the %s layout is current, or it fails', (layout) => {
  const network = memoryNetwork();
  const { server, clock } = network;
  server.shardCount = 1;
  const run = async (): Promise<void> => {
    await selectLayout(layout, network.connect(), { cluster: 'local', name: 'order' });
    const first = await joinStorage(network);
    await first.commit('a', 'old');
    await sleep(clock, 6_000);
    const outdated = new Map(Array.from(server.streams, ([name, log]) => [name, log.snapshot()]));
    await first.commit('a', 'new');
    await sleep(clock, 6_000);
    first.kill();
    const second = await joinStorage(network);
    const partition = await second.partitionOf('a');
    const reader = await joinStorage(network, { ownsPartitions: false });
    const reads = [async () => textOf((await partition.get('a'))?.data)];
    if (layout === 'commit-log')
      reads.push(
        async () => textOf(await reader.placement.records.get('a')),
        async () => (await reader.scan()).a,
      );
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
