/** Tests conflict resolution and conflict copies. */
import {
  chmodSync,
  copyFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import Database from 'libsql';
import { expect, it, vi } from 'vitest';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { resolveAllConflicts } from '../../../replication/replica/conflicts.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { unpackBranches } from '../../../replication/replica/git/repositories.ts';
import { scanAll } from '../../../replication/replica/scanning.ts';
import { fetchMessages, mergeFetchedChanges } from '../../../replication/replica/transfer/receiving.ts';
import { listConflicts, resolveManually } from '../../../replication/replica/versionQueries.ts';
import { clock, createMember, createMemoryServer, exchange, resolvingPair } from '../../support/replication/members.ts';
import type { MemoryServer } from '../../support/replication/memoryServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { treeOf } from '../../support/trees.ts';

/** Writes a file with the current time, shifted by `offMs`, as its mtime. */
const write = (folder: string, path: string, text: string, offMs = 0): void => {
  const file = join(folder, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
  utimesSync(file, (clock.now() + offMs) / 1_000, (clock.now() + offMs) / 1_000);
};

/** Makes both replicas edit the file concurrently. `us` writes last. */
const editConcurrently = async ({ here, there, exchangeAll }: ReturnType<typeof resolvingPair>, path: string) => {
  write(here, path, 'first');
  write(here, 'other', 'other');
  await exchangeAll();
  write(here, path, 'by eu');
  await clock.advance(1_000);
  write(there, path, 'by us');
  await exchangeAll();
};

it('the losing version stays as a conflict copy, even if the winner saves again', { tags: 'slow' }, async () => {
  const pair = resolvingPair();
  const { here, there, exchangeAll } = pair;
  await editConcurrently(pair, 'letters/plan.txt');
  write(there, 'letters/plan.txt', 'by us, saved again');
  await exchangeAll();
  const [copy = '', ...others] = readdirSync(join(here, 'letters'));
  expect(copy).toMatch(/^plan\.conflict-eu-\d{8}-\d{6}\.txt$/);
  expect(others).toEqual(['plan.txt']);
  expect(readFileSync(join(here, 'letters', copy), 'utf8')).toBe('by eu');
  expect(treeOf(there)).toEqual(treeOf(here));
  for (const { site } of [pair.eu, pair.us]) expect(listConflicts(site.replica)).toEqual([]);
  rmSync(join(here, 'letters', copy));
  await exchangeAll();
  expect(readdirSync(join(there, 'letters'))).toEqual(['plan.txt']);
});

it('the winning version becomes a conflict copy if the loser saves over it', { tags: 'slow' }, async () => {
  const pair = resolvingPair();
  await editConcurrently(pair, 'plan.txt');
  write(pair.here, 'plan.txt', 'by eu, saved again');
  await pair.exchangeAll();
  const { other: _other, 'plan.txt': plan, ...copies } = treeOf(pair.there);
  expect([plan, ...Object.values(copies)]).toEqual(['by eu, saved again', 'by eu', 'by us']);
  expect(treeOf(pair.here)).toEqual(treeOf(pair.there));
});

it('an edit wins over a later metadata change without a conflict, and the permissions are merged', async () => {
  const pair = resolvingPair();
  const { here, there, exchangeAll } = pair;
  const paths = ['touched', 'program', 'secret'];
  for (const path of paths) write(here, path, 'old');
  await exchangeAll();
  for (const path of paths) write(there, path, 'edited');
  await clock.advance(60_000);
  write(here, 'touched', 'old');
  chmodSync(join(here, 'program'), 0o755);
  chmodSync(join(here, 'secret'), 0o600);
  await exchangeAll();
  for (const folder of [here, there]) {
    expect(treeOf(folder)).toEqual({ touched: 'edited', program: 'x edited', secret: 'edited' });
    expect(statSync(join(folder, 'secret')).mode & 0o077).toBe(0);
  }
  for (const { site } of [pair.eu, pair.us]) expect(listConflicts(site.replica)).toEqual([]);
});

it('a second edit also wins over a concurrent metadata change', { tags: 'slow' }, async () => {
  const { here, there, eu, us, turn, exchangeAll } = resolvingPair();
  write(here, 'plan', 'old');
  await exchangeAll();
  write(there, 'plan', 'edited');
  await turn(us);
  write(there, 'plan', 'edited again');
  await clock.advance(60_000);
  write(here, 'plan', 'old');
  await turn(eu);
  await turn(eu);
  await exchangeAll();
  expect([treeOf(here), treeOf(there)]).toEqual([{ plan: 'edited again' }, { plan: 'edited again' }]);
});

it('a manually chosen version is preserved if the other side is edited concurrently', async () => {
  const { here, there, eu, us, turn, exchangeAll } = resolvingPair();
  write(here, 'plan', 'by eu');
  await turn(eu);
  write(there, 'plan', 'by us');
  await turn(us);
  await turn(us);
  // The version from us has been received here, but not written yet.
  await fetchMessages(eu.world, eu.site);
  await mergeFetchedChanges(eu.world, eu.site);
  await resolveAllConflicts(eu.world, eu.site);
  await resolveManually(eu.site.replica, 'plan', 'eu');
  write(there, 'plan', 'by us, saved again');
  await scanAll(us.world, us.site as FolderContext, new AbortController().signal);
  await exchangeAll();
  expect(Object.values(treeOf(here))).toEqual(expect.arrayContaining(['by eu', 'by us, saved again']));
  expect(treeOf(there)).toEqual(treeOf(here));
});

it.each([
  ['edited', 0],
  ['edited', 5_000],
  ['deleted', 0],
])('a chosen version is preserved if the file is %s before it is written (%i ms apart)', async (change, apartMs) => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  for (const round of [1, 2]) {
    write(here, 'plan', `first ${round}`);
    await exchangeAll();
    // A copy is named after its version's second, so the new copy may need the name of the one that the choice deleted.
    await clock.advance(61_000 - (clock.now() % 1_000));
    write(here, 'plan', `by eu ${round}`);
    await clock.advance(apartMs + 1);
    write(there, 'plan', `by us ${round}`);
    await exchangeAll();
    await resolveManually(eu.site.replica, 'plan', 'eu');
    if (change === 'edited') write(here, 'plan', `by us ${round}, and more`);
    else rmSync(join(here, 'plan'));
    await exchangeAll();
    expect(Object.values(treeOf(here))).toEqual(expect.arrayContaining([`by eu ${round}`, `by us ${round}`]));
    expect(treeOf(here).plan).toBe(change === 'edited' ? `by us ${round}, and more` : undefined);
    expect(treeOf(there)).toEqual(treeOf(here));
  }
});

it('an unsent edit gets a conflict copy, even if its permissions changed afterwards', async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  write(here, 'plan', 'old');
  await exchangeAll();
  write(there, 'plan', 'by us');
  write(here, 'plan', 'by eu');
  await scanAll(eu.world, eu.site as FolderContext, new AbortController().signal);
  chmodSync(join(here, 'plan'), 0o755);
  await exchangeAll();
  expect(Object.values(treeOf(there)).sort()).toEqual(['by us', 'x by eu']);
  expect(treeOf(here)).toEqual(treeOf(there));
});

