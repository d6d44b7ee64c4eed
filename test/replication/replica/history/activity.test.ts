/** Tests the activity feed shown in the web UI. */
// @module-tag slow
import { mkdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import type { FolderContext } from '../../../../replication/replica/context.ts';
import { recentActivity } from '../../../../replication/replica/history/activity.ts';
import { scanAll } from '../../../../replication/replica/scanning.ts';
import { clock, createPair } from '../../../support/replication/members.ts';

const hourMs = 3_600_000;

it('additions, changes, deletions and commits are grouped by author and time', async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  const write = async (folder: string, text: string, ...paths: readonly string[]): Promise<void> => {
    await clock.advance(hourMs);
    for (const path of paths) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), text);
      utimesSync(join(folder, path), clock.now() / 1_000, clock.now() / 1_000);
    }
    for (let i = 0; i < 2; i++) await exchangeAll();
  };
  await write(here, 'one', 'photos/a', 'photos/b', 'photos/c', 'plan', 'site/.git/refs/heads/main', 'site/.git/index');
  await write(there, 'two', 'photos/a', 'photos/b');
  await write(here, 'two', 'site/.git/refs/heads/main', 'site/.git/index');
  await clock.advance(hourMs);
  rmSync(join(there, 'plan'));
  await exchangeAll();
  await exchangeAll();
  const seen = [eu, us].map(({ site }) =>
    recentActivity(site.replica).map(({ paths, region, what }) => [region, what, [...paths].sort().join(' ')]),
  );
  const news = [
    ['us', 'deleted', 'plan'],
    ['eu', 'committed', 'site'],
    ['us', 'changed', 'photos/a photos/b'],
    ['eu', 'added', 'photos/a photos/b photos/c plan'],
  ];
  expect(seen).toEqual([news, news]);
});

it('a deletion and a concurrent edit at the same time are each listed once', async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  writeFileSync(join(here, 'plan'), 'first');
  await exchangeAll();
  rmSync(join(here, 'plan'));
  writeFileSync(join(there, 'plan'), 'edited');
  for (const { site, world } of [eu, us]) await scanAll(world, site as FolderContext, new AbortController().signal);
  await exchangeAll();
  for (const { site } of [eu, us])
    expect(
      recentActivity(site.replica)
        .map(({ what }) => what)
        .sort(),
    ).toEqual(['added', 'changed', 'deleted']);
});

it('a listed change stays as it is when its files are later edited, deleted or put back', async () => {
  const { here, eu, us, exchangeAll } = createPair();
  const paths = Array.from({ length: 18 }, (_, index) => join(here, `photo${index}`));
  const write = (text: string) => (path: string) => writeFileSync(path, text + path);
  const steps = [
    ['added', 18, write('one')],
    ['changed', 3, write('edited')],
    ['deleted', 5, (path: string) => rmSync(path)],
    ['added', 5, write('one')],
    ['deleted', 4, (path: string) => rmSync(path)],
    ['added', 4, write('one')],
  ] as const;
  let feeds = [eu, us].map(({ site }) => recentActivity(site.replica));
  for (const [what, count, change] of steps) {
    for (const path of paths.slice(0, count)) change(path);
    await exchangeAll();
    const expected = feeds.map((feed) => [expect.objectContaining({ what, count, isPartial: false }), ...feed]);
    feeds = [eu, us].map(({ site }) => recentActivity(site.replica));
    expect(feeds).toEqual(expected);
  }
});
