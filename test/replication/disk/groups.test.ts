/** Tests the groups of received files. A user without root may have only one group, so the owning groups are modelled. */
import fs, { chmodSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { beforeEach, expect, it, vi } from 'vitest';
import { createPair } from '../../support/replication/members.ts';

const teamGid = 54_321;
const model = { gidsByInode: new Map<number, number>(), setgidPath: '', isChownRefused: false };

beforeEach(() => {
  model.gidsByInode.clear();
  model.isChownRefused = false;
  const realStat = fs.statSync;
  const chown = vi.spyOn(fs, 'chownSync').mockImplementation((path, _uid, gid) => {
    if (model.isChownRefused) throw Object.assign(new Error('operation not permitted'), { code: 'EPERM' });
    model.gidsByInode.set(realStat(path).ino, gid);
  });
  const stat = vi.spyOn(fs, 'statSync').mockImplementation((path, options) => {
    const stats = realStat(path, options);
    if (typeof stats?.ino !== 'number') return stats;
    const mode = Number(stats.mode) | (path === model.setgidPath ? 0o2000 : 0);
    return Object.assign(stats, { mode, gid: model.gidsByInode.get(stats.ino) ?? stats.gid });
  });
  syncBuiltinESMExports();
  return () => {
    for (const spy of [chown, stat]) spy.mockRestore();
    syncBuiltinESMExports();
  };
});

it.each([
  ['keeps its group', false, 0o664],
  ['is synced without group privileges if chown is refused', true, 0o644],
])('a replaced file %s', async (_what, isChownRefused, expectedMode) => {
  const { here, there, exchangeAll } = createPair();
  const file = join(there, 'plan');
  writeFileSync(file, 'old');
  chmodSync(file, 0o664);
  await exchangeAll();
  model.gidsByInode.set(statSync(file).ino, teamGid);
  model.isChownRefused = isChownRefused;
  writeFileSync(join(here, 'plan'), 'newer');
  await exchangeAll();
  expect(readFileSync(file, 'utf8')).toBe('newer');
  expect([statSync(file).gid === teamGid, statSync(file).mode & 0o777]).toEqual([!isChownRefused, expectedMode]);
});

it('a new file gets the group of its directory only if that is setgid', async () => {
  const { here, there, exchangeAll } = createPair();
  const names = ['shared', 'plain'];
  for (const name of names) mkdirSync(join(here, name));
  await exchangeAll();
  model.setgidPath = join(there, 'shared');
  for (const name of names) {
    model.gidsByInode.set(statSync(join(there, name)).ino, teamGid);
    writeFileSync(join(here, name, 'plan'), name);
  }
  await exchangeAll();
  expect(names.map((name) => statSync(join(there, name, 'plan')).gid === teamGid)).toEqual([true, false]);
});

it("later edits do not open a file to the group that has replaced the team's", async () => {
  const { here, there, exchangeAll } = createPair();
  writeFileSync(join(there, 'plan'), 'old');
  chmodSync(join(there, 'plan'), 0o640);
  await exchangeAll();
  model.gidsByInode.set(statSync(join(there, 'plan')).ino, teamGid);
  model.isChownRefused = true;
  for (const text of ['newer', 'the newest']) {
    writeFileSync(join(here, 'plan'), text);
    await exchangeAll();
    expect([readFileSync(join(there, 'plan'), 'utf8'), statSync(join(there, 'plan')).mode & 0o777]).toEqual([
      text,
      0o600,
    ]);
    model.gidsByInode.clear();
  }
});
