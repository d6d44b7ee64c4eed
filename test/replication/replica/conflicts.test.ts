/** Tests how the conflict resolver's decisions are committed. `test/machines/models/` tests the decisions themselves. */
import { expect, it, vi } from 'vitest';
import { contentlessMetadata } from '../../../replication/messages/change.ts';
import { createConflictEffects, resolveAllConflicts } from '../../../replication/replica/conflicts.ts';
import { createMember, createMemoryServer, exchange, write } from '../../support/replication/members.ts';

/** Returns a replica that has edited these files, and then received later deletions of them. */
const replicaWithConflicts = async (...paths: readonly string[]) => {
  const server = createMemoryServer();
  const eu = createMember('eu', server);
  const us = createMember('us', server);
  const { replica } = us.site;
  for (const path of paths) await write(eu, path);
  await exchange(eu);
  await replica.tables.write(() => paths.map((path) => replica.overrideVersions(contentlessMetadata(path, 'deleted'))));
  await exchange(us, eu);
  return eu;
};

it('the log names the edit as the winner over a later deletion', async () => {
  const { world, site } = await replicaWithConflicts('a');
  const warn = vi.fn();
  await resolveAllConflicts({ ...world, log: { ...world.log, warn } }, site);
  expect(warn.mock.calls).toEqual([['conflict', { path: 'a', winner: 'eu', losers: 'us' }]]);
});

it('a decision is dropped if the file gets another version before the commit', async () => {
  const { world, site } = await replicaWithConflicts('a', 'b');
  const effects = createConflictEffects(world, site);
  await effects.compareNextFile();
  await effects.keepWinner({ index: 1 });
  await site.replica.recordLocalChanges([{ file: contentlessMetadata('a', 'folder'), stamp: 'later' }]);
  await effects.compareNextFile();
  await effects.keepWinner({ index: 1 });
  expect(site.replica.records.undecidedConflicts(-1).map(({ path }) => path)).toEqual(['a']);
});

it('a failed commit leaves its conflicts to be decided again', async () => {
  const { world, site } = await replicaWithConflicts('a');
  const effects = createConflictEffects(world, site);
  const conflict = await effects.compareNextFile();
  vi.spyOn(site.replica.tables, 'write').mockRejectedValueOnce(new Error('the disk is full'));
  await expect(effects.keepAllVersions()).rejects.toThrow('the disk is full');
  expect(await effects.compareNextFile()).toEqual(conflict);
});
