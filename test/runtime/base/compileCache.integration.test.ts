// @module-tag slow
import { execFile } from 'node:child_process';
import { readdirSync } from 'node:fs';
import module from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { root } from '../../support/repository.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { writeFiles } from '../../support/web/recipes.ts';

/** Node.js 20 has no cache, so nothing may be written there. */
const hasCache = 'flushCompileCache' in module;
const library = JSON.stringify(pathToFileURL(join(root, 'dist/index.js')));

const runAtHome = async (home: string, args: readonly string[]) => {
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: home, env: { HOME: home } });
  const files = readdirSync(home, { recursive: true, encoding: 'utf8' });
  return { stdout, isCached: files.some((path) => /^\.cache\/isochron\/compiled\/[^/]+\/./.test(path)) };
};

test('a command fills the cache, and prints the same from it', async () => {
  const home = temporaryDirectory();
  const run = () => runAtHome(home, [join(root, 'dist/cli/main.js'), '--version']);
  const firstRun = await run();
  expect(firstRun.isCached).toBe(hasCache);
  expect(await run()).toEqual(firstRun);
});

test.each(['thread', 'process', 'inline'])(
  "a %s worker uses the cache only if it is isolated, and changes neither its host's settings nor its own environment",
  async (isolation) => {
    const home = temporaryDirectory();
    writeFiles(home, {
      'job.mjs': `import { defineJob } from ${library};
        const run = () => Object.keys(process.env).filter((name) => name.includes('CACHE'));
        export const job = defineJob({ name: 'job', module: import.meta.url, run });`,
      'main.mjs': `import module from 'node:module';
        import { createSystem, jobs } from ${library};
        import { job } from './job.mjs';
        const system = await createSystem({ children: [jobs(job, { workers: 1, isolation: '${isolation}' })] });
        console.log(JSON.stringify([await system.pool(job).run(), module.getCompileCacheDir?.() ?? null]));
        await system.stop();`,
    });
    const isCached = hasCache && isolation !== 'inline';
    expect(await runAtHome(home, ['main.mjs'])).toEqual({ stdout: '[[],null]\n', isCached });
  },
);