it('a non-empty file wins over a newer empty one', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  write(here, 'settings', 'all that was set');
  write(there, 'settings', '', 5_000);
  await clock.advance(10_000);
  await exchangeAll();
  expect([treeOf(here), treeOf(there)]).toEqual([{ settings: 'all that was set' }, { settings: 'all that was set' }]);
});

it('a second conflict leaves the copies from the first in place', { tags: 'slow' }, async () => {
  const pair = resolvingPair();
  await editConcurrently(pair, 'plan');
  write(pair.here, 'plan', 'again by eu');
  await clock.advance(1_000);
  write(pair.there, 'plan', 'again by us');
  await pair.exchangeAll();
  expect(Object.values(treeOf(pair.there)).sort()).toEqual(['again by eu', 'again by us', 'by eu', 'by us', 'other']);
  expect(treeOf(pair.here)).toEqual(treeOf(pair.there));
});

it('a deletion does not beat an edit from a replica whose clock is hours behind', { tags: 'slow' }, async () => {
  const { here, there, exchangeAll } = resolvingPair();
  write(here, 'plan', 'first');
  write(here, 'other', 'other');
  await exchangeAll();
  write(there, 'plan', 'edited', -5 * 3_600_000);
  rmSync(join(here, 'plan'));
  await exchangeAll();
  expect(treeOf(here)).toEqual({ other: 'other', plan: 'edited' });
  expect(treeOf(there)).toEqual(treeOf(here));
  rmSync(join(there, 'plan'));
  await exchangeAll();
  expect(treeOf(here)).toEqual({ other: 'other' });
});

