/** Tests conflicts in git files other than branches. Nothing that git cannot recreate may be lost silently. */
// @module-tag slow
import { mkdirSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { listConflicts, resolveManually } from '../../../../replication/replica/versionQueries.ts';
import { clock, resolvingPair } from '../../../support/replication/members.ts';
import { treeOf } from '../../../support/trees.ts';

const write = async (folder: string, path: string, text: string): Promise<void> => {
  const file = join(folder, 'site/.git', path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  await clock.advance(1_000);
  utimesSync(file, clock.now() / 1_000, clock.now() / 1_000);
};

const [one, other] = ['1'.repeat(40), '2'.repeat(40)];

it.each([
  ['refs/stash', one, true],
  ['logs/refs/stash', one, true],
  ['refs/tags/index', one, true],
  ['modules/fonts/refs/tags/index', one, true],
  ['config', '[remote "mine"]', true],
  ['future-format/refs.db', 'anything', true],
  ['HEAD', one, true],
  ['packed-refs', `${one} refs/tags/v1\n`, true],
  ['packed-refs', `# pack-refs\n${one} refs/remotes/origin/main\n`, false],
  ['HEAD', 'ref: refs/heads/topic', false],
  ['worktrees/next/index', one, false],
  ['modules/lib/fonts/ORIG_HEAD', one, false],
  ['refs/remotes/origin/main', one, false],
])('a conflict in %s with the losing text %j is kept and reported: %s', async (path, text, isKept) => {
  const { eu, us, here, there, exchangeAll } = resolvingPair();
  await write(here, path, 'first');
  await exchangeAll();
  await write(here, path, text);
  await write(there, path, other);
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(Object.values(treeOf(here)).includes(text)).toBe(isKept);
  for (const { site } of [eu, us]) expect(listConflicts(site.replica)).toHaveLength(isKept ? 1 : 0);
});

/** Commits as git does: writes a new table, lists it with the retained ones, and deletes the others. */
const commit = async (folder: string, stay: readonly string[], table: string): Promise<void> => {
  const tables = join(folder, 'site/.git/reftable');
  const before = treeOf(folder)['site/.git/reftable/tables.list']?.trim().split('\n') ?? [];
  await write(folder, `reftable/${table}`, table);
  await write(folder, 'reftable/tables.list', `${[...stay, table].join('\n')}\n`);
  for (const name of before) if (!stay.includes(name)) rmSync(join(tables, name));
};

/** Returns the tables of each list, current list first. A missing table is `undefined`. */
const sidesIn = (folder: string) => {
  const tree = treeOf(join(folder, 'site/.git/reftable'));
  const lists = readdirSync(join(folder, 'site/.git/reftable')).filter((name) => name.startsWith('tables.list'));
  return lists.sort().map((list) =>
    String(tree[list])
      .trim()
      .split('\n')
      .map((table) => tree[table]),
  );
};

const diverged = async (compacting: 'eu' | 'us') => {
  const pair = resolvingPair();
  await commit(pair.here, [], 'base.ref');
  await pair.exchangeAll();
  await commit(pair.here, compacting === 'eu' ? [] : ['base.ref'], 'eu.ref');
  await commit(pair.there, compacting === 'us' ? [] : ['base.ref'], 'us.ref');
  for (let i = 0; i < 2; i++) await pair.exchangeAll();
  return pair;
};

it.each([
  ['eu', [['base.ref', 'us.ref'], ['eu.ref']]],
  ['us', [['us.ref'], ['base.ref', 'eu.ref']]],
] as const)('both sides of a reftable conflict stay complete when %s has compacted', async (compacting, sides) => {
  const { eu, here, there } = await diverged(compacting);
  for (const folder of [here, there]) expect(sidesIn(folder)).toEqual(sides);
  const others = [{ region: 'eu', name: expect.stringMatching(/^tables\.list\.conflict-eu-/) }];
  expect(listConflicts(eu.site.replica)).toMatchObject([{ reftable: { directory: 'site/.git', others } }]);
});

it.each(['the losing list is deleted', 'it is resolved'])(
  'a reftable conflict outlasts later commits and compactions, until %s',
  async (end) => {
    const { eu, us, here, there, exchangeAll } = await diverged('eu');
    for (const folder of [here, there, here]) {
      await commit(folder, [], `${clock.now()}.ref`);
      await exchangeAll();
      for (const { site } of [eu, us]) expect(listConflicts(site.replica)).toHaveLength(1);
    }
    expect(sidesIn(there)).toEqual([[expect.stringMatching(/^\d+\.ref$/)], ['eu.ref']]);
    const name = listConflicts(us.site.replica)[0]?.reftable?.others[0]?.name ?? '';
    if (end === 'it is resolved') await resolveManually(us.site.replica, 'site', undefined);
    else rmSync(join(there, 'site/.git/reftable', name));
    await exchangeAll();
    for (const { site } of [eu, us]) expect(listConflicts(site.replica)).toEqual([]);
    expect(treeOf(there)).toEqual(treeOf(here));
  },
);
