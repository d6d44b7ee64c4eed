/**
 * Tests scanning and writing between two folders: moves, replacements, permissions, git repositories and unreadable
 * files.
 */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { restrictToSubfolders } from '../../../replication/disk/selectiveSync.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import type { Disk } from '../../../replication/replica/disk.ts';
import { confirmDeletions } from '../../../replication/replica/massDeletion.ts';
import { scanAll, scanChanged } from '../../../replication/replica/scanning.ts';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { listConflicts } from '../../../replication/replica/versionQueries.ts';
import { applyPendingWrites } from '../../../replication/replica/writing.ts';
import { diskError } from '../../support/faults/disks.ts';
import { clock, createPair, exchange, type Member, resolvingPair } from '../../support/replication/members.ts';
import { treeOf } from '../../support/trees.ts';

const write = (folder: string, path: string, text = path): void => {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
};
const read = (folder: string, path: string): string => readFileSync(join(folder, path), 'utf8');
const modeOf = (folder: string, path: string): number => statSync(join(folder, path)).mode & 0o777;
const photos = Array.from({ length: 12 }, (_, i) => `photos/${i}.jpg`);

it('renaming the main directory is synced without triggering the deletion guard', { tags: 'slow' }, async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  for (const path of photos) write(here, path);
  await exchangeAll();
  renameSync(join(here, 'photos'), join(here, 'pictures'));
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(Object.keys(treeOf(there))).toHaveLength(photos.length + 1);
  expect(eu.site.deletionGuard.heldCount).toBe(0);
});

it('after a mass deletion, new files still sync and the deletions wait for confirmation', {
  tags: 'slow',
}, async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  for (const path of photos) write(here, path);
  await exchangeAll();
  rmSync(join(here, 'photos'), { recursive: true });
  write(here, 'letter');
  await exchangeAll();
  expect(read(there, 'letter')).toBe('letter');
  expect(existsSync(join(there, 'photos/1.jpg'))).toBe(true);
  expect([...eu.site.failures.values()].join()).toContain('isochron replicate allow-deletions');
  confirmDeletions(eu.site as FolderContext);
  await exchangeAll();
  expect(treeOf(there)).toEqual({ letter: 'letter' });
  expect(eu.site.failures.size).toBe(0);
});

it('a large deletion in small steps is held, but repeated rebuilds are not', { tags: 'slow' }, async () => {
  const { here, there, eu, exchangeAll } = createPair();
  const years = ['2011', '2012', '2013', '2014', '2015'];
  const fill = (year: string): void => {
    for (let i = 0; i < 40; i++) write(here, `${year}/${i}.txt`, `${year} ${i}`);
  };
  for (const year of years) fill(year);
  await exchangeAll();
  for (let builds = 0; builds < 5; builds++) {
    rmSync(join(here, '2011'), { recursive: true });
    await exchange(eu);
    expect(eu.site.deletionGuard.heldCount).toBe(0);
    fill('2011');
    await exchange(eu);
  }
  await clock.advance(60_000);
  await exchange(eu);
  for (const year of years) {
    rmSync(join(here, year), { recursive: true });
    await exchange(eu);
  }
  await exchangeAll();
  expect(Object.keys(treeOf(there)).length).toBeGreaterThan(100);
  confirmDeletions(eu.site as FolderContext);
  await exchangeAll();
  expect([treeOf(there), eu.site.deletionGuard.heldCount]).toEqual([{}, 0]);
});

it('a continuously written log is synced as a consistent snapshot', { tags: 'slow' }, async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  const text = 'line\n'.repeat(10_000);
  write(here, 'log', text);
  const disk = eu.site.disk as Disk;
  const { read: readPart } = disk;
  disk.read = (path, ...part) => {
    const bytes = readPart.call(disk, path, ...part);
    appendFileSync(join(here, path), 'more\n');
    return bytes;
  };
  await exchange(eu);
  await clock.advance(20_000);
  await exchangeAll();
  expect(read(there, 'log')).toMatch(/^(line\n){10000}(more\n)+$/);
  disk.read = readPart;
  await exchangeAll();
  expect(read(there, 'log')).toBe(read(here, 'log'));
});

