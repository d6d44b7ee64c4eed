/**
 * Checks that `biome.json` enforces its rules. Each fixture line that ends with a rule name must violate that rule, and
 * no other line may be reported.
 */
import { spawnSync } from 'node:child_process';
import { copyFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from '../support/repository.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const fixtures: Readonly<Record<string, string>> = {
  'protocol/a.ts': `
export { a } from 'zod';
export { b } from '../bus/b.ts'; // noRestrictedImports
export { c } from 'node:fs'; // noRestrictedImports
export { d } from '../timing/d.ts'; // noRestrictedImports`,
  'protocol/crypto.ts': `export { hash } from 'node:crypto';`,
  'bus/a.ts': `
export { a } from '../protocol/a.ts';
export { b } from 'nats';
export { c } from 'node:fs/promises';
export { d } from '../actors/d.ts'; // noRestrictedImports
export type { E } from '../actors/e.ts'; // noRestrictedImports
export const f = () => import('../actors/f.ts'); // noRestrictedImports
export { g } from 'node:crypto'; // noRestrictedImports
export { h } from 'xstate'; // noRestrictedImports`,
  'machines/a.ts': `
export { a } from '../runtime/core/definition/placeholder.ts';
export { b } from 'xstate';
export { c } from '../runtime/ref.ts'; // noRestrictedImports`,
  'runtime/a.ts': `
export { a } from '../bus/a.ts';
export { b } from '../actors/b.ts'; // noRestrictedImports
export { c } from 'libsql'; // noRestrictedImports
export { d } from 'node:timers'; // noRestrictedImports`,
  'runtime/core/instance/a.ts': `
export { a } from '../../options/a.ts';
export { b } from '../../../protocol/supervisor/b.ts';
export { c } from '../../supervisor/c.ts'; // noRestrictedImports
export type { D } from '../../durable/keyed/d.ts'; // noRestrictedImports
export const f = () => import('../../jobs/f.ts'); // noRestrictedImports
export type { G } from '../../../index.ts'; // noRestrictedImports
export type { H } from '../../../runtime/gateway/h.ts'; // noRestrictedImports
export { i } from 'libsql'; // noRestrictedImports`,
  'runtime/version.ts': `export { a } from './base/a.ts'; // noRestrictedImports`,
  'storage/sqlite/a.ts': `
export { a } from '../../runtime/a.ts'; // noRestrictedImports
export { b } from 'libsql';
export { c } from '../../actors/c.ts'; // noRestrictedImports`,
  'actors/a.ts': `
export { a } from '../hardware/a.ts';
export { b } from '../cluster/b.ts'; // noRestrictedImports
export { c } from 'xstate'; // noRestrictedImports`,
  'actors/ledger/index.ts': `export { a } from '../../simulation/ledger/a.ts'; // noRestrictedImports`,
  'replication/replica/a.ts': `
export { a } from '../messages/a.ts';
export { b } from '../../cluster/files/b.ts';
export { c } from '../../actors/c.ts'; // noRestrictedImports
export { d } from 'nats'; // noRestrictedImports`,
  'cli/a.ts': `
export { e } from '../replication/index.ts';
export { f } from '../replication/replica/f.ts'; // noRestrictedImports
export { a } from '../visualizer/chart/a.ts';
export { b } from '../visualizer/b.ts'; // noRestrictedImports
export { c } from '../test/c.ts'; // noRestrictedImports`,
  'visualizer/a.ts': `
export { a } from '../cluster/status/view.ts';
export { b } from '../cluster/world.ts'; // noRestrictedImports
export { c } from 'not-declared'; // noUndeclaredDependencies`,
  'client/one.ts': `export { two } from './two.ts'; // noImportCycles`,
  'client/two.ts': `export { one } from './one.ts'; // noImportCycles`,
  'simulation/a.ts': `
export const now = Date.now(); // noJsRestrictedProperties
export const drawn = Math.random(); // noJsRestrictedProperties
export const later = setTimeout; // noRestrictedGlobals
export const LATER_MS = 5; // useNamingConvention
export const unknown = (value: any) => value; // noExplicitAny
export const sure = (value?: string) => value!; // noNonNullAssertion`,
  'runtime/clock/a.ts': `
export { monitorEventLoopDelay } from 'node:perf_hooks';
export const now = Date.now();
export const later = setTimeout;`,
  'hardware/long.ts': `export const long = () => { // noExcessiveLinesPerFunction${'\n  void 0;'.repeat(71)}\n};`,
  'test/a.test.ts': `
it('reads the clock', () => Date.now());
it.only('runs alone', () => {}); // noFocusedTests`,
};

interface Report {
  readonly diagnostics: readonly {
    readonly severity: string;
    readonly category: string;
    readonly location: { readonly path: string; readonly start: { readonly line: number } };
  }[];
}

/** Lints the files with the repository's configuration, and returns each diagnostic as `path:line severity rule`. */
const lint = (files: Readonly<Record<string, string>>): readonly string[] => {
  const folder = temporaryDirectory();
  mkdirSync(join(folder, 'test/conventions'), { recursive: true });
  for (const path of ['biome.json', 'package.json', 'test/conventions/imports.jsonc'])
    copyFileSync(join(root, path), join(folder, path));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(join(folder, dirname(path)), { recursive: true });
    writeFileSync(join(folder, path), text);
  }
  const biome = join(root, 'node_modules/@biomejs/biome/bin/biome');
  const options = ['lint', '--vcs-enabled=false', '--max-diagnostics=none', '--reporter=json'];
  const { stdout } = spawnSync(process.execPath, [biome, ...options], { cwd: folder, encoding: 'utf8' });
  return (JSON.parse(stdout) as Report).diagnostics.map(
    ({ severity, category, location }) =>
      `${location.path}:${location.start.line} ${severity} ${category.slice(category.lastIndexOf('/') + 1)}`,
  );
};

/** The diagnostics that the fixtures are expected to produce. */
const violations = Object.entries(fixtures).flatMap(([path, text]) =>
  text.split('\n').flatMap((line, index) => {
    const rule = /\/\/ (\w+)$/.exec(line)?.[1];
    return rule === undefined ? [] : [`${path}:${index + 1} error ${rule}`];
  }),
);

it('the linter reports exactly the expected violations, and reports a long file only as a hint', () => {
  const long = Array.from({ length: 401 }, (_, i) => `export const a${i} = ${i};\n`).join('');
  const expected = [...violations, 'bus/long.ts:1 info noExcessiveLinesPerFile'];
  expect([...lint({ ...fixtures, 'bus/long.ts': long })].sort()).toEqual(expected.sort());
});
