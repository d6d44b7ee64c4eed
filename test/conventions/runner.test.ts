/** Runs small suites under the test runner's own reporter, tiers and watchdog, because CI relies on their verdicts. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../support/repository.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const runnerFile = (name: string): string => JSON.stringify(join(root, 'test/support/runner', name));

const config = `
  import { BriefReporter } from ${runnerFile('reporter.ts')};
  import { slowTag, tierOptions } from ${runnerFile('tiers.ts')};
  export default ({ mode }) => ({
    test: {
      ...tierOptions(mode, import.meta.dirname),
      include: ['test/*.test.ts'],
      globals: true,
      reporters: [new BriefReporter(mode)],
      setupFiles: [${runnerFile('hangWatchdog.ts')}],
      tags: [slowTag, { name: 'tool', skip: true, description: 'the tool is missing' }],
    },
  });`;

const run = (source: string, mode: string, expectedSkips?: string) => {
  const cwd = temporaryDirectory();
  mkdirSync(join(cwd, 'test'));
  symlinkSync(join(root, 'node_modules'), join(cwd, 'node_modules'));
  writeFileSync(join(cwd, 'vitest.config.mts'), config);
  writeFileSync(join(cwd, 'test/sample.test.ts'), source);
  const args = ['node_modules/vitest/vitest.mjs', 'run', '--no-cache', '--mode', mode];
  const env = { PATH: process.env.PATH, NO_COLOR: '1', EXPECTED_SKIPS: expectedSkips };
  return spawnSync(process.execPath, args, { cwd, env, encoding: 'utf8' });
};

const sample = `
  test('quick', () => void process.stderr.write('an expected crash'));
  test('needs the tool', { tags: 'tool' }, () => {});
  test('long', { tags: 'slow' }, () => {});
  test('skips itself', { tags: 'slow' }, ({ skip }) => skip('not on this machine'));`;

test.each([
  ['quick', undefined, 'the tool is missing', 0],
  ['quick', 'tool', 'the tool is missing', 0],
  ['quick', '', 'the tool is missing', 1],
  ['full', 'tool', 'not on this machine', 1],
])('the %s tier with EXPECTED_SKIPS=%s reports "%s" and exits with %i', (mode, expectedSkips, reason, exitCode) => {
  const { status, stdout, stderr } = run(sample, mode, expectedSkips);
  expect(stdout).toContain(`Skipped 1 test: ${reason}\n  test/sample.test.ts\n`);
  expect(stdout).toMatch(/\n1 passed, 0 failed, 1 skipped\n$/);
  expect(stdout + stderr).not.toContain('an expected crash');
  expect(status).toBe(exitCode);
});

test('the last lines of the output name each failed test and its error', () => {
  const { stdout } = run(`test('breaks', () => { process.stderr.write('noise'); throw new Error('why'); });`, 'quick');
  expect(stdout).toMatch(/Failed: test\/sample\.test\.ts > breaks: why\nRan .*\n0 passed, 1 failed, 0 skipped\n$/);
});

test('an endless loop fails the run, and the output names its test', () => {
  const { status, stdout } = run(`test('spins', { timeout: 100 }, () => { for (;;); });`, 'quick');
  expect(stdout).toMatch(/blocked its event loop.*sample\.test\.ts > spins/);
  expect(status).toBe(1);
});

test('only test files set the slow tag, because the full tier selects files by their own text', () => {
  const tagged = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts'))
    .filter((path) => /tags: .*'slow'/.test(readFileSync(join(root, 'test', path), 'utf8')));
  expect(tagged).toEqual([]);
});
