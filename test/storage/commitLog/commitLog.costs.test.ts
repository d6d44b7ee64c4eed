/** Counts the requests and writes of the commit log. */

import { expect, test, vi } from 'vitest';
import { shardOf } from '../../../storage/distributed/layout.ts';
import { delay } from '../../../timing/waiting.ts';
import {
  checkpointedMs,
  numberedTokens,
  onMemoryBroker,
  recordPublished,
} from '../../support/durable/brokerScenario.ts';
import { joinStorage, textOf } from '../../support/durable/storageOwner.ts';

test('a new key costs no read, and existing keys are still found', () =>
  onMemoryBroker(1, async (network) => {
    const first = await joinStorage(network);
    await first.commit('checkpointed', '1');
    await delay(network.clock, checkpointedMs);
    await first.commit('logged', '2');
    first.kill();
    const { read, commit, broker } = await joinStorage(network);
    await Promise.all(numberedTokens(20, 'early').map(read));
    await commit('later', '3');
    await delay(network.clock, checkpointedMs);
    const requests = vi.spyOn(broker, 'submit');
    await Promise.all(numberedTokens(100).map(read));
    expect(requests.mock.calls.length).toBeLessThan(5);
    expect(await Promise.all(['checkpointed', 'logged', 'later'].map(read))).toEqual(['1', '2', '3']);
  }));

test('a busy log is trimmed without copying the records that keep changing', () =>
  onMemoryBroker(32, async (network) => {
    const { commit } = await joinStorage(network);
    const copies = recordPublished(network, 'iso.v1.local.store.*.*.*.of.*');
    for (let step = 0; step < 60; step++) {
      await commit('a', String(step).padEnd(20_000));
      await delay(network.clock, 20);
    }
    expect(copies).toEqual([]);
    expect(network.server.usedBytes).toBeLessThan(600_000);
  }));

test('a record that never stops changing still gets a checkpoint', { tags: 'slow' }, () =>
  onMemoryBroker(32, async (network) => {
    const { commit } = await joinStorage(network);
    const copies = recordPublished(network, 'iso.v1.local.store.*.*.*.of.*');
    for (let elapsedMs = 0; elapsedMs < checkpointedMs; elapsedMs += 50) {
      await commit('a', String(elapsedMs).padEnd(20_000));
      await delay(network.clock, 50);
    }
    expect(copies.length).toBeGreaterThanOrEqual(1);
    expect(copies.length).toBeLessThanOrEqual(3);
  }),
);

test('32 busy shards take turns, and do not wait for a stalled write', () =>
  onMemoryBroker(32, async (network) => {
    const { commit, partitionOf, broker } = await joinStorage(network);
    const tokens = [...new Map(numberedTokens(500).map((token) => [shardOf(token), token])).values()];
    await Promise.all(tokens.map((token) => partitionOf(token)));
    const writes = recordPublished(network, 'iso.v1.local.store.*.order.*');
    broker.appendsHeldUntilMs = network.clock.elapsed() + 100;
    const commits = Promise.all(tokens.map((token) => commit(token, token)));
    await delay(network.clock, 15);
    expect(writes).toHaveLength(4);
    await delay(network.clock, 30);
    expect(writes).toHaveLength(32);
    await commits;
  }));

test("an owner's watchers cost no request, and follow the record to its next owner", () =>
  onMemoryBroker(1, async (network) => {
    const { commit, placement, broker } = await joinStorage(network);
    await commit('a', 'first');
    await delay(network.clock, 50);
    const texts: unknown[] = [];
    placement.records.watch('a', (data) => texts.push(textOf(data)));
    const requests = vi.spyOn(broker, 'submit');
    await commit('a', 'local');
    expect(texts).toEqual(['local']);
    await delay(network.clock, 50);
    expect(requests).toHaveBeenCalledTimes(1);
    await placement.handOver?.();
    await (await joinStorage(network)).commit('a', 'remote');
    await delay(network.clock, 100);
    expect(texts).toEqual(['local', 'remote']);
  }));

test('idle watchers share one request, and still find a change that has left the log unseen', () =>
  onMemoryBroker(1, async (network) => {
    const { commit } = await joinStorage(network);
    const { placement, broker } = await joinStorage(network, { ownsPartitions: false });
    await Promise.all(numberedTokens(50).map((token) => commit(token, 'old')));
    const texts = new Map<string, unknown>();
    for (const token of numberedTokens(50)) placement.records.watch(token, (data) => texts.set(token, textOf(data)));
    await delay(network.clock, checkpointedMs);
    const requests = vi.spyOn(broker, 'submit');
    await delay(network.clock, 10_000);
    expect(requests).toHaveBeenCalledTimes(1);
    broker.link = 'minority';
    await commit('k7', 'new');
    broker.link = 'majority';
    await delay(network.clock, 10_000);
    expect(texts.get('k7')).toBe('new');
  }));

test('the retention stays applied until an owner with a longer one claims the shard', () =>
  onMemoryBroker(1, async (network) => {
    const isAppliedAtStart = async (keepMs: number, hasScanned = false): Promise<boolean | undefined> => {
      const { commit, placement } = await joinStorage(network, { keepMs });
      await commit('a', 'finished');
      const { retention } = placement;
      if (hasScanned) retention?.markApplied();
      await placement.close();
      return retention?.isApplied;
    };
    expect([await isAppliedAtStart(10), await isAppliedAtStart(10), await isAppliedAtStart(20)]).toEqual([
      true,
      true,
      true,
    ]);
    expect([await isAppliedAtStart(10, true), await isAppliedAtStart(10)]).toEqual([false, true]);
    await isAppliedAtStart(Number.POSITIVE_INFINITY);
    expect(await isAppliedAtStart(10)).toBe(false);
  }));

test('the deletions of short-lived owners add up to a compaction', { tags: 'slow' }, () =>
  onMemoryBroker(1, async (network) => {
    const { server } = network;
    // This limit allows 80 tombstones.
    server.faults.streamBytesMax = 400_000;
    server.fileBytes = 16_000;
    for (const prefix of ['a', 'b']) {
      const { commit, partitionOf, placement } = await joinStorage(network);
      await (await partitionOf('a')).dueTimes();
      await Promise.all(numberedTokens(50, prefix).map((token) => commit(token, undefined)));
      await delay(network.clock, checkpointedMs);
      await placement.close();
    }
    expect(server.log('isochron-local-store-records-0').state().messages).toBeLessThan(30);
  }),
);
