/** A test that no command selects never fails, so these checks hold the commands against the files. */
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { readRepository, root } from '../support/repository.ts';

const sources = readRepository();
const testFiles = sources.map(({ path }) => path).filter((path) => /\.(?:test|spec)\.[cm]?[jt]s$/.test(path));

const listSelectedFiles = async (options: string): Promise<string[]> => {
  const args = ['node_modules/vitest/vitest.mjs', 'list', '--filesOnly', ...options.trim().split(' '), '--json'];
  // The quick tier would otherwise download a missing nats-server.
  const env = { ...process.env, ISOCHRON_NO_INSTALL: '1' };
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: root, env });
  return (JSON.parse(stdout) as { file: string }[]).map(({ file }) => relative(root, file));
};

test('an npm script selects every test file', { timeout: 120_000 }, async () => {
  const scripts = Object.values(JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).scripts).join('&&');
  const runs = [...scripts.matchAll(/vitest run([^&]*)/g)].map(([, options = '']) => listSelectedFiles(options));
  const selected = new Set((await Promise.all(runs)).flat());
  expect(testFiles).toContain('test/conventions/tiers.test.ts');
  expect(testFiles.filter((path) => !selected.has(path))).toEqual([]);
});

test('no test is disabled, except by a declared prerequisite', () => {
  const disabling = /\b(?:describe|it|test)(?:\.\w+)*\.(?:runIf|skip|skipIf|todo)\b/;
  const disabled = sources.filter(({ path, text }) => path.startsWith('test/') && disabling.test(text));
  expect(disabled.map(({ path }) => path)).toEqual([]);
});

test('each file filter of CI selects a test file, because Vitest ignores one that does not', () => {
  const filters = (readFileSync(join(root, '.ci/run'), 'utf8').match(/\btest\/[\w./{},]+/g) ?? []).flatMap((filter) => {
    const [prefix, alternatives = '', suffix = ''] = filter.split(/[{}]/);
    return alternatives.split(',').map((alternative) => prefix + alternative + suffix);
  });
  expect(filters).toContain('test/long/mixedDeployment.test.ts');
  expect(filters.filter((filter) => !sources.some(({ path }) => path.startsWith(filter)))).toEqual([]);
});
