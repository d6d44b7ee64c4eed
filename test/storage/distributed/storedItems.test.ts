/** A backup of a busy application is from one moment, or it says that it is not. */
// @module-tag slow
import { expect, test, vi } from 'vitest';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { layouts, selectLayout } from '../../support/durable/layouts.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const cases = layouts.flatMap((layout) => [true, false].map((pauses) => ({ layout, pauses })));

test.each(cases)('a backup finishes beside a writer that never rests: %o', ({ layout, pauses }) => {
  const network = memoryNetwork();
  network.server.shardCount = 2;
  network.server.faults.latencyMs = 10;
  const run = async (): Promise<void> => {
    const broker = network.connect();
    await selectLayout(layout, broker, { cluster: 'local', name: 'order' });
    const { commit } = await joinStorage(network);
    const tokens = ['a', 'b', 'c', 'd'];
    let count = 0;
    const writeAll = async (): Promise<void> => {
      for (const token of tokens) await commit(token, String(++count));
    };
    await writeAll();
    const counts: number[] = [];
    const keepWriting = async (): Promise<void> => {
      while (counts.length === 0) await writeAll();
    };
    const writing = keepWriting();
    // The request to pause reaches no process of release 0.5.
    if (!pauses) vi.spyOn(broker, 'publish').mockReturnValue();
    const onMissed = vi.fn();
    for await (const { data } of readSharedItems(broker, 'local', network.clock, { cut: { onMissed } }))
      counts.push(Number(textOf(data)));
    await writing;
    expect(counts).toHaveLength(tokens.length);
    expect(onMissed).toHaveBeenCalledTimes(pauses ? 0 : 1);
    if (pauses) expect(Math.max(...counts) - Math.min(...counts)).toBe(tokens.length - 1);
  };
  return network.settled(run());
});
