/** Folder sync never lets the group or others read more than the sender did. */
// @module-tag slow
import { chmodSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { NodeDisk } from '../../../replication/disk/nodeDisk.ts';
import { fromWire, toWire, type WireChange } from '../../../replication/messages/change.ts';
import { restoreToExternalPath } from '../../../replication/process/restoreOutside.ts';
import type { FolderContext } from '../../../replication/replica/context.ts';
import { restoreVersions } from '../../../replication/replica/history/restoring.ts';
import { scanAll } from '../../../replication/replica/scanning.ts';
import { fetchMessages, mergeFetchedChanges } from '../../../replication/replica/transfer/receiving.ts';
import { clock, createMember, exchange, type Member, resolvingPair } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

beforeEach(() => {
  const umask = process.umask(0o022);
  return () => void process.umask(umask);
});

const operation = { clock, signal: new AbortController().signal };
const modeOf = (...parts: readonly string[]): string => (statSync(join(...parts)).mode & 0o777).toString(8);
const chmod = (folder: string, path: string, mode: string): void => chmodSync(join(folder, path), mode);
const write = (folder: string, path: string, text: string, mode?: string): void => {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
  if (mode !== undefined) chmod(folder, path, mode);
};
const scan = ({ site, world }: Member) => scanAll(world, site as FolderContext, operation.signal);

const setUmask = ({ site }: Member, folder: string, umask: number): void => {
  process.umask(umask);
  Object.assign(site, { disk: new NodeDisk(folder, { clock, history: site.replica.history }) });
  process.umask(0o022);
};

/** Release 0.10 ignores the markers that it does not know, and does not pass them on. */
const asRelease010 = (wire: WireChange): WireChange =>
  wire.with(
    12,
    wire[12].filter((marker) => !['#group', '#others'].includes(marker)),
  ) as WireChange;

/** Sends the queued changes of a replica as release 0.10 would have. */
const deliverAsRelease010 = async ({ site: from }: Member, { site: to }: Member): Promise<void> => {
  const queued = from.replica.records.queue.listAll();
  const changes = queued.map(({ change }) => asRelease010(toWire(change)));
  const message = { region: from.replica.region, changes, storedMs: clock.now() };
  await to.replica.receive([message], to.replica.position ?? { stream: '', sequence: 0 });
  await from.replica.tables.write(() => from.replica.records.queue.remove(queued));
};

test.each([
  ['file', '640', '640'],
  ['file', '660', '640'],
  ['file', '750', '750'],
  ['file', '604', '600'],
  ['file', '600', '600'],
  ['directory', '750', '750'],
  ['directory', '754', '750'],
  ['directory', '744', '700'],
  ['directory', '711', '700'],
])('a %s with the mode %s arrives with %s, whether it is new or has been changed', async (kind, sent, received) => {
  const { here, there, exchangeAll } = resolvingPair();
  const create = (path: string) => (kind === 'file' ? write(here, path, path) : mkdirSync(join(here, path)));
  create('changed');
  await exchangeAll();
  create('new');
  for (const path of ['new', 'changed']) chmod(here, path, sent);
  await exchangeAll();
  expect([modeOf(there, 'new'), modeOf(there, 'changed'), modeOf(here, 'new')]).toEqual([received, received, sent]);
});

test('permissions follow every change, in both directions, and survive edits', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  write(here, 'plan', 'first');
  for (const [index, mode] of ['640', '644', '600', '640', '600', '644', '640'].entries()) {
    const [from, to] = index % 2 === 0 ? [here, there] : [there, here];
    chmod(from, 'plan', mode);
    await exchangeAll();
    write(to, 'plan', `edit ${index}`);
    await exchangeAll();
    expect([modeOf(here, 'plan'), modeOf(there, 'plan')]).toEqual([mode, mode]);
  }
});

test("a replica's umask limits its own copies only", async () => {
  const { here, there, us, exchangeAll } = resolvingPair();
  setUmask(us, there, 0o077);
  write(here, 'public', 'a');
  write(here, 'team', 'b', '640');
  await exchangeAll();
  for (const path of ['public', 'team']) write(there, path, 'edited');
  await exchangeAll();
  expect([there, here].flatMap((folder) => [modeOf(folder, 'public'), modeOf(folder, 'team')]).join()).toBe(
    '600,600,644,640',
  );
});

