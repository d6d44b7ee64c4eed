/** A restore reproduces the past on any replica, announces what it does not know, and survives a failed step. */
import { mkdirSync, readFileSync, renameSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { toWire } from '../../../../replication/messages/change.ts';
import { restoreToExternalPath } from '../../../../replication/process/restoreOutside.ts';
import type { FolderContext } from '../../../../replication/replica/context.ts';
import { restoreVersions } from '../../../../replication/replica/history/restoring.ts';
import { previewRestore, type RestoreRequest } from '../../../../replication/replica/history/rewinding.ts';
import { scanChanged } from '../../../../replication/replica/scanning.ts';
import { listOldVersions } from '../../../../replication/replica/versionQueries.ts';
import { diskError } from '../../../support/faults/disks.ts';
import { imitateMacDisk } from '../../../support/faults/macDisk.mjs';
import { changeOf, fileOf } from '../../../support/replication/changes.ts';
import { clock, exchange, type Member, resolvingPair } from '../../../support/replication/members.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';
import { treeOf } from '../../../support/trees.ts';

const operation = { clock, signal: new AbortController().signal };
const contextOf = ({ site }: Member) => site as FolderContext;
const restore = (member: Member, request: RestoreRequest) => restoreVersions(contextOf(member), request, operation);
const gapsAt = async (member: Member, atMs: number) => {
  const { gaps = [] } = await previewRestore(contextOf(member), { path: '', atMs }, operation);
  return Object.fromEntries(gaps.map(({ cause, paths }) => [cause, paths]));
};
const large = 'large '.repeat(2_000);

/** Returns a pair in which `eu` is watching its folder. Each edit returns a time at which its result was current. */
const setUp = async () => {
  const pair = resolvingPair();
  const at = (path: string): string => join(pair.here, path);
  const edit = async (change: () => void): Promise<number> => {
    change();
    pair.eu.site.dirtyPaths.add('');
    await scanChanged(pair.eu.world, contextOf(pair.eu), operation.signal);
    await clock.advance(2_000);
    return clock.now() - 1_000;
  };
  const save = (path: string, text: string): Promise<number> =>
    edit(() => {
      mkdirSync(dirname(at(path)), { recursive: true });
      rmSync(at(path), { recursive: true, force: true });
      writeFileSync(at(path), text);
    });
  await save('plan', 'friday');
  await exchange(pair.eu, pair.us);
  return { ...pair, at, edit, save };
};

it('a replica that was off restores a version that never reached its disk, and lists the same history', async () => {
  const { eu, us, there, save } = await setUp();
  const atMs = await save('plan', 'saturday');
  await exchange(eu);
  expect(await gapsAt(us, atMs)).toEqual({ behind: [''] });
  await save('plan', 'spoiled');
  await exchange(eu, us);
  expect(await listOldVersions(us.site as FolderContext, us.world.clock, '')).toEqual(
    await listOldVersions(eu.site as FolderContext, eu.world.clock, ''),
  );
  expect(await restore(us, { path: 'plan', atMs })).toMatchObject({ restored: ['plan'], gaps: [] });
  expect(treeOf(there)).toEqual({ plan: 'saturday' });
});

it('a version that was never sent is a gap on other replicas, but only during its lifetime', async () => {
  const { eu, us, save } = await setUp();
  const fridayMs = clock.now() - 1;
  const saturdayMs = await save('plan', 'saturday');
  await save('plan', 'sunday');
  await exchange(eu, us);
  expect(await gapsAt(us, saturdayMs)).toEqual({ missing: ['plan'] });
  expect([await gapsAt(us, fridayMs), await gapsAt(eu, saturdayMs)]).toEqual([{}, {}]);
});

it('a change that was made while the replica was stopped is announced as an estimate', async () => {
  const { eu, at } = await setUp();
  writeFileSync(at('plan'), 'unwatched');
  const atMs = clock.now() - 1;
  await exchange(eu);
  expect([await gapsAt(eu, atMs), await gapsAt(eu, clock.now())]).toEqual([{ unwatched: ['plan'] }, {}]);
});

it('renamed files are not invented, and links and empty directories come back', async () => {
  const { eu, here, at, edit } = await setUp();
  await edit(() => mkdirSync(at('empty')));
  const atMs = await edit(() => symlinkSync('plan', at('link')));
  const before = treeOf(here);
  for (const name of Object.keys(before)) await edit(() => renameSync(at(name), at(`new ${name}`)));
  const to = temporaryDirectory();
  await restoreToExternalPath(contextOf(eu), { path: '', atMs, to }, operation);
  await restore(eu, { path: '', atMs, removeLater: true });
  expect([treeOf(to), treeOf(here)]).toEqual([before, before]);
});

it.each(['plan', '.isochronignore'])(
  'a restore to the time when %s was saved keeps later ignore rules',
  async (path) => {
    const { eu, here, save } = await setUp();
    const atMs = await save(path, 'build');
    await save('.isochronignore', '.env');
    await save('later', 'text');
    await restore(eu, { path: '', atMs, removeLater: true });
    expect(readFileSync(join(here, '.isochronignore'), 'utf8')).toBe('.env');
  },
);

it('a restore undoes a change of letter case on a case-insensitive disk', async () => {
  const { eu, here, at, edit, save } = await setUp();
  onTestFinished(imitateMacDisk(here));
  const atMs = await save('docs/letter', 'letter');
  const before = treeOf(here);
  await edit(() => renameSync(at('docs'), at('Docs')));
  expect(await restore(eu, { path: '', atMs, removeLater: true })).toMatchObject({ failed: [] });
  expect(treeOf(here)).toEqual(before);
});

it.each(['stage', 'install'] as const)('a directory that replaced a file stays if the step %s fails', async (step) => {
  const { eu, here, at, edit, save } = await setUp();
  const request = { path: '', atMs: clock.now() - 1, removeLater: true };
  await edit(() => rmSync(at('plan')));
  await save('plan/2026/rows', 'rows');
  await save('later', 'later');
  const before = treeOf(here);
  vi.spyOn(contextOf(eu).disk, step).mockImplementationOnce(() => {
    throw diskError();
  });
  expect(await restore(eu, request)).toMatchObject({ failed: [{ path: 'plan' }], removed: [] });
  expect(treeOf(here)).toEqual(before);
  await restore(eu, request);
  expect(treeOf(here)).toEqual({ plan: 'friday' });
});

it('a renamed and edited file stays if its old content is unavailable', async () => {
  const { eu, here, at, edit, save } = await setUp();
  const atMs = await save('draft', large);
  await edit(() => rmSync(at('draft')));
  await save('report', 'edited');
  eu.site.peers.clear();
  expect(await restore(eu, { path: '', atMs, removeLater: true })).toMatchObject({ failed: [{ path: 'draft' }] });
  expect(treeOf(here)).toEqual({ plan: 'friday', report: 'edited' });
});

it('a time before the whole history gives the first versions, and removes nothing', async () => {
  const { eu, here, save } = await setUp();
  await save('plan', 'spoiled');
  await save('later', 'later');
  expect(await restore(eu, { path: '', atMs: 1, removeLater: true })).toMatchObject({ gaps: [{ cause: 'tooEarly' }] });
  expect(treeOf(here)).toEqual({ plan: 'friday', later: 'later' });
});

it('history that release 0.7 recorded is restored, and announced as incomplete', async () => {
  const { us, there } = await setUp();
  const { replica } = us.site;
  const untilMs = clock.now();
  const changes = [toWire(changeOf('old', untilMs, fileOf('new'), { old: untilMs }))];
  await replica.receive([{ region: 'old', changes, storedMs: untilMs }], replica.position!);
  replica.history.record({
    file: fileOf('old'),
    untilMs,
    region: 'old',
    type: 'UPDATE',
    name: undefined,
    stamp: undefined,
  });
  await exchange(us);
  expect([await gapsAt(us, untilMs - 1), await gapsAt(us, untilMs + 1)]).toEqual([{ undated: ['a.txt'] }, {}]);
  await restore(us, { path: '', atMs: untilMs - 1 });
  expect(treeOf(there)['a.txt']).toBe('old');
});

it('every listed version can be restored by its time, including the loser of a conflict', {
  tags: 'slow',
}, async () => {
  const { eu, here, there, exchangeAll, save } = await setUp();
  writeFileSync(join(there, 'plan'), 'loser');
  utimesSync(join(there, 'plan'), 1, 1);
  await save('plan', 'winner');
  await exchangeAll();
  await save('plan', 'merged');
  const texts: unknown[] = [];
  for (const { untilMs } of await listOldVersions(eu.site as FolderContext, eu.world.clock, 'plan')) {
    await restore(eu, { path: 'plan', atMs: untilMs, to: 'copy' });
    texts.push(treeOf(here).copy);
  }
  expect(texts).toEqual(['winner', 'loser', 'friday']);
});

it('thinning keeps the start of each hour exact, and announces the times in between', async () => {
  const { eu, save } = await setUp();
  await clock.advance(3_600_000 - (clock.now() % 3_600_000) + 1_000);
  const hourMs = clock.now() - 1;
  const thinnedMs = await save('plan', 'one');
  await save('plan', 'two');
  await clock.advance(2 * 86_400_000);
  await exchange(eu);
  expect([await gapsAt(eu, hourMs), await gapsAt(eu, thinnedMs)]).toEqual([{}, { missing: ['plan'] }]);
});