it('an unreadable local file is not rescanned continuously while another replica changes it', {
  tags: 'slow',
}, async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  write(here, 'plan', 'old');
  await exchangeAll();
  write(here, 'plan', 'by eu');
  write(there, 'plan', 'by us');
  const disk = eu.site.disk as Disk;
  const { read: readPart } = disk;
  disk.read = () => {
    throw diskError('EACCES');
  };
  await exchangeAll();
  expect([...eu.site.dirtyPaths]).toEqual([]);
  expect(read(here, 'plan')).toBe('by eu');
  disk.read = readPart;
  await exchangeAll();
  expect(Object.values(treeOf(there)).sort()).toEqual(['by eu', 'by us']);
});

it('a file blocked by a named pipe is reported in the status', async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  execFileSync('mkfifo', [join(here, 'events')]);
  write(there, 'events', 'a list of them');
  await exchangeAll();
  expect([...eu.site.dirtyPaths]).toEqual([]);
  expect(eu.site.replica.records.rejections.list(1)).toMatchObject([
    { path: 'events', reason: expect.stringContaining('pipe') },
  ]);
  rmSync(join(here, 'events'));
  await exchangeAll();
  expect(read(here, 'events')).toBe('a list of them');
});

it('a directory whose disk is unmounted is not changed on any replica', async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  for (const path of photos) write(here, path);
  await exchangeAll();
  rmSync(join(here, 'photos'), { recursive: true });
  mkdirSync(join(here, 'photos'));
  // The directory used to be a mount point, and is now an ordinary directory.
  const disk = eu.site.disk as Disk;
  disk.setKnownDisks([['photos', '']]);
  write(there, 'photos/new.jpg');
  write(there, 'letter');
  await exchangeAll();
  expect(existsSync(join(there, 'photos/1.jpg'))).toBe(true);
  expect(treeOf(here)).toEqual({ letter: 'letter', photos: 'folder' });
  expect([...eu.site.failures.values()].join()).toContain('photos: the disk that was mounted there is missing');
});

it('a failure to replace a file does not undo the edit on its author', async () => {
  const { here, there, eu, exchangeAll } = resolvingPair();
  write(here, 'plan', 'old');
  await exchangeAll();
  const disk = eu.site.disk as Disk;
  const { install } = disk;
  disk.install = () => {
    // The failed attempt may have changed the file's ctime.
    chmodSync(join(here, 'plan'), 0o640);
    chmodSync(join(here, 'plan'), 0o644);
    throw diskError('EACCES');
  };
  write(there, 'plan', 'new');
  await exchangeAll();
  expect([read(here, 'plan'), read(there, 'plan')]).toEqual(['old', 'new']);
  expect(eu.site.replica.records.rejections.list(1)).toMatchObject([{ path: 'plan', code: 'EACCES' }]);
  disk.install = install;
  await exchangeAll();
  expect([read(here, 'plan'), read(there, 'plan')]).toEqual(['new', 'new']);
});

it('a replacement file is written before the original is deleted', async () => {
  const { here, there, us, turn, exchangeAll } = resolvingPair();
  write(here, 'report');
  await exchangeAll();
  const steps: string[][] = [];
  const disk = us.site.disk as Disk;
  for (const name of ['install', 'remove'] as const) {
    const step = disk[name].bind(disk) as (...args: unknown[]) => unknown;
    Object.assign(disk, {
      [name]: (...args: unknown[]) => {
        const result = step(...args);
        steps.push(Object.keys(treeOf(there)));
        return result;
      },
    });
  }
  rmSync(join(here, 'report'));
  write(here, 'archive/report.gz');
  await turn({ ...us, site: us.site });
  await exchangeAll();
  expect(steps).toEqual([
    ['archive', 'archive/report.gz', 'report'],
    ['archive', 'archive/report.gz'],
  ]);
});

it('a connection lost during writing causes no conflict with later changes', async () => {
  const { here, there, eu, us, exchangeAll } = resolvingPair();
  for (const path of ['a', 'b']) write(here, path, 'first');
  await exchange(eu);
  const own = us.site as FolderContext;
  const lost = new AbortController();
  const install = own.disk.install.bind(own.disk);
  Object.assign(own.disk, {
    install: (...args: Parameters<Disk['install']>) => {
      lost.abort();
      return install(...args);
    },
  });
  await exchange({ ...us, site: { ...own, disk: undefined } });
  await expect(applyPendingWrites(us.world, own, 1_000, lost.signal)).rejects.toThrow();
  expect(read(there, 'a')).toBe('first');

  write(here, 'a', 'second');
  await exchange(eu);
  await exchange({ ...us, site: { ...own, disk: undefined } });
  await exchangeAll();
  expect(listConflicts(us.site.replica)).toEqual([]);
  expect(treeOf(there)).toEqual({ a: 'second', b: 'first' });
});