test.each(['lww', 'fork'] as const)('with %s, all files of a conflict get the narrowest readers', async (strategy) => {
  const { here, there, exchangeAll } = resolvingPair(strategy);
  write(here, 'plan', 'first');
  await exchangeAll();
  write(here, 'plan', 'restricted', '640');
  write(there, 'plan', 'public');
  await exchangeAll();
  for (const folder of [here, there]) {
    const names = readdirSync(folder).filter((name) => name.startsWith('plan'));
    expect(names.map((name) => modeOf(folder, name))).toEqual(['640', '640']);
  }
});

test('a restriction made while an edit waits to be written applies to that edit, without a conflict', async () => {
  const { here, there, eu, us, exchangeAll } = resolvingPair();
  write(here, 'plan', 'first', '640');
  await exchangeAll();
  write(here, 'plan', 'second');
  await exchange(eu);
  await fetchMessages(us.world, us.site);
  await mergeFetchedChanges(us.world, us.site);
  chmod(there, 'plan', '600');
  await exchange(us);
  await exchangeAll();
  for (const folder of [here, there]) {
    expect([readFileSync(join(folder, 'plan'), 'utf8'), modeOf(folder, 'plan')]).toEqual(['second', '600']);
    expect(readdirSync(folder).sort()).toEqual(['.isochron', 'plan']);
  }
});

test('a deleted directory that another replica still uses comes back with its permissions', async () => {
  const { here, there, exchangeAll } = resolvingPair();
  write(here, 'staff/old', 'old');
  chmod(here, 'staff', '750');
  await exchangeAll();
  rmSync(join(here, 'staff'), { recursive: true });
  write(there, 'staff/new', 'new');
  await exchangeAll();
  expect([modeOf(here, 'staff'), modeOf(there, 'staff')]).toEqual(['750', '750']);
});

test("a directory's restriction is sent before the files that were added afterwards", async () => {
  const { here, eu, exchangeAll } = resolvingPair();
  write(here, 'staff/old', 'old');
  await exchangeAll();
  chmod(here, 'staff', '700');
  write(here, 'staff/salaries', 'new');
  await scan(eu);
  const queued = eu.site.replica.records.queue.listReady(clock.now(), 10, 'priority');
  expect(queued.map(({ change }) => change.file.path)).toEqual(['staff', 'staff/salaries']);
});

test('a restore keeps later restrictions, inside and outside the folder', async () => {
  const { here, there, us, exchangeAll } = resolvingPair();
  write(here, 'staff/salaries', 'first');
  await exchangeAll();
  const atMs = clock.now();
  await clock.advance(1_000);
  write(here, 'staff/salaries', 'second', '640');
  chmod(here, 'staff', '750');
  await exchangeAll();
  rmSync(join(here, 'staff'), { recursive: true });
  await exchangeAll();
  const to = join(temporaryDirectory(), 'staff');
  await restoreToExternalPath(us.site as FolderContext, { path: 'staff', atMs, to }, operation);
  await restoreVersions(us.site as FolderContext, { path: 'staff/salaries', atMs }, operation);
  await exchangeAll();
  for (const folder of [dirname(to), there, here]) {
    expect(readFileSync(join(folder, 'staff/salaries'), 'utf8')).toBe('first');
    expect([modeOf(folder, 'staff'), modeOf(folder, 'staff/salaries')]).toEqual(['750', '640']);
  }
});

test('a restore to another path keeps the restrictions of the directories above it', async () => {
  const { here, us, exchangeAll } = resolvingPair();
  write(here, 'private/sub/diary', 'first');
  chmod(here, 'private', '700');
  await exchangeAll();
  const to = join(temporaryDirectory(), 'trial');
  await restoreToExternalPath(us.site as FolderContext, { path: 'private/sub', atMs: clock.now(), to }, operation);
  expect([modeOf(to), modeOf(to, 'diary')]).toEqual(['700', '600']);
});

test("release 0.10 takes a group's file for a private one, and its changes never admit others", async () => {
  const { here, there, eu, us } = resolvingPair();
  await exchange(eu, us);
  write(here, 'plan', 'first', '640');
  await scan(eu);
  const [{ change } = expect.unreachable()] = eu.site.replica.records.queue.listAll();
  expect(fromWire(asRelease010(toWire(change))).file.readers).toBe('owner');
  await deliverAsRelease010(eu, us);
  await exchange(us);
  expect(modeOf(there, 'plan')).toBe('600');
  // That release sends the same change for `chmod 640` and `chmod 644`.
  chmod(there, 'plan', '644');
  await scan(us);
  await deliverAsRelease010(us, eu);
  await exchange(eu);
  expect(modeOf(here, 'plan')).toBe('640');
});

