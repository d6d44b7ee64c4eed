/** Tests case-insensitive file systems, as on macOS and Windows. */
import fs, { readdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { basename, dirname, join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createMember, createMemoryServer, exchange } from '../../support/replication/members.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

/** Resolves a path as a case-insensitive file system would. */
const folded = (root: string, path: string): string => {
  if (!path.startsWith(`${root}/`)) return path;
  const parent = folded(root, dirname(path));
  const own = basename(path);
  const names = (() => {
    try {
      return readdir(parent);
    } catch {
      return [];
    }
  })();
  return join(parent, names.find((name) => name.toLowerCase() === own.toLowerCase()) ?? own);
};
const readdir = readdirSync;

const calls = [
  'existsSync',
  'linkSync',
  'lstatSync',
  'mkdirSync',
  'openSync',
  'renameSync',
  'rmdirSync',
  'statSync',
] as const;

/** Patches `fs` to emulate a case-insensitive file system below `root`. */
const foldCase = (root: string): void => {
  const before = Object.fromEntries([...calls, 'realpathSync'].map((name) => [name, Reflect.get(fs, name)]));
  const fold = (value: unknown): unknown => (typeof value === 'string' ? folded(root, value) : value);
  for (const name of calls) {
    const call = before[name] as (...args: unknown[]) => unknown;
    Reflect.set(fs, name, (...args: unknown[]) => call(...args.map(fold)));
  }
  Reflect.set(fs, 'realpathSync', Object.assign(fs.realpathSync.bind(fs), { native: fold }));
  syncBuiltinESMExports();
  onTestFinished(() => {
    Object.assign(fs, before);
    syncBuiltinESMExports();
  });
};

const namesIn = (folder: string): readonly string[] =>
  readdir(folder)
    .filter((name) => !name.startsWith('.'))
    .sort();

it('a case-only rename is synced, and two names that differ only in case are reported', async () => {
  const meeting = createMemoryServer();
  const [linux, mac] = [temporaryDirectory(), temporaryDirectory()];
  foldCase(mac);
  const [eu, us] = [createMember('eu', meeting, linux), createMember('us', meeting, mac)];
  const both = () => exchange(eu, us, us, eu);
  writeFileSync(join(linux, 'readme'), 'text');
  await both();
  renameSync(join(linux, 'readme'), join(linux, 'README'));
  await both();
  expect([namesIn(linux), namesIn(mac)]).toEqual([['README'], ['README']]);

  writeFileSync(join(linux, 'readme'), 'another');
  await both();
  expect([namesIn(linux), namesIn(mac)]).toEqual([['README', 'readme'], ['README']]);
  expect(readFileSync(join(mac, 'README'), 'utf8')).toBe('text');
  expect(us.site.replica.records.rejections.list(9)).toMatchObject([{ path: 'readme', code: 'PATH_INVALID' }]);
});