it('a branch is written before HEAD points to it', async () => {
  const { here, there, us, exchangeAll } = createPair();
  write(here, '.git/HEAD', 'ref: refs/heads/main');
  write(here, '.git/refs/heads/main');
  await exchangeAll();
  const missing: string[] = [];
  const disk = us.site.disk as Disk;
  const install = disk.install.bind(disk);
  disk.install = (...args) => {
    const seen = install(...args);
    const branch = read(there, '.git/HEAD').slice('ref: '.length);
    if (!existsSync(join(there, '.git', branch))) missing.push(branch);
    return seen;
  };
  write(here, '.git/HEAD', 'ref: refs/heads/next');
  write(here, '.git/refs/heads/next');
  rmSync(join(here, '.git/refs/heads/main'));
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(missing).toEqual([]);
});

it('a commit made during a scan is synced together with its objects', { tags: 'slow' }, async () => {
  const { here, there, eu, exchangeAll } = createPair();
  write(here, '.git/refs/heads/main', 'first');
  write(here, '.git/objects/11/first');
  await exchangeAll();
  await exchangeAll();
  const disk = eu.site.disk as Disk;
  const list = disk.list.bind(disk);
  disk.list = (folder, report) => {
    if (folder === '.git/refs/heads' && read(here, '.git/refs/heads/main') === 'first') {
      write(here, '.git/objects/22/next');
      write(here, '.git/refs/heads/main', 'next');
    }
    return list(folder, report);
  };
  const seen: boolean[] = [];
  for (let i = 0; i < 3; i++) {
    await exchangeAll();
    seen.push(read(there, '.git/refs/heads/main') === 'first' || existsSync(join(there, '.git/objects/22/next')));
  }
  expect(seen).toEqual([true, true, true]);
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('branches packed during a scan are never missing on other replicas', async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  write(here, '.git/packed-refs', 'none');
  write(here, '.git/refs/heads/main', 'main');
  await exchangeAll();
  await exchangeAll();
  const disk = eu.site.disk as Disk;
  const list = disk.list.bind(disk);
  disk.list = (folder, report) => {
    if (folder === '.git/refs/heads' && existsSync(join(here, '.git/refs/heads/main'))) {
      write(here, '.git/packed-refs', 'main is here');
      rmSync(join(here, '.git/refs/heads/main'));
    }
    return list(folder, report);
  };
  const seen: boolean[] = [];
  for (const one of [eu, us, eu, us, eu, us, eu, us]) {
    await exchange(one);
    seen.push(existsSync(join(there, '.git/refs/heads/main')) || read(there, '.git/packed-refs') !== 'none');
  }
  expect(seen).not.toContain(false);
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
});

/** Records the result of `check` after each write or deletion on the replica's disk. */
const atEachStep = ({ site }: Member, check: () => boolean): readonly boolean[] => {
  const seen: boolean[] = [];
  const disk = site.disk as Disk;
  for (const name of ['install', 'remove'] as const) {
    const step = disk[name].bind(disk) as (...args: unknown[]) => unknown;
    Object.assign(disk, {
      [name]: (...args: unknown[]) => {
        const result = step(...args);
        seen.push(check());
        return result;
      },
    });
  }
  return seen;
};

/** Runs `work` once, after the directory has been listed this many times. */
const afterList = ({ site }: Member, folder: string, times: number, work: () => void): void => {
  const disk = site.disk as Disk;
  const list = disk.list.bind(disk);
  let listed = 0;
  disk.list = (one, report) => {
    const names = list(one, report);
    if (one === folder && ++listed === times) work();
    return names;
  };
};

/** Makes publishing fail after the first message, until the returned function is called. */
const loseConnection = ({ site: { coordinator } }: Member): (() => void) => {
  const publish = coordinator.publish.bind(coordinator);
  let sent = 0;
  coordinator.publish = (...args) => (sent++ === 0 ? publish(...args) : Promise.reject(new Error('away')));
  return () => {
    coordinator.publish = publish;
  };
};

it.each([1, 2, 3])(
  'commits packed after listing number %i of the pack directory are never missing on other replicas',
  { tags: 'slow' },
  async (times) => {
    const { here, there, eu, us, exchangeAll } = createPair();
    write(here, '.git/packed-refs', 'first');
    write(here, '.git/objects/pack/first.pack');
    await exchangeAll();
    await exchangeAll();
    write(here, '.git/packed-refs', 'next');
    write(here, '.git/objects/22/next');
    afterList(eu, '.git/objects/pack', times, () => {
      write(here, '.git/objects/pack/next.pack');
      rmSync(join(here, '.git/objects/22/next'));
    });
    const isThere = (path: string): boolean => existsSync(join(there, '.git/objects', path));
    const seen = atEachStep(
      us,
      () => read(there, '.git/packed-refs') === 'first' || isThere('22/next') || isThere('pack/next.pack'),
    );
    for (let i = 0; i < 3; i++) await exchangeAll();
    expect(seen).not.toContain(false);
    expect(treeOf(there)).toEqual(treeOf(here));
  },
);

it('reftables are written before tables.list names them', { tags: 'slow' }, async () => {
  const { here, there, us, exchangeAll } = createPair();
  const list = '.git/reftable/tables.list';
  const listed = (): string => `.git/reftable/${read(there, list)}`;
  const tables = ['0x01-0x01-aa.ref', '0x01-0x02-bb.ref'];
  const pack = (table: string): void => {
    write(here, list, table);
    write(here, `.git/reftable/${table}`);
  };
  pack(tables[0]!);
  await exchangeAll();
  await exchangeAll();
  const seen = atEachStep(us, () => existsSync(join(there, listed())));
  rmSync(join(here, '.git/reftable', tables[0]!));
  pack(tables[1]!);
  for (let i = 0; i < 3; i++) await exchangeAll();
  expect(seen).not.toContain(false);
  expect(seen.length).toBeGreaterThan(1);
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a new branch that advances during a scan exists when HEAD points to it', { tags: 'slow' }, async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  write(here, '.git/HEAD', 'main');
  write(here, '.git/refs/heads/main');
  await exchangeAll();
  await exchangeAll();
  write(here, '.git/HEAD', 'next');
  write(here, '.git/refs/heads/next', 'first');
  afterList(eu, '.git/refs/heads', 1, () => setImmediate(() => write(here, '.git/refs/heads/next', 'second')));
  const seen = atEachStep(us, () => existsSync(join(there, '.git/refs/heads', read(there, '.git/HEAD'))));
  for (let i = 0; i < 3; i++) await exchangeAll();
  expect(seen).not.toContain(false);
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a branch deleted while offline remains on other replicas until HEAD has moved off it', {
  tags: 'slow',
}, async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  write(here, '.git/HEAD', 'next');
  write(here, '.git/refs/heads/main');
  write(here, '.git/refs/heads/next');
  await exchangeAll();
  await exchangeAll();
  write(here, '.git/HEAD', 'main');
  write(here, '.git/index');
  await scanAll(eu.world, eu.site as FolderContext, new AbortController().signal);
  await clock.advance(600_000);
  rmSync(join(here, '.git/refs/heads/next'));
  const reconnect = loseConnection(eu);
  await exchange(eu).catch(() => undefined);
  await exchange(us);
  expect(existsSync(join(there, '.git/refs/heads', read(there, '.git/HEAD')))).toBe(true);
  reconnect();
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a slow pack arrives before the objects that it replaces are deleted, and before its refs', {
  tags: 'slow',
}, async () => {
  const { here, there, us, exchangeAll } = createPair();
  write(here, '.git/packed-refs', 'first');
  write(here, '.git/objects/11/first');
  write(here, '.git/refs/heads/old');
  await exchangeAll();
  await exchangeAll();
  const { coordinator } = us.site;
  const load = coordinator.loadBlob.bind(coordinator);
  coordinator.loadBlob = () => Promise.reject(Object.assign(new Error('closed'), { code: 'CONNECTION_CLOSED' }));
  write(here, '.git/objects/pack/next.pack', 'next'.repeat(200_000));
  await exchangeAll();
  await clock.advance(600_000);
  write(here, '.git/packed-refs', 'next'.repeat(150_000));
  write(here, '.git/objects/pack/multi-pack-index', 'next');
  rmSync(join(here, '.git/objects/11/first'));
  rmSync(join(here, '.git/refs/heads/old'));
  const isThere = (path: string): boolean => existsSync(join(there, '.git', path));
  const isWhole = (): boolean => {
    const isPacked = isThere('objects/pack/next.pack');
    const isNamed = read(there, '.git/packed-refs') !== 'first' || isThere('objects/pack/multi-pack-index');
    return (isPacked || !isNamed) && (isThere('objects/11/first') || (isPacked && !isThere('refs/heads/old')));
  };
  const seen = atEachStep(us, isWhole);
  await exchangeAll();
  expect(isWhole()).toBe(true);
  coordinator.loadBlob = load;
  await exchangeAll();
  await exchangeAll();
  expect(seen).not.toContain(false);
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a repository that is repacked twice before sending stays complete on other replicas', async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  const packs = ['first', 'next', 'last'].map((name) => `.git/objects/pack/${name}.pack`);
  const pack = (from: number): void => {
    write(here, packs[from + 1] ?? '', `${from}`.repeat(5_000));
    rmSync(join(here, packs[from] ?? ''));
  };
  write(here, packs[0] ?? '');
  await exchangeAll();
  await exchangeAll();
  pack(0);
  await scanAll(eu.world, eu.site as FolderContext, new AbortController().signal);
  pack(1);
  const reconnect = loseConnection(eu);
  await exchange(eu).catch(() => undefined);
  await exchange(us);
  expect(packs.some((path) => existsSync(join(there, path)))).toBe(true);
  reconnect();
  await exchangeAll();
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a moved repository stays at its old path on other replicas while commits continue', { tags: 'slow' }, async () => {
  const { here, there, eu, exchangeAll } = createPair();
  write(here, 'old/.git/refs/heads/main');
  await exchangeAll();
  await exchangeAll();
  renameSync(join(here, 'old'), join(here, 'new'));
  const disk = eu.site.disk as Disk;
  const list = disk.list.bind(disk);
  let commits = 0;
  disk.list = (folder, report) => {
    if (folder === 'new/.git/refs/heads') write(here, 'new/.git/refs/heads/main', `${commits++}`);
    return list(folder, report);
  };
  await exchangeAll();
  expect(existsSync(join(there, 'old/.git/refs/heads/main'))).toBe(true);
  disk.list = list;
  await exchangeAll();
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a branch can replace a directory of branches', { tags: 'slow' }, async () => {
  const { here, there, exchangeAll } = createPair();
  write(here, '.git/HEAD', 'next/one');
  write(here, '.git/refs/heads/next/one');
  await exchangeAll();
  await exchangeAll();
  rmSync(join(here, '.git/refs/heads/next'), { recursive: true });
  write(here, '.git/refs/heads/next');
  write(here, '.git/HEAD', 'next');
  for (let i = 0; i < 3; i++) await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('while the server is unreachable, no ref points to missing objects', { tags: 'slow' }, async () => {
  const { here, there, us, exchangeAll } = createPair();
  write(here, '.git/HEAD', 'first');
  write(here, '.git/objects/11/first');
  await exchangeAll();
  await exchangeAll();
  const { coordinator } = us.site;
  const load = coordinator.loadBlob.bind(coordinator);
  coordinator.loadBlob = () => Promise.reject(Object.assign(new Error('closed'), { code: 'CONNECTION_CLOSED' }));
  write(here, '.git/objects/22/next', 'next'.repeat(5_000));
  write(here, '.git/HEAD', 'next');
  await exchangeAll();
  expect(read(there, '.git/HEAD')).toBe('first');
  coordinator.loadBlob = load;
  await exchangeAll();
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a directory can become a file, and a file a directory', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  write(here, 'plan/one');
  write(here, 'notes');
  await exchangeAll();
  rmSync(join(here, 'plan'), { recursive: true });
  write(here, 'plan');
  rmSync(join(here, 'notes'));
  write(here, 'notes/one');
  await exchangeAll();
  expect(treeOf(there)).toEqual({ notes: 'folder', 'notes/one': 'notes/one', plan: 'plan' });
  expect(treeOf(here)).toEqual(treeOf(there));
});

it('a private file stays private on every replica, even after edits, until its mode is changed', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  write(here, 'key');
  chmodSync(join(here, 'key'), 0o600);
  write(here, 'secret/plan');
  chmodSync(join(here, 'secret'), 0o700);
  await exchangeAll();
  expect([modeOf(there, 'key'), modeOf(there, 'secret')]).toEqual([0o600, 0o700]);
  write(there, 'key', 'edited');
  await exchangeAll();
  expect([read(here, 'key'), modeOf(here, 'key')]).toEqual(['edited', 0o600]);
  chmodSync(join(here, 'key'), 0o644);
  await exchangeAll();
  expect(modeOf(there, 'key')).toBe(0o666 & ~process.umask());
  expect(modeOf(there, '.isochron')).toBe(0o700);
});

it('files dated from 1901 to 2150 keep their mtime', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  const dates = ['1901-12-14', '1969-12-31', '2150-01-01'].map((text) => new Date(text));
  for (const [i, date] of dates.entries()) {
    write(here, `${i}`);
    utimesSync(join(here, `${i}`), date, date);
  }
  await exchangeAll();
  expect(dates.map((_, i) => statSync(join(there, `${i}`)).mtime)).toEqual(dates);
});

