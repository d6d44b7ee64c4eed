/** Changing the shard count, on the in-memory broker. */

import { expect, test } from 'vitest';
import { utf8 } from '../../../protocol/bytes.ts';
import { shardNames } from '../../../storage/commitLog/names.ts';
import { LayoutRegistry } from '../../../storage/commitLog/registry.ts';
import { reshard } from '../../../storage/commitLog/resharding.ts';
import { delay } from '../../../timing/waiting.ts';
import type { MemoryNetwork } from '../../support/durable/brokerScenario.ts';
import { checkpointedMs, numberedTokens, onMemoryBroker } from '../../support/durable/brokerScenario.ts';
import { registerAsRelease05 } from '../../support/durable/layouts.ts';
import { checkpointViolations } from '../../support/durable/simulation/invariants.ts';
import { joinStorage } from '../../support/durable/storageOwner.ts';

const address = { cluster: 'local', name: 'order' };
const tokens = numberedTokens(24);
const dueMs = 9_000_000;

const reshardTo = ({ connect, clock, random }: MemoryNetwork, count: number) =>
  reshard({ broker: connect(), address, clock, random }, count);

/** Returns false if the run was killed before it had finished. */
const reshardWithin = (network: MemoryNetwork, count: number, requestsMax: number): Promise<boolean> =>
  new Promise((resolve, reject) => {
    const clock = network.clock.clockOf();
    const broker = network.connect(clock);
    const submit = broker.submit.bind(broker);
    let requestCount = 0;
    broker.submit = (...request) => {
      if (++requestCount <= requestsMax) return submit(...request);
      clock.halt();
      resolve(false);
    };
    reshard({ broker, address, clock, random: network.random }, count).then(() => resolve(true), reject);
  });

test('changes that are killed again and again keep every record, deletion and timer', { tags: 'slow' }, () =>
  onMemoryBroker(undefined, async (network) => {
    registerAsRelease05(network.server, [address.name]);
    let owner = await joinStorage(network);
    let refusalCount = 0;
    for (const count of [4, 8, 2]) {
      await Promise.all([...tokens, 'deleted'].map((token) => owner.commit(token, `before ${count}`, { dueMs })));
      await owner.commit('deleted', undefined);
      owner.kill();
      for (let limit = 8; !(await reshardWithin(network, count, limit)); limit = Math.ceil(1.3 * limit))
        await new LayoutRegistry(network.connect(), address, network.clock).resolve().catch((error: Error) => {
          expect(error.message).toContain('Run `isochron migrate` again');
          refusalCount++;
        });
      owner = await joinStorage(network);
      expect(await owner.scan()).toEqual(Object.fromEntries(tokens.map((token) => [token, `before ${count}`])));
      const partitions = new Set(await Promise.all(tokens.map(owner.partitionOf)));
      expect(partitions.size).toBe(count);
      const dueTimes = await Promise.all(Array.from(partitions, (partition) => partition.dueTimes()));
      expect(dueTimes.flatMap((times) => [...times.keys()]).sort()).toEqual(tokens.toSorted());
    }
    expect(refusalCount).toBeGreaterThan(3);
    for (const log of network.server.streams.values()) expect([...checkpointViolations(log)]).toEqual([]);
  }),
);

test('a process that outlives the change can neither write nor read', () =>
  onMemoryBroker(4, async (network) => {
    const overlooked = await joinStorage(network);
    await overlooked.commit('a', 'old');
    const partition = await overlooked.partitionOf('a');
    await reshardTo(network, 2);
    await expect(partition.commit([{ token: 'a', data: utf8('fork'), dueMs }])[0]).rejects.toThrow();
    await delay(network.clock, 5_000);
    expect(tokens.filter((token) => overlooked.placement.owned(token))).toEqual([]);
    await expect(overlooked.placement.records.get('a')).rejects.toMatchObject({ code: 'STORAGE_LAYOUT' });
  }));

test('the count survives the loss of the registry, and an erasure moves the sealed logs', { tags: 'slow' }, () =>
  onMemoryBroker(4, async (network) => {
    const { server, clock } = network;
    server.fileBytes = 16_000;
    const first = await joinStorage(network);
    await first.commit('a', 'secret');
    first.kill();
    await reshardTo(network, 2);
    server.streams.delete('KV_isochron-local-actors');
    const { read, commit, placement } = await joinStorage(network);
    expect([first.placement.partitionOf('a'), placement.partitionOf('a'), await read('a')]).toEqual([
      '3',
      '1',
      'secret',
    ]);
    await commit('a', undefined, { erases: true });
    await delay(clock, checkpointedMs);
    const { records, erasure } = shardNames(address, 1);
    expect(server.log(records.name).last(erasure)).toBeUndefined();
  }),
);
