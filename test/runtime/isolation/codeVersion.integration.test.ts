/** A build replaces an application's files while it runs. */
// @module-tag slow
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { isolations } from '../../support/runtime/isolated.ts';
import { createProject, runNode } from '../../support/runtime/project.ts';

/** The files that a build may replace. None is the job's own module, and `workspace` is linked into `node_modules`. */
const parts = {
  relative: 'rates.mjs',
  commonJs: 'fees.cjs',
  json: 'limits.json',
  workspace: 'packages/money/index.js',
  installed: 'node_modules/tables/index.js',
};

const jobModule = `import { defineJob } from 'isochron/actor';
  import { version as relative } from './rates.mjs';
  import fees from './fees.cjs';
  import json from './limits.json' with { type: 'json' };
  import { version as workspace } from 'money';
  import { version as installed } from 'tables';
  import { existsSync, rmSync } from 'node:fs';
  if (existsSync('hangs')) await new Promise(() => rmSync('hangs'));
  export const work = defineJob({
    name: 'work',
    module: import.meta.url,
    run: async ({ crashes }, signal) => {
      if (crashes) process.exit(1);
      const version = [relative, fees.version(), json, workspace, installed].join();
      while (existsSync('held')) await new Promise((resolve) => setTimeout(resolve, 5));
      return version;
    },
  });`;

const build = `import { rmSync, writeFileSync } from 'node:fs';
  const parts = ${JSON.stringify(parts)};
  const versions = { relative: 0, commonJs: 0, json: 0, workspace: 0, installed: 0 };
  export const build = (changedPart) => {
    if (changedPart in versions) versions[changedPart]++;
    for (const [part, file] of Object.entries(parts)) {
      rmSync(file, { force: true });
      const start = { commonJs: 'exports.version = () =>', json: '' }[part] ?? 'export const version =';
      writeFileSync(file, start + versions[part]);
    }
    writeFileSync('node_modules/tables/package.json', JSON.stringify({ type: 'module', version: '1.0.' + versions.installed }));
  };
  if (process.argv[1].endsWith('build.mjs')) build();`;

const preamble = `import { rmSync, writeFileSync } from 'node:fs';
  import { setTimeout as pause } from 'node:timers/promises';
  import { actor, createSystem, jobs } from 'isochron';
  import { build } from './build.mjs';
  import { work } from './work.mjs';
  const until = async (condition) => { while (!condition()) await pause(5); };`;

const runMain = async (main: string): Promise<string> => {
  const project = createProject({
    'work.mjs': jobModule,
    'build.mjs': build,
    'main.mjs': `${preamble}\n${main}`,
    'packages/money/package.json': '{ "type": "module" }',
  });
  mkdirSync(join(project, 'node_modules/tables'));
  symlinkSync(join(project, 'packages/money'), join(project, 'node_modules/money'));
  await runNode(project, 'build.mjs');
  return runNode(project, 'main.mjs');
};

/** After each step, prints the versions that a burst has met on all the workers that the pool was willing to start. */
const playSteps = (steps: readonly string[], options: object): Promise<string> =>
  runMain(`
    const system = await createSystem({ children: [jobs(work, { hungAfterMs: 120_000, ...${JSON.stringify(options)} })] });
    const pool = system.pool(work);
    const isSettled = () => pool.status().workers.every(({ state }) => state !== 'starting');
    for (const step of ${JSON.stringify(steps)}) {
      if (step === 'crash') await pool.run({ crashes: true }).catch(() => {});
      else build(step);
      writeFileSync('held', '');
      const results = pool.status().workers.map(() => pool.run({}));
      await until(() => pool.status().running > 0 && isSettled());
      const { running } = pool.status();
      rmSync('held');
      console.log('BURST', running, ...new Set(await Promise.all(results)));
    }
    await system.stop();`);

const readBursts = (output: string) =>
  [...output.matchAll(/^BURST (\d+) (.*)$/gm)].map(([, running, versions = '']) => ({
    running: Number(running),
    versions: versions.split(' '),
  }));

const original = '0,0,0,0,0';
const warning = /has changed\. Until the application is restarted/;

test('the workers of a pool run the same code, and any new code is reported', async () => {
  const step = fc.constantFrom('crash', 'crash', 'unchanged', ...Object.keys(parts));
  const options = fc.record({ isolation: fc.constantFrom(...isolations), workers: fc.constantFrom(undefined, 2) });
  const property = fc.asyncProperty(fc.array(step, { minLength: 3, maxLength: 6 }), options, async (steps, chosen) => {
    const output = await playSteps(steps, chosen);
    const bursts = readBursts(output);
    expect(bursts.map(({ versions }) => versions.length)).toEqual(steps.map(() => 1));
    if (bursts.some(({ versions }) => versions[0] !== original)) expect(output).toMatch(warning);
    if (!steps.some((name) => name in parts)) expect(output).not.toMatch(warning);
  });
  await fc.assert(property, { numRuns: 6, endOnFailure: true });
});

test.each(Object.keys(parts))(
  'a pool follows a change of its %s import once its last old worker is gone',
  async (part) => {
    const output = await playSteps(['unchanged', 'crash', part, 'crash', 'crash', part, 'crash'], { workers: 2 });
    const changed = Object.keys(parts)
      .map((name) => (name === part ? 1 : 0))
      .join();
    expect(readBursts(output).map(({ running, versions }) => `${running} on ${versions}`)).toEqual([
      ...[2, 2, 2, 1].map((running) => `${running} on ${original}`),
      ...[2, 2, 1].map((running) => `${running} on ${changed}`),
    ]);
    expect(output).toMatch(warning);
  },
);

describe.each(isolations)('in a %s', (isolation) => {
  const options = JSON.stringify({ isolation, hungAfterMs: 120_000 });

  test('a change between the import and the first start is reported', async () => {
    // File times are coarser than the clock.
    const output = await runMain(`await pause(50);
      build('relative');
      await (await createSystem({ children: [actor(work, ${options})] })).stop();`);
    expect(output).toMatch(warning);
  });

  test('a module that never finishes loading is loaded again', async () => {
    const output = await runMain(`
      const children = [jobs(work, { isolation: '${isolation}', workers: 1, hungAfterMs: 10_000 })];
      const system = await createSystem({ children });
      const pool = system.pool(work);
      writeFileSync('hangs', '');
      await pool.run({ crashes: true }).catch(() => {});
      console.log('RESULT', await pool.run({}));
      await system.stop();`);
    expect(output).toMatch(/loading .*work\.mjs/);
    expect(output).toContain(`RESULT ${original}`);
  });
});
