/** The shard count of a definition, and the heartbeats of the processes that share its shards. */

import { expect, test } from 'vitest';
import { createMachine } from 'xstate';
import { defineActor, keyed } from '../../../../index.ts';
import { hashSlots } from '../../../../storage/distributed/layout.ts';
import { heartbeatMs } from '../../../../storage/distributed/ownership/combinedHeartbeats.ts';
import { assignEvenly } from '../../../../storage/distributed/ownership/shardAssignment.ts';
import { findRunningActors } from '../../../../storage/distributed/storedItems.ts';
import { shardCounts } from '../../../../storage/shardCounts.ts';
import { delay } from '../../../../timing/waiting.ts';
import { numberedTokens, onMemoryBroker, recordPublished } from '../../../support/durable/brokerScenario.ts';
import { createDeployment } from '../../../support/durable/deployment.ts';
import { registerAsRelease05 } from '../../../support/durable/layouts.ts';
import { joinStorage } from '../../../support/durable/storageOwner.ts';

const define = (name: string) => defineActor({ name, durable: { version: 1 }, machine: createMachine({}) });

test('the first process sets the count, and later ones warn about another count and about idle processes', async () => {
  const { start, clock } = createDeployment();
  const first = await start([keyed(define('order'), { shards: 2 })]);
  const second = await start([keyed(define('order'), { shards: 8 })]);
  await clock.advance(12_000);
  expect([second.logged('shard_count_differs').length, first.logged('too_few_shards').length]).toEqual([1, 0]);
  const third = await start([keyed(define('order'))]);
  await clock.advance(25_000);
  expect([third.logged('shard_count_differs').length, first.logged('too_few_shards').length]).toEqual([0, 1]);
  expect(() => keyed(define('order'), { shards: 3 })).toThrow('2, 4, 8, 16, 32');
});

test('a process sends one heartbeat for all definitions that release 0.5 cannot run', async () => {
  const { start, clock, server, connect, settle } = createDeployment();
  server.shardCount = 1;
  registerAsRelease05(server, ['old']);
  await start(['a', 'b', 'c', 'old'].map((name) => keyed(define(name))));
  await clock.advance(1_000);
  const subjects = recordPublished({ server }, 'iso.v1.local.keyed.*.beat');
  await clock.advance(heartbeatMs);
  expect(subjects.toSorted()).toEqual(['iso.v1.local.keyed.=.beat', 'iso.v1.local.keyed.old.beat']);
  const addresses = ['b', 'stopped'].map((name) => ({ cluster: 'local', name }));
  expect(await settle(findRunningActors(connect(), addresses, clock))).toEqual(['b']);
});

test('a process without peers claims its shards without waiting for any', () =>
  onMemoryBroker(2, async (network) => {
    const { placement } = await joinStorage(network);
    await delay(network.clock, 50);
    expect(placement.owned('a')).toBeDefined();
  }));

test.each(shardCounts)('%i shards are spread evenly over the processes that can read them', (count) => {
  const shards = hashSlots.slice(0, count);
  for (let processCount = 1; processCount <= 6; processCount++) {
    const ids = numberedTokens(processCount);
    const versions = new Map(ids.map((id) => [id, 2])).set('outdated', 1);
    const owners = [
      ...assignEvenly({ shards, versions, requiredVersions: new Map(shards.map((shard) => [shard, 2])) }).values(),
    ];
    const loads = ids.map((id) => owners.filter((owner) => owner === id).length);
    expect(loads.reduce((sum, load) => sum + load)).toBe(count);
    expect(Math.max(...loads) - Math.min(...loads)).toBeLessThanOrEqual(1);
  }
});
