/** Tests backing up and restoring a cluster directory, using real files but no processes. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { beforeEach, expect, test } from 'vitest';
import {
  findOutdatedBackup,
  openBackup,
  restoreBackup,
  unsealCustodianFiles,
  writeBackup,
} from '../../../cluster/files/backup.ts';
import {
  clusterPaths,
  readClusterFiles,
  readClusterMembership,
  readNkey,
} from '../../../cluster/files/clusterFiles.ts';
import { nodePaths } from '../../../cluster/files/nodeFiles.ts';
import { loadCluster } from '../../../cluster/files/readCluster.ts';
import { secretFile, writeFilesAtomic } from '../../../cluster/files/write.ts';
import { saveNewestMembership } from '../../../cluster/membership/members.ts';
import { createClock } from '../../../index.ts';
import { withRevokedMember } from '../../../protocol/membership/successor.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { sharedCluster } from '../../support/cluster/clusterFiles.ts';
import { signFields } from '../../support/cluster/signing.ts';
import { withEachByteChanged } from '../../support/faults/changedBytes.ts';
import { watchFolderFlushes } from '../../support/faults/flushedFolders.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const template = sharedCluster();
const random = createRandom();
const nowMs = createClock().now();
const none = () => Promise.reject(new Error('no passphrase was expected'));

let root: string;
let dir: string;
let file: string;
beforeEach(() => {
  root = temporaryDirectory();
  [dir, file] = [join(root, 'lab'), join(root, 'lab.backup')];
  cpSync(template, dir, { recursive: true });
});

const save = (more: { readonly passphrase?: string; readonly isForDeputies?: boolean } = {}) =>
  writeBackup(
    readClusterFiles(dir),
    { file, nowMs, passphrase: more.passphrase, isForDeputies: more.isForDeputies ?? false },
    random,
  );
const filesIn = (folder: string) => readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort();

test.each([false, true])('a backup survives a power cut (for custodians: %s)', (isForDeputies) => {
  const durableNames = watchFolderFlushes();
  save({ isForDeputies });
  expect(durableNames(root)).toEqual(['lab', 'lab.backup']);
});

test('new directories survive a power cut with the files that were written into them', () => {
  const durableNames = watchFolderFlushes();
  for (const name of ['first', 'second']) writeFilesAtomic(dir, [secretFile(join(dir, 'new', name, 'key'), name)]);
  expect(durableNames(join(dir, 'new'))).toEqual(['first', 'second']);
});

test('a restore recreates the cluster files but not the node stores or logs', async () => {
  const before = filesIn(dir);
  const node = clusterPaths(dir).node('validator-1');
  writeFileSync(join(dir, 'fleet.txt'), '02:00:5e:10:00:01 aa\n');
  for (const state of [
    join(node, 'data.sqlite'),
    join(node, 'data.sqlite-wal'),
    join(node, 'data.sqlite-secrets'),
    join(node, 'nats.conf'),
  ])
    writeFileSync(state, 'state');
  mkdirSync(join(dir, 'logs'));
  writeFileSync(join(dir, 'logs', 'host.ndjson'), '{}\n');
  expect(save()).toMatchObject({ cluster: 'lab', seq: 1, leftOut: [] });
  expect(statSync(file).mode & 0o777).toBe(0o600);

  const again = join(root, 'again');
  restoreBackup(file, await openBackup(file, none), again);
  expect(filesIn(again)).toEqual([...before, 'fleet.txt'].sort());
  expect(statSync(clusterPaths(again).key('system')).mode & 0o777).toBe(0o600);
  expect(readFileSync(clusterPaths(again).natsConf, 'utf8')).toBe(
    readFileSync(clusterPaths(dir).natsConf, 'utf8').replaceAll(dir, again),
  );
  await loadCluster(again);
});

test('a backup excludes earlier backups and never overwrites an unrelated file', () => {
  file = join(dir, 'lab.backup');
  save();
  expect(save().leftOut).toEqual(['lab.backup']);
  file = clusterPaths(dir).config;
  expect(() => save()).toThrow('expected a new file, or an earlier backup to replace');
  file = root;
  expect(() => save()).toThrow('expected a new file');
});

test('an encrypted backup needs its passphrase, and corruption is distinguished from a wrong passphrase', {
  tags: 'slow',
}, async () => {
  save({ passphrase: 'correct horse' });
  expect((await openBackup(file, async () => 'correct horse')).cluster).toBe('lab');
  await expect(openBackup(file, async () => 'wrong horse')).rejects.toThrow('passphrase is wrong');
  const bytes = readFileSync(file);
  writeFileSync(file, bytes.subarray(0, -1));
  await expect(openBackup(file, none)).rejects.toThrow('damaged or truncated');
});

test('truncated and unrelated files are rejected with the reason', async () => {
  save();
  const bytes = readFileSync(file);
  writeFileSync(file, bytes.subarray(0, 500));
  await expect(openBackup(file, none)).rejects.toThrow('damaged or truncated');
  for (const foreign of ['', 'hello', gzipSync('{"format":"tar"}')]) {
    writeFileSync(file, foreign);
    await expect(openBackup(file, none)).rejects.toThrow('expected a file written by isochron backup');
  }
});

test('a forged backup writes nothing outside the directory and leaves nothing in it', async () => {
  save();
  const opened = await openBackup(file, none);
  const forged = { ...opened, files: [{ path: '../outside', mode: 0o600, content: '' }] };
  writeFileSync(file, gzipSync(JSON.stringify(forged)));
  await expect(openBackup(file, none)).rejects.toThrow('expected a file written by isochron backup');
  const target = join(root, 'target');
  const damaged = { ...opened, files: opened.files.filter(({ path }) => path !== 'membership.json') };
  expect(() => restoreBackup(file, damaged, target)).toThrow();
  expect(existsSync(target)).toBe(false);
  expect(() => restoreBackup(file, opened, dir)).toThrow('choose another directory, or move this one out of the way');
});

test('a failed write leaves the previous backup intact', () => {
  save();
  const before = readFileSync(file);
  mkdirSync(`${file}.new`);
  expect(() => save()).toThrow();
  expect(readFileSync(file)).toEqual(before);
});

test('a custodian backup exposes no keys until it is opened with the system key', async () => {
  writeFileSync(join(dir, 'alice.key'), 'something else that people keep here');
  const system = readNkey(clusterPaths(dir).key('system'));
  save({ isForDeputies: true });
  const restored = restoreBackup(file, await openBackup(file, none), join(root, 'again'));
  const isSecret = (name: string) => /\.(nk|key|share)$|server\.json|nats\.conf|bundle/.test(name);
  expect(filesIn(restored.dir).filter(isSecret)).toEqual([]);
  const admin = readNkey(clusterPaths(dir).key('admin'));
  expect(() => unsealCustodianFiles(restored, admin)).toThrow('for-deputies.sealed');
  unsealCustodianFiles(restored, system);
  expect(filesIn(restored.dir).filter(isSecret)).toEqual(
    ['keys/host.nk', 'keys/operator.nk', 'keys/viewer.nk', 'nats.conf'].concat(
      ['device-1', 'validator-1', 'validator-2'].map((name) => `nodes/${name}/nats.nk`),
    ),
  );
  expect(unsealCustodianFiles(restored, system)).toEqual([]);
});

test('a restored directory adopts the newest membership, so revoked members do not return', async () => {
  save();
  const files = readClusterFiles(dir);
  const currentMembership = readClusterMembership(files);
  expect(findOutdatedBackup(dir, currentMembership.snapshot)).toBeUndefined();
  const admin = readNkey(clusterPaths(dir).key('admin'));
  const newest = signFields(
    { files, currentMembership, admin, nowMs },
    withRevokedMember(currentMembership.snapshot, 'device-1'),
  );
  expect(findOutdatedBackup(dir, newest.snapshot)).toMatchObject({ file, seq: 1 });

  const restored = restoreBackup(file, await openBackup(file, none), join(root, 'again'));
  expect(readClusterMembership(restored).snapshot.members).toHaveLength(3);
  expect(saveNewestMembership({ files: restored, currentMembership: newest })).toBe(true);
  expect(readClusterMembership(restored).snapshot.members).toHaveLength(2);
  const ofNode = nodePaths(clusterPaths(restored.dir).node('validator-1')).membership;
  expect(readFileSync(ofNode)).toEqual(readFileSync(clusterPaths(restored.dir).membership));
  expect(saveNewestMembership({ files: restored, currentMembership })).toBe(false);
});

test.each([true, false])('the reminder keeps the kind of backup, even with a record of 0.7: %s', (forDeputies) => {
  const { madeAt, seq } = save({ isForDeputies: forDeputies });
  expect(findOutdatedBackup(dir, { seq: 2 })).toMatchObject({ forDeputies });
  writeFileSync(join(dir, 'last-backup.json'), JSON.stringify({ file, madeAt, seq }));
  expect(findOutdatedBackup(dir, { seq: 2 })).toMatchObject({ forDeputies });
});

test('there is no backup reminder if no backup was ever made', () => {
  expect(findOutdatedBackup(dir, { seq: 99 })).toBeUndefined();
});

test.each([{}, { isForDeputies: true }, { passphrase: 'seven green lamps' }])(
  'a change to any byte of a backup with %j is refused, unless the content is unaffected',
  { tags: 'slow' },
  async (options) => {
    save(options);
    const open = () => openBackup(file, async () => 'seven green lamps');
    const original = await open();
    for (const offset of withEachByteChanged(file)) {
      // The gzip header has a time and a system ID, which are not part of the content.
      await open().then(
        (backup) => expect(backup, `byte ${offset}`).toEqual(original),
        (error: unknown) => expect(String(error)).toContain(file),
      );
    }
  },
);
