/** Garbage collection deletes nothing until every replica has acknowledged its plan. */
import { expect, it } from 'vitest';
import { collectGarbage } from '../../../../replication/replica/transfer/garbageCollection.ts';
import { fileOf } from '../../../support/replication/changes.ts';
import { createMember, createMemoryServer, exchange } from '../../../support/replication/members.ts';

it.each([
  ['has not seen the plan', { seen: {} }],
  ['has seen an earlier plan', { seen: { asia: 1 } }],
  ['has not read as far as the plan', { sequence: 1 }],
])('a superseded change is kept while one of two peers %s', async (_what, difference) => {
  const server = createMemoryServer();
  const collector = createMember('asia', server);
  const { site, world } = collector;
  await exchange(createMember('eu', server), createMember('us', server));
  for (const text of ['old', 'new']) {
    await site.replica.recordLocalChanges([{ file: fileOf(text), stamp: text }]);
    await exchange(collector);
  }
  const collect = () => collectGarbage(world, { ...site, collectIntervalMs: 0 }, new AbortController().signal);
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