/** Makes both replicas edit the file concurrently. */
const editConcurrently = async (
  { here, there, exchangeAll }: ReturnType<typeof resolvingPair>,
  one: string,
  other: string,
) => {
  write(here, 'plan', one);
  await clock.advance(1_000);
  write(there, 'plan', other);
  await exchangeAll();
};

it('editing the winning version closes the conflict', async () => {
  const pair = resolvingPair();
  await editConcurrently(pair, 'of eu', 'of us');
  expect(listConflicts(pair.eu.site.replica)).toHaveLength(1);
  write(pair.here, 'plan', 'of both');
  await pair.exchangeAll();
  expect(read(pair.there, 'plan')).toBe('of both');
  for (const { site } of [pair.eu, pair.us]) expect(listConflicts(site.replica)).toEqual([]);
});

it('with fork, a second conflict does not overwrite the copies from the first', async () => {
  const pair = resolvingPair('fork');
  const texts = ['first of eu', 'first of us', 'second of eu', 'second of us'];
  await editConcurrently(pair, texts[0] as string, texts[1] as string);
  await editConcurrently(pair, texts[2] as string, texts[3] as string);
  expect(Object.values(treeOf(pair.here)).sort()).toEqual([...texts].sort());
  expect(treeOf(pair.there)).toEqual(treeOf(pair.here));
});

