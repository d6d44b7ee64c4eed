/** A store at its size limit can be taken over and emptied, and then accepts writes again. */
// @module-tag slow
import { expect, test } from 'vitest';
import { delay } from '../../../../timing/waiting.ts';
import { memoryNetwork } from '../../../support/durable/memoryBroker.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';

const limits = ['accountBytesMax', 'streamBytesMax', 'serverBytesMax'] as const;

test.each(limits)('a store that has reached %s', (limit) => {
  const network = memoryNetwork();
  const { server, clock } = network;
  server.shardCount = 1;
  server.faults[limit] = limit === 'serverBytesMax' ? 400_000 : 200_000;
  const run = async (): Promise<void> => {
    const first = await joinStorage(network);
    const tokens: string[] = [];
    const fill = async (bytes: number): Promise<void> => {
      for (;;) {
        const token = `k${tokens.length}`;
        await first.commit(token, 'x'.repeat(bytes));
        tokens.push(token);
      }
    };
    for (const bytes of [10_000, 10_000, 10_000, 10_000, 1_000, 100, 1]) {
      await expect(fill(bytes)).rejects.toMatchObject({ kind: 'full' });
      await delay(clock, 6_000);
    }
    first.kill();
    const second = await joinStorage(network);
    await Promise.all(tokens.map((token) => second.commit(token, undefined)));
    await delay(clock, 6_000);
    await second.commit('new', 'x'.repeat(10_000));
    expect(Object.keys(await second.scan())).toEqual(['new']);
  };
  return network.settled(run(), 200_000);
});