test("a group's file that arrived under release 0.10 gets its group back after the upgrade", async () => {
  const { here, there, eu, us, exchangeAll } = resolvingPair();
  await exchange(eu, us);
  const { coordinator } = us.site;
  const state = JSON.parse((await coordinator.getEntry('state.us'))?.text ?? '');
  await coordinator.setEntry('state.us', JSON.stringify({ ...state, knowsGroups: undefined }));
  await exchange(eu);
  write(here, 'team/plan', 'first', '640');
  write(here, 'diary', 'private', '600');
  chmod(here, 'team', '750');
  await scan(eu);
  await deliverAsRelease010(eu, us);
  await exchange(us);
  const modesIn = (folder: string) => ['team', 'team/plan', 'diary'].map((path) => modeOf(folder, path)).join();
  expect(modesIn(there)).toBe('700,600,600');
  await exchangeAll();
  write(there, 'team/plan', 'second');
  await exchangeAll();
  expect([modesIn(here), modesIn(there)]).toEqual(['750,640,600', '750,640,600']);
});

/** Gives an entry a mode that release 0.10 has seen, but has neither recorded nor sent. */
const chmodUnderRelease010 = async ({ site }: Member, path: string, mode: string): Promise<void> => {
  const { disk, replica } = site as FolderContext;
  chmod(disk.root, path, mode);
  const record = replica.records.file(path) ?? expect.unreachable();
  const diskRecord = record.disk ?? expect.unreachable();
  const stamp = diskRecord.kind === 'folder' ? 'folder' : (disk.stat(path)?.stamp ?? '');
  await replica.tables.write(() => {
    replica.records.put({ ...record, disk: { ...diskRecord, stamp } });
    replica.records.removeMetadata('unsentReaders');
  });
};

test('an upgrade narrows existing copies, without spreading a umask or reviving a deleted file', async () => {
  const { here, there, eu, us, exchangeAll } = resolvingPair();
  for (const path of ['staff/salaries', 'obsolete']) write(here, path, path);
  write(there, 'public', 'public');
  await exchangeAll();
  setUmask(eu, here, 0o027);
  for (const path of ['staff/salaries', 'obsolete', 'public']) await chmodUnderRelease010(eu, path, '640');
  await chmodUnderRelease010(eu, 'staff', '750');
  rmSync(join(there, 'obsolete'));
  await exchange(us);
  await exchangeAll();
  expect(['staff', 'staff/salaries', 'public'].map((path) => modeOf(there, path))).toEqual(['750', '640', '644']);
  expect(readdirSync(there)).not.toContain('obsolete');
});

test('after concurrent edits and restrictions, no replica has a file that is wider than the restriction', async () => {
  const action = fc.record({ edits: fc.boolean(), mode: fc.constantFrom(undefined, '600', '640') });
  const rounds = fc.array(fc.tuple(action, action), { minLength: 1, maxLength: 4 });
  const property = fc.asyncProperty(fc.constantFrom('lww', 'fork'), rounds, async (strategy, actionsByRound) => {
    const { here, there, meeting, exchangeAll } = resolvingPair(strategy);
    const limits: string[] = [];
    for (const [round, actions] of actionsByRound.entries()) {
      write(here, `${round}`, 'first');
      await exchangeAll();
      for (const [side, { edits, mode }] of actions.entries()) {
        const folder = side === 0 ? here : there;
        if (edits) write(folder, `${round}`, `edit by ${side}`);
        if (mode !== undefined) chmod(folder, `${round}`, mode);
      }
      limits.push(actions.map(({ mode = '644' }) => mode).sort()[0] ?? '');
      await exchangeAll();
    }
    const late = temporaryDirectory();
    const lateMember = createMember('late', meeting, late);
    Object.assign(lateMember.site, { strategy });
    await exchange(lateMember);
    for (const folder of [here, there, late])
      for (const name of readdirSync(folder).filter((entry) => entry !== '.isochron'))
        expect(modeOf(folder, name), name).toBe(limits[Number.parseInt(name, 10)]);
  });
  await fc.assert(property, { numRuns: 15 });
});
