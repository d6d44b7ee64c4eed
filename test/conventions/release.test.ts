/** CI skips the test against the previous release if `hasCommit` says so, and must never change the checkout. */
import { execFileSync } from 'node:child_process';
import { readdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';
import { hasCommit, previousRelease } from '../support/release.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const git = (cwd: string, ...args: string[]): string =>
  execFileSync('git', ['-c', 'user.name=test', '-c', 'user.email=test@example.org', ...args], {
    cwd,
    env: { PATH: process.env.PATH, HOME: cwd },
    encoding: 'utf8',
    stdio: 'pipe',
  }).trim();

/** Creates a repository with two commits, and returns the first. */
const createOrigin = (origin: string): string => {
  git(origin, 'init');
  git(origin, 'config', 'uploadpack.allowFilter', 'true');
  for (const version of ['first', 'second']) {
    writeFileSync(join(origin, 'version'), version);
    git(origin, 'add', '.');
    git(origin, 'commit', '--message', version);
  }
  return git(origin, 'rev-parse', '--short', 'HEAD~');
};

test.each([
  ['a full clone', true, []],
  ['a partial clone', false, ['--filter=blob:none']],
])('whether %s has an earlier commit is %s, and nothing is fetched', { tags: 'git' }, (_, expected, options) => {
  const origin = temporaryDirectory();
  const commit = createOrigin(origin);
  const clone = temporaryDirectory();
  git(clone, 'clone', ...options, pathToFileURL(origin).href, '.');
  const listGitFiles = () => readdirSync(join(clone, '.git'), { recursive: true }).sort();
  const before = listGitFiles();
  expect(hasCommit(commit, clone)).toBe(expected);
  expect(listGitFiles()).toEqual(before);
});

test('a repository with other history lacks the previous release', { tags: 'git' }, () => {
  const checkout = temporaryDirectory();
  createOrigin(checkout);
  expect(hasCommit(previousRelease.commit, checkout)).toBe(false);
});

test('an unpacked download has no commit', () => {
  expect(hasCommit('HEAD', temporaryDirectory())).toBe(false);
});
