/** Tests late writes to archived files, and eviction from the archive. */
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { utf8 } from '../../../../protocol/bytes.ts';
import { NodeDisk } from '../../../../replication/disk/nodeDisk.ts';
import { hashOf } from '../../../../replication/messages/content.ts';
import { resolveAllConflicts } from '../../../../replication/replica/conflicts.ts';
import type { FolderContext } from '../../../../replication/replica/context.ts';
import type { Replica } from '../../../../replication/replica/replica.ts';
import { scanChanged } from '../../../../replication/replica/scanning.ts';
import { listOldVersions, loadConflict, resolveManually } from '../../../../replication/replica/versionQueries.ts';
import { diskError } from '../../../support/faults/disks.ts';
import { createPair, exchange } from '../../../support/replication/members.ts';
import { treeOf } from '../../../support/trees.ts';

/** Opens a file once, as an application would, and returns a function that appends to it. */
const openAppender = (path: string): ((text: string) => void) => {
  const file = openSync(path, 'a');
  onTestFinished(() => closeSync(file));
  return (text) => void writeSync(file, text);
};

it.each([
  ['replaced', (folder: string) => ['log', 'twin'].forEach((name) => void writeFileSync(join(folder, name), 'new'))],
  ['deleted with its folder', (folder: string) => rmSync(folder, { recursive: true })],
])('late writes to a file that was %s elsewhere reach every replica as one conflict copy', async (_how, change) => {
  const { here, there, exchangeAll } = createPair();
  mkdirSync(join(here, 'logs'));
  for (const name of ['log', 'twin']) writeFileSync(join(here, 'logs', name), 'first');
  await exchangeAll();
  const [writeLog, writeTwin] = ['log', 'twin'].map((name) => openAppender(join(there, 'logs', name)));
  change(join(here, 'logs'));
  writeFileSync(join(here, 'other'), 'x');
  await exchangeAll();
  const before = treeOf(there);

  writeLog?.(' second');
  await exchangeAll();
  expect(treeOf(here)).toEqual({ ...before, logs: 'folder', 'logs/log.conflict-us': 'first second' });
  writeLog?.(' third');
  writeTwin?.(' other');
  await exchangeAll();
  const copies = { 'logs/log.conflict-us': 'first second third', 'logs/twin.conflict-us': 'first other' };
  expect(treeOf(here)).toEqual({ ...before, logs: 'folder', ...copies });
  expect(treeOf(there)).toEqual(treeOf(here));
});

it('a write just after a file was replaced is recovered by the next incremental scan', async () => {
  const { here, there, us, exchangeAll } = createPair();
  writeFileSync(join(here, 'log'), 'first');
  await exchangeAll();
  const writeLog = openAppender(join(there, 'log'));
  writeFileSync(join(here, 'log'), 'new');
  await exchangeAll();
  writeLog(' second');
  await scanChanged(us.world, us.site as FolderContext, new AbortController().signal);
  expect(treeOf(there)).toEqual({ log: 'new', 'log.conflict-us': 'first second' });
});

it('content archived by an older release without its path is reused', async () => {
  const { here, there, us, exchangeAll } = createPair();
  const text = 'a'.repeat(10_000);
  const kept = join(there, '.isochron', 'versions', hashOf(utf8(text)));
  writeFileSync(kept, text);
  await exchange(us);
  expect(existsSync(kept)).toBe(true);
  writeFileSync(join(here, 'a'), text);
  await exchangeAll();
  expect(treeOf(there)).toEqual(treeOf(here));
  expect(existsSync(kept)).toBe(false);
});

const bytesIn = (folder: string): number =>
  readdirSync(folder, { recursive: true })
    .map((name) => statSync(join(folder, String(name))))
    .reduce((sum, found) => sum + (found.isFile() ? found.size : 0), 0);

/** A disk with a fixed capacity in bytes. */
class SmallDisk extends NodeDisk {
  readonly #folder: string;
  readonly #room: number;

