/** Builds the Next.js recipe with the packed library, and runs its standalone output away from the project. */
import { execFileSync } from 'node:child_process';
import { renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { findFreeServerPort } from '../../cluster/host/servers/ports.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { root } from '../support/repository.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import {
  applicationFiles,
  checkRecipe,
  recipeFiles,
  startProcess,
  startServer,
  writeFiles,
} from '../support/web/recipes.ts';

const actorFiles = {
  ...applicationFiles,
  'double.mjs': `import { defineJob } from 'isochron/actor';
    export const double = defineJob({ name: 'double', module: import.meta.url, run: (number) => 2 * number });`,
  'tree.mjs': `import { defineSupervisor, jobs, keyed } from 'isochron';
    import { counter } from './counter.mjs';
    import { double } from './double.mjs';
    const pools = ['thread', 'process'].map((isolation) => jobs(double, { name: isolation, isolation, workers: 1 }));
    export const actors = { counter };
    const children = [...pools, keyed(counter, { project: ({ context }) => ({ context }) })];
    export const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children });`,
};

/** Returns the folder of the standalone output. The project is deleted, so that nothing can be resolved from it. */
const build = (): string => {
  const project = temporaryDirectory();
  const env = { ...process.env, NODE_ENV: 'production', NEXT_TELEMETRY_DISABLED: '1' };
  const npm = (...args: string[]) => execFileSync('npm', args, { cwd: project, env, encoding: 'utf8' });
  writeFiles(
    project,
    recipeFiles('instrumentation.js', 'start.js', 'app/actors/[...path]/route.js', 'next.config.mjs'),
  );
  writeFiles(project, { 'package.json': '{ "type": "module" }' });
  writeFiles(join(project, 'actors'), actorFiles);
  const tarball = npm('pack', '--silent', '--ignore-scripts', root).trim();
  npm('install', '--no-audit', '--no-fund', `./${tarball}`, 'xstate@5', 'next@16', 'react@19', 'react-dom@19');
  npm('exec', 'next', 'build');
  const standalone = join(temporaryDirectory(), 'standalone');
  renameSync(join(project, '.next/standalone'), standalone);
  rmSync(project, { recursive: true });
  return standalone;
};

test('the standalone output runs actors and workers, and exits at startup if its store is locked or a file is missing', async () => {
  const folder = build();
  const env = { HOSTNAME: '127.0.0.1', NEXT_MANUAL_SIG_HANDLE: 'true', STORE: join(temporaryDirectory(), 'app.db') };
  const expectStartToFail = async (message: RegExp): Promise<void> => {
    const server = startProcess(process.execPath, ['server.js'], folder, {
      ...env,
      PORT: String(await findFreeServerPort(createRandom())),
    });
    await expect.poll(server.output).toMatch(message);
    expect(await server.exited).toBe(1);
  };
  const port = await findFreeServerPort(createRandom());
  const server = await checkRecipe(port, () => startServer(folder, 'server.js', port, env));
  await expectStartToFail(/STORE_LOCKED/);
  await server.stop('SIGTERM');
  expect(server.output()).not.toContain('isochron:');

  rmSync(join(folder, 'actors/double.mjs'));
  await expectStartToFail(/double\.mjs does not exist/);
  rmSync(join(folder, 'node_modules/libsql'), { recursive: true });
  await expectStartToFail(/npm i libsql/);
});
