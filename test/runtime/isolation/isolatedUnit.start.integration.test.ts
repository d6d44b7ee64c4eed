/** Tests that a thread or process runs only its actor, never the whole application, however that was started. */
// @module-tag slow
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { describe, expect, test } from 'vitest';
import { isolations } from '../../support/runtime/isolated.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const library = new URL('../../../dist/index.js', import.meta.url).href;
const fragile = new URL('../../support/runtime/fragile.mjs', import.meta.url).href;
/** A directory from which `xstate` can be resolved. */
const cwd = fileURLToPath(new URL('../../..', import.meta.url));

/** Returns a script with a recursion guard, so that a bug cannot spawn processes forever. */
const programWith = (isolation: string, depthMax: number): string => `
  const depth = Number(process.env.TEST_DEPTH ?? 0);
  if (depth > ${depthMax}) throw new Error('it runs again');
  process.env.TEST_DEPTH = String(depth + 1);
  const { actor, createSystem, defineSupervisor } = await import(${JSON.stringify(library)});
  const { fragile } = await import(${JSON.stringify(fragile)});
  const children = [actor(fragile, { isolation: '${isolation}', input: { from: 1 } })];
  const system = await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children }) });
  console.log((await system.actor(fragile).snapshot()).context.count);
  await system.stop();`;

const run = async (...args: readonly string[]) => {
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd });
  return stdout;
};

describe.each(isolations)('an actor in a %s', (isolation) => {
  test('runs when the application is given as text on the command line', async () => {
    expect(await run('--input-type=module', '-e', programWith(isolation, 0))).toBe('1\n');
  });

  test('fails to start, without recursion, when --import loads the whole application', async () => {
    const preloaded = `data:text/javascript,${encodeURIComponent(programWith(isolation, 1))}`;
    const failure = await run('--import', preloaded, '-e', '').catch((error: { readonly stderr: string }) => error);
    expect(failure).toMatchObject({ stderr: expect.stringContaining('StartFailedError') });
    expect(failure).toMatchObject({ stderr: expect.stringContaining('the whole application started again') });
    expect(failure).not.toMatchObject({ stderr: expect.stringContaining('it runs again') });
  });

  test('fails to start with an explanation when its module is the application itself', async () => {
    const file = join(temporaryDirectory(), 'program.mjs');
    const program = `
      import { createSystem, defineJob, defineSupervisor, jobs } from ${JSON.stringify(library)};
      const one = defineJob({ name: 'one', module: import.meta.url, run: () => 1 });
      const children = [jobs(one, { isolation: '${isolation}', workers: 1 })];
      await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children }) });`;
    writeFileSync(file, program);
    const failure = await run(file).catch((error: { readonly stderr: string }) => error);
    expect(failure).toMatchObject({
      stderr: expect.stringContaining('move its actors and jobs into a file of their own'),
    });
  });
});