it('concurrent commits to one branch create a conflict branch and no other conflicts', { tags: 'slow' }, async () => {
  const pair = resolvingPair();
  const { eu, here, there, exchangeAll } = pair;
  for (const path of ['.git/refs/heads/feature/1.2', '.git/index', '.git/logs/refs/heads/main'])
    write(here, path, 'first');
  write(here, 'other', 'other');
  await exchangeAll();
  await exchangeAll();
  for (const [folder, name] of [
    [here, 'eu'],
    [there, 'us'],
  ] as const) {
    for (const path of ['.git/refs/heads/feature/1.2', '.git/index', '.git/logs/refs/heads/main'])
      write(folder, path, name);
    await clock.advance(1_000);
  }
  for (let i = 0; i < 3; i++) await exchangeAll();
  expect(readdirSync(join(here, '.git/refs/heads/feature'))).toEqual([
    '1.2',
    expect.stringMatching(/^1\.2\.conflict-eu-\d{8}-\d{6}$/),
  ]);
  expect(readdirSync(join(here, '.git')).sort()).toEqual(['index', 'logs', 'refs']);
  const [conflict, ...others] = listConflicts(eu.site.replica);
  const name = expect.stringMatching(/^feature\/1\.2\.conflict-eu-/);
  expect(conflict?.git).toEqual({ repository: '', branch: 'feature/1.2', others: [{ region: 'eu', name }] });
  expect(others).toEqual([]);
  expect(treeOf(there)).toEqual(treeOf(here));
});

it.each([
  ['site/.git', 'site'],
  ['site/.git/modules/fonts', 'site/.git/modules/fonts'],
])(
  'concurrent commits with packed refs in %s also create a conflict branch',
  { tags: 'slow' },
  async (git, repository) => {
    const pair = resolvingPair();
    const { eu, here, there, exchangeAll } = pair;
    const [first, ofEu, ofUs] = ['1', '2', '3'].map((letter) => letter.repeat(40)) as [string, string, string];
    write(here, `${git}/packed-refs`, `# pack-refs with: peeled\n${first} refs/heads/main\n`);
    write(here, 'other', 'other');
    // A dry run writes nothing.
    const dry = { disk: new NodeDisk(here, { isReadOnly: true }), replica: eu.site.replica };
    expect(await unpackBranches(dry, git)).toEqual([]);
    await exchangeAll();
    expect(treeOf(there)[`${git}/refs/heads/main`]).toBe(`${first}\n`);
    for (const [folder, commit] of [
      [here, ofEu],
      [there, ofUs],
    ] as const) {
      await clock.advance(1_000);
      rmSync(join(folder, git, 'refs/heads/main'));
      write(folder, `${git}/packed-refs`, `# pack-refs with: peeled\n${commit} refs/heads/main\n`);
    }
    for (let i = 0; i < 3; i++) await exchangeAll();
    const [conflict] = listConflicts(eu.site.replica);
    expect(conflict?.git).toMatchObject({ repository, branch: 'main', others: [{ region: 'eu' }] });
    const { [`${git}/refs/heads/main`]: main, ...others } = treeOf(here);
    expect(main).toBe(`${ofUs}\n`);
    expect(others[`${git}/refs/heads/${conflict?.git?.others[0]?.name}`]).toBe(`${ofEu}\n`);
    expect(treeOf(there)).toEqual(treeOf(here));
  },
);

/** Makes `us` receive the changes from `eu` without writing them. */
const receiveOnly = async ({ eu, us, turn }: ReturnType<typeof resolvingPair>): Promise<void> => {
  await turn(eu);
  await fetchMessages(us.world, us.site);
  await mergeFetchedChanges(us.world, us.site);
};

