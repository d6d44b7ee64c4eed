/** A process that owns no shard reads the commit log during a rollback or a compaction. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { actorsBucket } from '../../../storage/distributed/layout.ts';
import { Watermarks } from '../../../storage/distributed/watermarks.ts';
import { deferred } from '../../../timing/promises.ts';
import { delay } from '../../../timing/waiting.ts';
import { checkpointedMs, type MemoryNetwork, onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const names = shardNames(address, 0);

describe('a subscription ignores a rolled-back log', () => {
  const lost = { code: 'STORAGE_LOST' };
  /** Within this time, a subscription rereads its record, and repeats that read if it finds an older version. */
  const rereadMs = 20_000;

  /** Lets a subscriber see two versions of a record, and then rolls the log back to the first version. */
  const rollBack = async (network: MemoryNetwork) => {
    const { server, clock } = network;
    const owner = await joinStorage(network);
    const { records } = (await joinStorage(network, { ownsPartitions: false })).placement;
    const seen: (string | undefined)[] = [];
    records.watch('a', (data) => seen.push(textOf(data)));
    await owner.commit('a', 'old');
    await delay(clock, 100);
    const rolledBackLog = server.log(names.logs.name).snapshot();
    await owner.commit('a', 'new');
    await delay(clock, 100);
    // The owner saves its watermarks as it stops. The subscriber has not read them yet.
    await owner.placement.close();
    const completeLog = server.log(names.logs.name);
    server.streams.set(names.logs.name, rolledBackLog);
    return { records, seen, completeLog };
  };

  test('after a failed check for lost data', () =>
    onMemoryBroker(1, async (network) => {
      const { server, clock } = network;
      const { records, seen } = await rollBack(network);
      server.leaderless.add(`KV_${actorsBucket(address.cluster)}`);
      await delay(clock, rereadMs);
      expect(seen).toEqual(['old', 'new']);
      server.leaderless.clear();
      await expect(records.get('a')).rejects.toMatchObject(lost);
    }));

  test('if a deposed leader that still has the lost entries answers the check', () =>
    onMemoryBroker(1, async (network) => {
      const { server, clock } = network;
      const { records, seen, completeLog } = await rollBack(network);
      const { verify } = Watermarks.prototype;
      // The deposed leader answers every read of a check, and no other read.
      const check = vi.spyOn(Watermarks.prototype, 'verify').mockImplementation(function (this: Watermarks, source) {
        const responder = vi.spyOn(server, 'responder');
        responder.mockImplementation((name) => (name === names.logs.name ? completeLog : server.log(name)));
        return verify.call(this, source).finally(() => responder.mockRestore());
      });
      onTestFinished(() => check.mockRestore());
      await delay(clock, rereadMs);
      expect(check).toHaveBeenCalledWith(names.logSource);
      expect(seen).toEqual(['old', 'new']);
      check.mockRestore();
      // Let a check that is still running finish.
      await delay(clock, 100);
      await expect(records.get('a')).rejects.toMatchObject(lost);
    }));
});

test('the key index catches up after a scan that overlaps a compaction', () =>
  onMemoryBroker(1, async (network) => {
    const { server, clock } = network;
    server.fileBytes = 16_000;
    const owner = await joinStorage(network);
    const reader = await joinStorage(network, { ownsPartitions: false });
    await owner.commit('erased', 'state');
    await delay(clock, checkpointedMs);
    await owner.commit('a', 'old');

    // Hold the scan after it has read the log, and before it reads the record stream.
    const held = deferred<void>();
    const released = deferred<void>();
    const openStream = reader.broker.stream.bind(reader.broker);
    vi.spyOn(reader.broker, 'stream').mockImplementation((name, timeoutMs) => {
      const stream = openStream(name, timeoutMs);
      const state = stream.state.bind(stream);
      if (name === names.records.name)
        stream.state = (filter) => {
          held.resolve();
          return released.promise.then(() => state(filter));
        };
      return stream;
    });
    const overlappingScan = reader.scan();
    await held.promise;
    await owner.commit('a', 'new');
    // The erasure checkpoints the log, and its compaction then moves the record past that checkpoint.
    await owner.commit('erased', undefined, { erases: true });
    await delay(clock, checkpointedMs);
    released.resolve();
    await overlappingScan;

    expect(await reader.scan()).toEqual({ a: 'new' });
  }));
