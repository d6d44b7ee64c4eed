import { chmodSync, existsSync, mkdirSync, readdirSync, realpathSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { openCacheDirectory } from '../../../runtime/base/compileCache.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const createHome = (): string => realpathSync(temporaryDirectory());

test('the cache is created for the user alone, and is found again', () => {
  const home = createHome();
  const directory = join(home, '.cache/isochron/compiled');
  expect([openCacheDirectory({ HOME: home }), openCacheDirectory({ HOME: home })]).toEqual([directory, directory]);
  expect(statSync(directory).mode & 0o777).toBe(0o700);
  expect(openCacheDirectory({ XDG_CACHE_HOME: home })).toBe(join(home, 'isochron/compiled'));
});

test.each([
  ['', 0o777],
  ['.cache', 0o770],
  ['.cache/isochron', 0o707],
  ['.cache/isochron/compiled', 0o770],
  ['.cache/isochron/compiled', 0o1777],
])('there is no cache if others can write to ~/%s (mode %d)', (path, mode) => {
  const home = createHome();
  expect(openCacheDirectory({ HOME: home })).toBeDefined();
  chmodSync(join(home, path), mode);
  expect(openCacheDirectory({ HOME: home })).toBeUndefined();
});

test('nothing is created through a link to a shared directory', () => {
  const [home, shared] = [createHome(), join(createHome(), 'shared')];
  mkdirSync(shared);
  chmodSync(shared, 0o777);
  symlinkSync(shared, join(home, '.cache'));
  expect(openCacheDirectory({ HOME: home })).toBeUndefined();
  expect(readdirSync(shared)).toEqual([]);
});

test('there is no cache without a home directory', () => {
  const home = join(createHome(), 'missing');
  expect([openCacheDirectory({ HOME: home }), openCacheDirectory({ HOME: '/dev/null' })]).toEqual([
    undefined,
    undefined,
  ]);
  expect(existsSync(home)).toBe(false);
});

test.each(['NODE_COMPILE_CACHE', 'NODE_DISABLE_COMPILE_CACHE', 'NODE_V8_COVERAGE'])('%s takes precedence', (name) => {
  const home = createHome();
  expect(openCacheDirectory({ HOME: home, [name]: '1' })).toBeUndefined();
  expect(readdirSync(home)).toEqual([]);
});