it('a kill while a repository is being moved leaves no packed branch at the old path', { tags: 'slow' }, async () => {
  const pair = resolvingPair();
  const { us, here, there, exchangeAll } = pair;
  write(here, 'old/.git/packed-refs', `${'1'.repeat(40)} refs/heads/topic\n`);
  await exchangeAll();
  renameSync(join(here, 'old'), join(here, 'new'));
  await receiveOnly(pair);
  // The branch is deleted before `packed-refs`. Its deletion was recorded, but not that of its directory.
  rmSync(join(there, 'old/.git/refs'), { recursive: true });
  const [deletion] = us.site.replica.records.file('old/.git/refs/heads/topic')!.versions;
  await us.site.replica.markWritten([{ version: deletion, scannedFile: { file: deletion.file, stamp: '' } }]);
  await exchangeAll();
  expect([readdirSync(here), readdirSync(there)].flat()).not.toContain('old');
  expect(treeOf(there)['new/.git/refs/heads/topic']).toBe(`${'1'.repeat(40)}\n`);
});

it('a kill while a repository is arriving causes no conflict with an old packed commit', async () => {
  const pair = resolvingPair();
  const { eu, here, there, exchangeAll } = pair;
  write(here, 'other', 'other');
  await exchangeAll();
  const list = `${'1'.repeat(40)} refs/heads/main\n`;
  write(here, 'site/.git/packed-refs', list);
  write(here, 'site/.git/refs/heads/main', `${'2'.repeat(40)}\n`);
  await receiveOnly(pair);
  write(there, 'site/.git/packed-refs', list);
  await exchangeAll();
  expect(listConflicts(eu.site.replica)).toEqual([]);
  expect(readdirSync(join(there, 'site/.git/refs/heads'))).toEqual(['main']);
});

it('a loose ref that git prunes some time after packing is recreated', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  const commit = '1'.repeat(40);
  write(here, 'site/.git/refs/heads/main', `${commit}\n`);
  write(here, 'site/.git/packed-refs', `${commit} refs/heads/main\n`);
  await exchangeAll();
  rmSync(join(here, 'site/.git/refs/heads/main'));
  await exchangeAll();
  for (const folder of [here, there]) expect(treeOf(folder)['site/.git/refs/heads/main']).toBe(`${commit}\n`);
});

it('a branch in a repository that is being deleted does not revert to an old packed commit', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  write(here, 'site/.git/packed-refs', `${'1'.repeat(40)} refs/heads/main\n`);
  write(here, 'site/.git/refs/heads/main', `${'2'.repeat(40)}\n`);
  await exchangeAll();
  rmSync(join(here, 'site/.git/refs'), { recursive: true });
  await exchangeAll();
  for (const folder of [here, there]) expect(readdirSync(join(folder, 'site/.git'))).toEqual(['packed-refs']);
});

it('a packed branch that cannot be unpacked on a full disk does not block syncing', async () => {
  const { eu, here, there, exchangeAll } = resolvingPair();
  const list = `${'1'.repeat(40)} refs/heads/main\n`;
  write(here, 'site/.git/packed-refs', list);
  vi.spyOn(eu.site.disk!, 'stage').mockRejectedValue(Object.assign(new Error('no room'), { code: 'ENOSPC' }));
  await exchangeAll();
  expect(treeOf(there)['site/.git/packed-refs']).toBe(list);
});

it.each(['lww', 'fork'] as const)(
  'a git branch keeps its name with the %s strategy',
  { tags: 'slow' },
  async (strategy) => {
    const pair = resolvingPair(strategy);
    await editConcurrently(pair, 'site.git/refs/heads/main');
    expect(readFileSync(join(pair.here, 'site.git/refs/heads/main'), 'utf8')).toBe('by us');
    expect(treeOf(pair.there)).toEqual(treeOf(pair.here));
  },
);

it('conflicts that an older release left in disposable git files are closed', async () => {
  const pair = resolvingPair();
  await editConcurrently(pair, 'site/.git/index');
  const { records, tables } = pair.us.site.replica;
  const path = 'site/.git/index';
  const [winner] = records.file(path)!.versions;
  const loser = { ...winner, region: 'eu', clock: { eu: 9 }, file: { ...winner.file, hash: 'a'.repeat(64), size: 9 } };
  await tables.write(() => records.put({ ...records.file(path)!, versions: [winner, loser], conflict: 'decided' }));
  expect(listConflicts(pair.us.site.replica)).toHaveLength(1);
  await pair.exchangeAll();
  for (const { site } of [pair.eu, pair.us]) expect(listConflicts(site.replica)).toEqual([]);
});