it('a scan of changed paths notices that the parent of a selected subfolder was renamed', async () => {
  const { here, eu } = createPair();
  const { signal } = new AbortController();
  mkdirSync(join(here, 'clients/north'), { recursive: true });
  writeFileSync(join(here, 'clients/north/plan'), 'plan');
  restrictToSubfolders(here, ['clients/north']);
  const context = { ...eu.site, disk: new NodeDisk(here) };
  await scanAll(eu.world, context, signal);
  renameSync(join(here, 'clients'), join(here, 'customers'));
  context.dirtyPaths.add('clients');
  await scanChanged(eu.world, context, signal);
  expect(buildReplicaStatus(context, eu.world.clock.now()).troubles).toMatchObject([
    { code: 'LEFT_SELECTION', path: 'clients/north' },
  ]);
});

it('a file that is edited and moved out of the selection under a new name is reported, unlike a deleted one', async () => {
  const { here, eu } = createPair();
  const { signal } = new AbortController();
  for (const name of ['report', 'scratch']) write(here, `docs/${name}`);
  restrictToSubfolders(here, ['docs']);
  const context = { ...eu.site, disk: new NodeDisk(here) };
  await scanAll(eu.world, context, signal);
  const changedAtMs = (path: string): number => statSync(join(here, path)).ctimeMs;
  // The file system's clock advances in ticks of several milliseconds.
  do appendFileSync(join(here, 'docs/report'), '+');
  while (changedAtMs('docs/report') <= changedAtMs('docs/scratch'));
  renameSync(join(here, 'docs/report'), join(here, 'final'));
  rmSync(join(here, 'docs/scratch'));
  write(here, 'may-reuse-the-inode');
  await scanAll(eu.world, context, signal);
  expect(buildReplicaStatus(context, eu.world.clock.now()).troubles).toMatchObject([
    { code: 'LEFT_SELECTION', path: 'docs/report' },
  ]);
});
