/** Garbage collection deletes nothing until every replica has acknowledged its plan. */

import { expect, it } from 'vitest';
import { retentionKey } from '../../../../replication/replica/history/retention.ts';
import { exchangeState } from '../../../../replication/replica/stateExchange.ts';
import { collectGarbage } from '../../../../replication/replica/transfer/garbageCollection.ts';
import { fileOf } from '../../../support/replication/changes.ts';
import { clock, createMember, createMemoryServer, exchange } from '../../../support/replication/members.ts';

const dayMs = 86_400_000;
const { signal } = new AbortController();

it.each([
  ['has not seen the plan', { seen: {} }],
  ['has seen an earlier plan', { seen: { asia: 1 } }],
  ['has not read as far as the plan', { sequence: 1 }],
])('a superseded change is kept while one of two peers %s', async (_what, difference) => {
  const server = createMemoryServer();
  const collector = createMember('asia', server);
  const { site, world } = collector;
  for (const text of ['old', 'new']) {
    await site.replica.recordLocalChanges([{ file: fileOf(text), stamp: text }]);
    await exchange(collector);
  }
  await clock.advance(31 * dayMs);
  await exchange(createMember('eu', server), createMember('us', server), collector);
  const collect = () => collectGarbage(world, { ...site, collectIntervalMs: 0 }, signal);
  await collect();
  const { id, sequence } = site.garbageCollection.plan!;
  const acknowledge = (name: string, fields = {}) =>
    site.peers.set(name, { ...site.peers.get(name)!, seen: { asia: id }, sequence, ...fields });
  acknowledge('eu');
  acknowledge('us', difference);
  await collect();
  expect(server.forgotten).toBe(0);
  acknowledge('us');
  await collect();
  expect(server.forgotten).toBe(1);
});

/** Returns a collector whose server has a version that was replaced 31 days ago. */
const withExpiredVersion = async () => {
  const server = createMemoryServer();
  const collector = createMember('eu', server);
  const { site, world } = collector;
  for (const text of ['old', 'new']) {
    await site.replica.recordLocalChanges([{ file: fileOf(text), stamp: text }]);
    await exchange(collector);
  }
  await clock.advance(31 * dayMs);
  return { server, collector, site, collect: () => collectGarbage(world, { ...site, collectIntervalMs: 0 }, signal) };
};

it('the longest retention period in the group applies, even to a plan that is already pending', async () => {
  const { collect, collector, server, site } = await withExpiredVersion();
  await collect();
  await clock.advance(10_000);
  await exchangeState(collector.world, site);
  const archivist = createMember('us', server);
  archivist.site.replica.records.setMetadata(retentionKey, 90 * dayMs);
  await exchange(archivist, collector);
  expect(site.garbageCollection.plan).toBeDefined();
  await collect();
  await collect();
  expect([server.forgotten, site.garbageCollection.plan]).toEqual([0, undefined]);
});

it('a stored plan is dropped if the server was restored to an earlier time', async () => {
  const { collect, collector, server, site } = await withExpiredVersion();
  const restoreServer = server.backup();
  await collect();
  await exchangeState(collector.world, site);
  expect(site.garbageCollection.plan).toBeDefined();
  restoreServer();
  await exchange(collector);
  expect(site.garbageCollection.plan).toBeUndefined();
});
