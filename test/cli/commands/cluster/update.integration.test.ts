/** Tests that a checkout updates from its origin. The test creates both repositories. */
// @module-tag slow
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { applyUpdate, checkUpdate } from '../../../../cli/commands/cluster/update.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const author = ['-c', 'user.name=test', '-c', 'user.email=test@example.com', '-c', 'init.defaultBranch=main'];
const git = (dir: string, ...args: readonly string[]): void =>
  void execFileSync('git', [...author, ...args], { cwd: dir, stdio: 'pipe' });

const release = (dir: string, version: string): void => {
  const about = { name: 'isochron', version, scripts: { prepare: "node -e \"fs.writeFileSync('built', '')\"" } };
  writeFileSync(join(dir, 'package.json'), JSON.stringify(about));
  const lock = { name: 'isochron', version, lockfileVersion: 3, packages: { '': { name: 'isochron', version } } };
  writeFileSync(join(dir, 'package-lock.json'), JSON.stringify(lock));
  git(dir, 'add', '-A');
  git(dir, 'commit', '-qm', version);
};

test('update installs and builds a newer version, and never discards local commits', async () => {
  const root = temporaryDirectory();
  const [origin, own] = [join(root, 'origin'), join(root, 'own')];
  mkdirSync(origin);
  git(origin, 'init', '-q');
  release(origin, '0.1.0');
  git(root, 'clone', '-q', origin, own);
  expect(await checkUpdate(own)).toEqual({ version: '0.1.0', latest: '0.1.0', behind: 0 });
  release(origin, '0.2.0');
  expect(await checkUpdate(own)).toEqual({ version: '0.1.0', latest: '0.2.0', behind: 1 });
  await applyUpdate(own);
  expect(readFileSync(join(own, 'built'), 'utf8')).toBe('');
  expect(await checkUpdate(own)).toMatchObject({ version: '0.2.0', behind: 0 });

  release(origin, '0.3.0');
  release(own, '0.2.1');
  await checkUpdate(own);
  await expect(applyUpdate(own)).rejects.toThrow(/^git merge: /);
  await expect(checkUpdate(origin)).rejects.toThrow(/^git show: .*\bmain\b/);
  await expect(checkUpdate(root)).rejects.toThrow('is not a git checkout');
});
