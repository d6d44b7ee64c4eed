/** Tests how the conflict resolver's decisions are committed. `test/machines/models/` tests the decisions themselves. */
import { expect, it, vi } from 'vitest';
import { contentlessMetadata } from '../../../replication/messages/change.ts';
import { createConflictEffects, resolveAllConflicts } from '../../../replication/replica/conflicts.ts';
import type { CustomStrategy } from '../../../replication/replica/context.ts';
import { clock, createMember, createMemoryServer, exchange, write } from '../../support/replication/members.ts';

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

/** Resolves one conflict, and returns the kind of the winning version and the strategy's reported errors. */
const resolveWith = async (choose: CustomStrategy['choose']) => {
  const { world, site } = await replicaWithConflicts('a');
  const warn = vi.fn();
  const strategy = { name: 'custom', choose };
  const resolution = resolveAllConflicts({ ...world, log: { ...world.log, warn } }, { ...site, strategy });
  await clock.advance(30_000);
  await resolution;
  return {
    winner: site.replica.records.file('a')?.versions[0].file.kind,
    errors: warn.mock.calls.flatMap(([action, { error }]) => (action === 'strategy_failed' ? [error] : [])),
  };
};

it('an async resolver chooses the winner', async () => {
  expect(await resolveWith(async (_path, versions) => versions.at(-1))).toEqual({ winner: 'deleted', errors: [] });
});

it('a resolver cannot change the content of the version that it chooses', async () => {
  const { world, site } = await replicaWithConflicts('a');
  const readContent = () => site.replica.records.file('a')?.versions[0].file.data;
  const content = Uint8Array.from(readContent() ?? []);
  const choose: CustomStrategy['choose'] = (_path, [version]) => {
    version?.data?.fill(0xff);
    return version;
  };
  await resolveAllConflicts(world, { ...site, strategy: { name: 'custom', choose } });
  expect(content).not.toHaveLength(0);
  expect(Uint8Array.from(readContent() ?? [])).toEqual(content);
});

it.each<[string, CustomStrategy['choose'], string]>([
  ['returns nothing', () => undefined, 'returned undefined'],
  ['returns a copy', (_path, [, version]) => version && { ...version }, 'returned another object'],
  ['rejects', () => Promise.reject(new Error('no rule')), 'no rule'],
  ['throws an object without a prototype', () => Promise.reject(Object.create(null)), 'cannot be converted'],
  ['never settles', () => new Promise(() => {}), 'choose'],
])('a resolver that %s is reported, and the newest version wins', async (_behaviour, choose, text) => {
  expect(await resolveWith(choose)).toEqual({ winner: 'file', errors: [expect.stringContaining(text)] });
});

it('a replica may have the name of a member of Object.prototype', async () => {
  const server = createMemoryServer();
  const author = createMember('constructor', server);
  const us = createMember('us', server);
  await write(author, 'a');
  await exchange(author, us);
  await us.site.replica.recordLocalChanges([{ file: contentlessMetadata('a', 'folder'), stamp: 'later' }]);
  await exchange(us, author);
  for (const { site } of [author, us])
    expect(site.replica.records.file('a')?.versions.map(({ region }) => region)).toEqual(['us', 'constructor']);
  expect(us.site.replica.records.rejections.list(1)).toEqual([]);
});