it.each(['notes.db', 'notes'])('the conflict copy of %s includes its SQLite write-ahead log', async (path) => {
  const { here, there, exchangeAll } = resolvingPair();
  const work = temporaryDirectory();
  const first = new Database(join(work, 'first.db'));
  first.exec('PRAGMA journal_mode = WAL; CREATE TABLE note (text)');
  first.close();
  copyFileSync(join(work, 'first.db'), join(here, path));
  write(here, 'other', 'other');
  await exchangeAll();
  for (const [folder, name] of [
    [here, 'eu'],
    [there, 'us'],
  ] as const) {
    copyFileSync(join(work, 'first.db'), join(work, `${name}.db`));
    const open = new Database(join(work, `${name}.db`));
    open.exec(`INSERT INTO note VALUES ('by ${name}')`);
    copyFileSync(join(work, `${name}.db-wal`), join(folder, `${path}-wal`));
    open.close();
  }
  await exchangeAll();
  const notesIn = (name: string): unknown[] => {
    const database = new Database(join(here, name));
    const rows = database.prepare('SELECT text FROM note').all();
    database.close();
    return rows;
  };
  const copies = readdirSync(here).filter((name) => name.includes('.conflict-'));
  expect(copies).toHaveLength(2);
  const texts = [path, copies[0] as string].flatMap(notesIn);
  expect(texts).toHaveLength(2);
  expect(texts).toEqual(expect.arrayContaining([{ text: 'by eu' }, { text: 'by us' }]));
});

it('the conflict branch of a branch that is named like a SQLite journal keeps its own commit', async () => {
  const pair = resolvingPair();
  write(pair.here, '.git/refs/heads/fix', 'unrelated');
  await editConcurrently(pair, '.git/refs/heads/fix-journal');
  expect(Object.values(treeOf(join(pair.there, '.git/refs/heads')))).toEqual(['unrelated', 'by us', 'by eu']);
});

it('a symbolic link that loses a conflict stays as a conflict copy', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  symlinkSync('release-1', join(here, 'current'));
  symlinkSync('release-2', join(there, 'current'));
  await exchangeAll();
  for (const folder of [here, there]) {
    const names = readdirSync(folder).filter((name) => name.startsWith('current'));
    const targets = names.map((name) => readlinkSync(join(folder, name)));
    expect(targets.sort()).toEqual(['release-1', 'release-2']);
  }
});

/** Syncs a new replica, and returns its files. */
const treeOfNewReplica = async (server: MemoryServer) => {
  const folder = temporaryDirectory();
  const member = createMember('asia', server, folder);
  await exchange(member);
  await resolveAllConflicts(member.world, member.site);
  await exchange(member);
  return treeOf(folder);
};

const conflictCopyIn = (folder: string): string => readdirSync(folder).find((name) => name.includes('.conflict-'))!;

it('a new replica does not recreate a conflict copy that has been edited', { tags: 'slow' }, async () => {
  const pair = resolvingPair();
  await editConcurrently(pair, 'plan');
  write(pair.here, conflictCopyIn(pair.here), 'by eu, corrected');
  await pair.exchangeAll();
  expect(await treeOfNewReplica(pair.meeting)).toEqual(treeOf(pair.here));
});

it.each(['kept', 'deleted'])(
  'a losing version that another replica republishes gets no second conflict copy if the first was %s',
  { tags: 'slow' },
  async (fate) => {
    const pair = resolvingPair();
    await editConcurrently(pair, 'plan');
    if (fate === 'deleted') rmSync(join(pair.here, conflictCopyIn(pair.here)));
    await pair.exchangeAll();
    const emptyServer = createMemoryServer();
    const us = { ...pair.us, site: { ...pair.us.site, coordinator: emptyServer.link(() => true), isOnce: true } };
    await exchange(us, us);
    expect(await treeOfNewReplica(emptyServer)).toEqual(treeOf(pair.there));
  },
);