  constructor(folder: string, replica: Replica, room: number) {
    super(folder, replica);
    this.#folder = folder;
    this.#room = room;
  }

  override async stage(hash: string, offset: number, bytes: Uint8Array): Promise<void> {
    if (bytesIn(this.#folder) + bytes.length > this.#room) throw diskError();
    await super.stage(hash, offset, bytes);
  }
}

it('a full disk evicts the oldest archived files, except those that a conflict needs', { tags: 'slow' }, async () => {
  const { here, there, us, exchangeAll } = createPair();
  const disk = new SmallDisk(there, us.site.replica, 55_000);
  Object.assign(us.site, { disk });
  const write = (folder: string, name: string): void => writeFileSync(join(folder, name), name.repeat(10_000));
  write(there, 'x');
  await exchange(us);
  write(here, 'a');
  write(here, 'b');
  writeFileSync(join(here, 'x'), 'of eu'.repeat(2_000));
  await exchangeAll();
  await resolveAllConflicts(us.world, us.site);
  for (const name of ['a', 'b']) {
    rmSync(join(here, name));
    await exchangeAll();
  }
  const kept = (): readonly (string | undefined)[] =>
    ['x', 'a', 'b'].filter((name) => us.site.replica.history.findByContent(hashOf(utf8(name.repeat(10_000)))));
  expect(kept()).toEqual(['x', 'a', 'b']);

  write(here, 'c');
  await exchangeAll();
  const copy = expect.stringMatching(/^x\.conflict-us-/);
  expect(Object.keys(treeOf(there))).toEqual(['c', 'x', copy]);
  expect(kept()).toEqual(['x', 'b']);
  for (const name of ['d', 'e']) write(here, name);
  await exchangeAll();
  expect(Object.keys(treeOf(there))).toEqual(['c', 'd', 'x', copy]);
  expect(kept()).toEqual(['x']);
  expect(us.site.replica.records.rejections.list(9)).toMatchObject([{ path: 'e', code: 'ENOSPC' }]);

  // Eviction candidates must not be recomputed for each file that does not fit.
  const looks = vi.spyOn(disk.archive, 'names');
  for (let i = 0; i < 50; i++) write(here, `f${i}`);
  await exchangeAll();
  expect(looks.mock.calls.length).toBeLessThan(10);
});

it('every replica can read both versions of a conflict, and the loser becomes a conflict copy', async () => {
  const { here, there, eu, us, exchangeAll } = createPair();
  // The texts are too long to be inlined.
  const [ours, theirs] = ['eu', 'us'].map((region) => `${region}\n`.repeat(2_000)) as [string, string];
  writeFileSync(join(here, 'Plan.txt'), ours);
  writeFileSync(join(there, 'Plan.txt'), theirs);
  writeFileSync(join(here, 'other'), 'x');
  await exchangeAll();
  for (const { site, world } of [eu, us]) await resolveAllConflicts(world, site);
  for (const { site } of [eu, us]) {
    const { versions } = await loadConflict({ ...site, disk: site.disk! }, 'Plan.txt');
    expect(versions.map(({ text }) => text).sort()).toEqual([ours, theirs]);
  }
  const texts = () =>
    readdirSync(here)
      .sort()
      .flatMap((name) => (name.startsWith('Plan') ? [name.slice(0, 16), readFileSync(join(here, name), 'utf8')] : []));
  await resolveManually(us.site.replica, 'Plan.txt', 'us');
  await exchange(us, eu, us, eu);
  expect(texts()).toEqual(['Plan.conflict-eu', ours, 'Plan.txt', theirs]);
  expect(treeOf(there)).toEqual(treeOf(here));
  const named = async (name: string) =>
    (await listOldVersions(eu.site as FolderContext, eu.world.clock, '', name)).map(({ path }) => path);
  expect(await named('txt plan')).toContain('Plan.txt');
  expect(await named('plan nothing')).toEqual([]);
});
