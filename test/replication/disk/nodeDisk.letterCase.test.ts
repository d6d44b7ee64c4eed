/** Tests a replica whose disk ignores letter case and Unicode normalisation, as on macOS, beside one on Linux. */
import { mkdirSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { buildReplicaStatus } from '../../../replication/replica/status.ts';
import { imitateMacDisk } from '../../support/faults/macDisk.mjs';
import { resolvingPair } from '../../support/replication/members.ts';
import { treeOf } from '../../support/trees.ts';

const machine = (root: string) => ({
  root,
  write: (path: string, text = 'text'): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  },
  rename: (from: string, to: string): void => renameSync(join(root, from), join(root, to)),
  remove: (path: string): void => rmSync(join(root, path), { recursive: true }),
  files: () =>
    Object.fromEntries(
      Object.entries(treeOf(root)).flatMap(([path, text]) => (text === 'folder' ? [] : [[path.normalize(), text]])),
    ),
});

const linuxAndMac = () => {
  const { here, there, us, exchangeAll } = resolvingPair();
  onTestFinished(imitateMacDisk(there));
  const { history, records } = us.site.replica;
  return {
    linux: machine(here),
    mac: machine(there),
    sync: exchangeAll,
    macReplica: us,
    macProblems: () => records.rejections.list(9).map(({ code, path }) => `${code} ${path}`),
    macArchiveNames: () => [...history.archivedStamps().keys()],
  };
};

describe.each(['linux', 'mac'] as const)('a rename on %s', (author) => {
  it.each([
    { from: 'readme', to: 'README', before: 'readme', after: 'README' },
    { from: 'Docs', to: 'docs', before: 'Docs/2024/plan', after: 'docs/2024/plan' },
    { from: 'a/Été', to: 'a/e\u0301te\u0301', before: 'a/Été/plan', after: 'a/été/plan' },
    { from: 'été', to: 'e\u0301te\u0301', before: 'été/plan', after: 'été/plan' },
    { from: 'Фото', to: 'фото', before: 'Фото/1', after: 'фото/1' },
  ])('from $from to $to keeps the file on both replicas', async ({ after, before, from, to }) => {
    const pair = linuxAndMac();
    pair.linux.write(before);
    await pair.sync();
    pair[author].rename(from, to);
    await pair.sync();
    expect(pair.linux.files()).toEqual({ [after]: 'text' });
    expect(pair.mac.files()).toEqual({ [after]: 'text' });
    expect(pair.macProblems()).toEqual([]);
  });
});

it('a renamed directory takes its ignored and new files along', { tags: 'case-sensitive-disk' }, async () => {
  const { linux, mac, sync } = linuxAndMac();
  linux.write('Docs/old/plan');
  await sync();
  mac.write('Docs/old/.DS_Store');
  mac.write('Docs/new');
  linux.rename('Docs', 'docs');
  await sync();
  await sync();
  expect(linux.files()).toEqual({ 'docs/old/plan': 'text', 'docs/new': 'text' });
  expect(mac.files()).toEqual({ ...linux.files(), 'docs/old/.DS_Store': 'text' });
});

it('a renamed git repository does not wait for its own objects', async () => {
  const { linux, mac, sync } = linuxAndMac();
  for (const path of ['HEAD', 'refs/heads/main', 'objects/ab/cdef']) linux.write(`Site/.git/${path}`, path);
  await sync();
  linux.rename('Site', 'site');
  await sync();
  expect(Object.keys(mac.files())).toEqual(
    ['HEAD', 'objects/ab/cdef', 'refs/heads/main'].map((path) => `site/.git/${path}`),
  );
  expect(linux.files()).toEqual(mac.files());
});

it('an old version is archived once, although its directory has had two spellings', async () => {
  const { linux, sync, macArchiveNames } = linuxAndMac();
  linux.write('Docs/plan', 'first');
  await sync();
  linux.write('Docs/plan', 'second');
  await sync();
  linux.rename('Docs', 'docs');
  await sync();
  linux.write('docs/plan', 'third');
  await sync();
  expect(new Set(macArchiveNames().map((name) => name.toLowerCase())).size).toBe(macArchiveNames().length);
});

describe('two names that differ only in case', { tags: 'case-sensitive-disk' }, () => {
  it('are reported, and deleting the second does not delete the first', async () => {
    const { linux, mac, sync, macProblems } = linuxAndMac();
    linux.write('Docs/plan', 'first');
    await sync();
    linux.write('docs/plan', 'second');
    await sync();
    expect(linux.files()).toEqual({ 'Docs/plan': 'first', 'docs/plan': 'second' });
    expect(mac.files()).toEqual({ 'Docs/plan': 'first' });
    expect(macProblems().toSorted()).toEqual(['PATH_INVALID docs', 'PATH_INVALID docs/plan']);
    linux.remove('docs');
    await sync();
    expect(linux.files()).toEqual({ 'Docs/plan': 'first' });
    expect(mac.files()).toEqual({ 'Docs/plan': 'first' });
    expect(macProblems()).toEqual([]);
  });

  it('are no longer reported once the user has renamed one back', async () => {
    const { linux, mac, sync, macProblems } = linuxAndMac();
    linux.write('d/a');
    await sync();
    mac.rename('d', 'D');
    linux.write('d/a', 'edited');
    await sync();
    expect(macProblems()).toContain('PATH_INVALID d');
    mac.rename('D', 'd');
    await sync();
    expect(mac.files()).toEqual(linux.files());
    expect(macProblems()).toEqual([]);
  });

  it('are reported without repeating the path or the advice', async () => {
    const { linux, sync, macReplica } = linuxAndMac();
    const warn = vi.fn();
    Object.assign(macReplica.world, { log: { warn, info: () => {}, debug: () => {} } });
    linux.write('A');
    await sync();
    linux.write('a');
    await sync();
    const text = 'this disk is case-insensitive and already has A';
    const remedy = 'rename one of the two';
    expect(warn).toHaveBeenCalledWith('file_not_written', {
      path: 'a',
      code: 'PATH_INVALID',
      reason: `${text}; ${remedy}`,
    });
    expect(buildReplicaStatus(macReplica.site, 0).troubles).toMatchObject([{ path: 'a', text, remedy }]);
  });

  it('do not let a link replace a file', async () => {
    const { linux, mac, sync } = linuxAndMac();
    linux.write('README');
    await sync();
    symlinkSync('README', join(linux.root, 'readme'));
    await sync();
    expect(linux.files()).toEqual({ README: 'text', readme: '-> README' });
    expect(mac.files()).toEqual({ README: 'text' });
  });
});
