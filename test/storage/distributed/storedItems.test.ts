/** A backup of a busy application is from one moment, or it says that it is not. */
// @module-tag slow
import { expect, test, vi } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { BrokerError } from '../../../storage/broker.ts';
import { readSharedItems } from '../../../storage/distributed/storedItems.ts';
import { memoryNetwork } from '../../support/durable/memoryBroker.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

test.each([{ pauses: true }, { pauses: false }])(
  'a backup finishes beside a writer that never rests: %o',
  ({ pauses }) => {
    const network = memoryNetwork();
    network.server.shardCount = 2;
    network.server.faults.latencyMs = 10;
    const run = async (): Promise<void> => {
      const broker = network.connect();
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
  },
);

test('a backup is complete whichever read finds its stream without a leader', () => {
  const network = memoryNetwork();
  network.server.shardCount = 2;
  const run = async (): Promise<void> => {
    const broker = network.connect();
    const { commit, storage } = await joinStorage(network);
    await commit('a', 'state');
    await storage.history.add('a', utf8('step'));
    await storage.deadLetters.add('a', [{ id: 'one', data: utf8('letter') }]);
    let readsUntilFailure = 0;
    const openStream = broker.stream.bind(broker);
    vi.spyOn(broker, 'stream').mockImplementation((name) => {
      const stream = openStream(name);
      const readIndex = stream.readIndex.bind(stream);
      stream.readIndex = () =>
        --readsUntilFailure === 0 ? Promise.reject(new BrokerError('unavailable', 'no leader')) : readIndex();
      return stream;
    });
    let failingRead = 0;
    while (readsUntilFailure <= 0) {
      readsUntilFailure = ++failingRead;
      const kinds: string[] = [];
      for await (const { kind } of readSharedItems(broker, 'local', network.clock)) kinds.push(kind);
      expect(kinds.sort()).toEqual(['letter', 'past', 'record']);
    }
    expect(failingRead).toBeGreaterThan(3);
  };
  return network.settled(run());
});
