/** Applications that run under limits which their operator has set. */
// @module-tag slow
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from 'vitest';
import { root } from '../../support/repository.ts';

const run = promisify(execFile);
const urlOf = (path: string): string => JSON.stringify(pathToFileURL(join(root, path)));

const application = (children: string): readonly string[] => [
  '--input-type=module',
  '--eval',
  `import { actor, createSystem, jobs } from ${urlOf('dist/index.js')};
  import { deed, hole } from ${urlOf('test/support/runtime/jobs.mjs')};
  const system = await createSystem({ children: [${children}] });
  await system.stop();`,
];

test.each([
  ['thread', ['local/deed-1', 'local/hole']],
  ['process', []],
])('in a %s, a heapMb that NODE_OPTIONS overrides is reported for %j', async (isolation, ids) => {
  const options = `{ isolation: '${isolation}', heapMb: 48 }`;
  const args = application(`jobs(deed, { workers: 1, ...${options} }), actor(hole, ${options})`);
  const { stderr } = await run(process.execPath, args, { env: { NODE_OPTIONS: '--max-old-space-size=512' } });
  const warnings = stderr.matchAll(/heapMb of (\S+) .*--max-old-space-size=512/g);
  expect(Array.from(warnings, ([, id]) => id)).toEqual(ids);
});

test('the watchdog starts within 2 GB of address space', { tags: 'procfs' }, async () => {
  const script = `import { startWatchdog } from ${urlOf('dist/runtime/watchdog/watchdog.js')};
    import { createClock, createLog } from ${urlOf('dist/index.js')};
    const clock = createClock();
    const keepAlive = setInterval(() => {}, 1000);
    const watchdog = startWatchdog({ clock, log: createLog({ node: 'test', clock }), name: 'test' });
    console.log(await watchdog.watching);
    watchdog.stop();
    clearInterval(keepAlive);`;
  const command = [process.execPath, '--input-type=module', '--eval', script];
  const { stdout } = await run('sh', ['-c', 'ulimit -v 2097152 && exec "$@"', 'sh', ...command]);
  expect(stdout).toBe('true\n');
});
