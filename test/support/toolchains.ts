/**
 * The toolchain matrix: one small application, which has a keyed actor on SQLite, a job in a thread and a job in a
 * process, and the ways to run it. docs/install.md lists the rows.
 */
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readdirSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'esbuild';
import { expect, onTestFinished } from 'vitest';
import { sendSignal } from '../../runtime/isolation/childProcess.ts';
import { root } from './repository.ts';
import { writeFiles } from './web/recipes.ts';

const definitions = `import { AsyncLocalStorage } from 'node:async_hooks';
import { defineActor, defineJob, task } from 'isochron/actor';
import { assign, setup } from 'xstate';

export const tenants = new AsyncLocalStorage();

export const charge = defineJob({
  name: 'charge',
  module: import.meta.url,
  run: async (cents) => {
    if (cents < 0) throw Object.assign(new Error('the card was declined'), { status: 402 });
    return { cents, at: new Date(0) };
  },
});

const onDone = { target: 'paid', actions: assign({ receipt: ({ event }) => event.output }) };
export const order = defineActor({
  name: 'order',
  durable: { version: 1 }, restore: { idempotent: [] },
  machine: setup({ actors: { pay: task() } }).createMachine({
    initial: 'placed',
    states: { placed: { on: { pay: 'paying' } }, paying: { invoke: { src: 'pay', onDone } }, paid: {} },
  }),
  effects: () => ({ pay: () => new Response(JSON.stringify({ id: 'ch_1', tenant: tenants.getStore() })).json() }),
});
`;

const scenario = (definitionsFile: string) => `import { createSystem, jobs, keyed } from 'isochron';
import { charge, order, tenants } from './${definitionsFile}';

let runCount = 0;

export const runScenario = async () => {
  const isolations = ['thread', 'process'];
  const options = { workers: 1, keepMs: 60_000, hungAfterMs: 120_000 };
  const pools = isolations.map((isolation) => jobs(charge, { name: isolation, isolation, ...options }));
  const system = await createSystem({ children: [keyed(order), ...pools], store: \`shop-\${process.pid}-\${++runCount}.db\` });
  const pay = () => system.actor(order, 'A').request({ type: 'pay' }, { until: 'paid', withinMs: 120_000 });
  await tenants.run('ann', pay);
  const results = { receipt: (await system.peek(order, 'A')).context.receipt };
  for (const isolation of isolations) {
    const pool = system.pool(charge, isolation);
    const { cents, at } = await pool.run(5, { id: 'first' });
    results[isolation] = [cents, at.getTime(), await pool.run(-1).catch((error) => error.status)];
  }
  await system.stop();
  return JSON.stringify(results);
};
`;

const expectedResults = JSON.stringify({ receipt: { id: 'ch_1' }, thread: [5, 0, 402], process: [5, 0, 402] });

const main = (scenarioFile: string, guard: string) => `import { isMainThread } from 'node:worker_threads';
import { isIsolated } from 'isochron';
import { runScenario } from './${scenarioFile}';

if (${guard}) runScenario().then((results) => console.log('RESULTS', results));
`;

const runnerTest = (imports: string, fakeTimers: string) => `${imports}
import { runScenario } from './scenario.mjs';

test.each([false, true])('runs with fake timers: %s', async (areFake) => {
  if (areFake) ${fakeTimers}.useFakeTimers();
  const results = await runScenario();
  ${fakeTimers}.useRealTimers();
  expect(results).toBe(${JSON.stringify(expectedResults)});
  if (areFake) process.stdout.write(\`RESULTS \${results}\\n\`);
}, 200_000);
`;

/** tsx compiles these files to CommonJS, in which `import()` must find the same copy of Isochron as `require`. */
const commonJsFiles = {
  'commonJs/package.json': '{}',
  'commonJs/definitions.ts': definitions.replace(
    'import.meta.url',
    "require('node:url').pathToFileURL(__filename).href",
  ),
  'commonJs/scenario.ts': scenario('definitions'),
  'commonJs/main.ts': `import { IsochronError } from 'isochron';
    import { runScenario } from './scenario';
    import('isochron').then(async (imported) => {
      console.log('RESULTS', imported.IsochronError === IsochronError ? await runScenario() : 'from two copies');
    });`,
};

const applicationFiles = {
  ...commonJsFiles,
  'package.json': '{ "type": "module" }',
  'definitions.mjs': definitions,
  'scenario.mjs': scenario('definitions.mjs'),
  'main.mjs': main('scenario.mjs', '!isIsolated'),
  'oldGuard.mjs': main('scenario.mjs', 'isMainThread && process.send === undefined'),
  'src/definitions.ts': `${definitions}\nenum OnlyInTypeScript { Member }\n`,
  'src/scenario.ts': scenario('definitions.ts'),
  'src/main.ts': main('scenario.ts', 'true'),
  'cluster.mjs': `import cluster from 'node:cluster';
    if (cluster.isPrimary) {
      cluster.setupPrimary({ exec: process.argv[2] });
      cluster.fork();
    }`,
  'order.vitest.mjs': runnerTest("import { expect, test, vi } from 'vitest';", 'vi'),
  'vitest.config.mjs': "export default { cacheDir: '.cache', test: { include: ['*.vitest.mjs'] } };",
  'order.jest.mjs': runnerTest("import { jest } from '@jest/globals';", 'jest'),
  'jest.config.mjs': "export default { testMatch: ['**/*.jest.mjs'], transform: {}, cacheDirectory: '.cache' };",
};

const run = promisify(execFile);

const pack = async (project: string): Promise<string> =>
  (await run('npm', ['pack', '--silent', '--ignore-scripts', root], { cwd: project })).stdout.trim();

/** Installs the application with the tarball and these packages from the registry. */
export const installFromRegistry = async (project: string, packages: readonly string[]): Promise<void> => {
  writeFiles(project, { 'package.json': applicationFiles['package.json'] });
  await run('npm', ['install', '--no-audit', '--no-fund', `./${await pack(project)}`, ...packages], { cwd: project });
  writeApplication(project);
};

/** Unpacks the tarball, and links the checkout's packages instead of downloading them. */
export const installOffline = async (project: string): Promise<void> => {
  const modules = join(project, 'node_modules');
  mkdirSync(modules);
  for (const name of readdirSync(join(root, 'node_modules')))
    if (!name.startsWith('.')) symlinkSync(join(root, 'node_modules', name), join(modules, name));
  await run('tar', ['-xzf', await pack(project)], { cwd: project });
  renameSync(join(project, 'package'), join(modules, 'isochron'));
  writeApplication(project);
};

const writeApplication = (project: string): void => {
  writeFiles(project, applicationFiles);
};

const banner = {
  js: "import { createRequire as bundleRequire } from 'node:module'; const require = bundleRequire(import.meta.url);",
};

/** Bundles an entry with its packages, as docs/embedding.md does, and returns the bundle's path. */
const bundle = async (project: string, entry: string, format: 'esm' | 'cjs'): Promise<string> => {
  const outfile = join(project, 'bundles', entry.replace(/mjs$/, format === 'esm' ? 'mjs' : 'cjs'));
  await build({
    entryPoints: [join(project, entry)],
    outfile,
    format,
    bundle: true,
    platform: 'node',
    external: ['libsql'],
    logLevel: 'silent',
    ...(format === 'esm' && { banner }),
  });
  return outfile;
};

/** Prepares the project if necessary, and returns the command that runs the application. */
type Toolchain = (project: string) => readonly string[] | Promise<readonly string[]>;

const node = process.execPath;
/** Before Node.js 24, tsx may not reach threads. */
const needsBuildForThreads = Number.parseInt(process.versions.node, 10) < 24;

export const quickToolchains: Readonly<Record<string, Toolchain>> = {
  'Node.js': () => [node, 'main.mjs'],
  tsx: async (project) => {
    if (needsBuildForThreads)
      await build({ entryPoints: [join(project, 'src/definitions.ts')], outdir: join(project, 'dist') });
    return [node, '--import', 'tsx', 'src/main.ts'];
  },
  'tsx in a CommonJS project': async (project) => {
    const options = { outdir: join(project, 'commonJs/dist'), format: 'cjs' } as const;
    if (needsBuildForThreads) await build({ entryPoints: [join(project, 'commonJs/definitions.ts')], ...options });
    return [node, '--import', 'tsx', 'commonJs/main.ts'];
  },
  'esbuild as an ES module, under --watch': async (project) => [
    node,
    '--watch',
    await bundle(project, 'main.mjs', 'esm'),
  ],
  'esbuild as CommonJS': async (project) => [node, await bundle(project, 'main.mjs', 'cjs')],
  Vitest: () => [node, 'node_modules/vitest/vitest.mjs', 'run', '--configLoader', 'native'],
};

export const toolchains: Readonly<Record<string, Toolchain>> = {
  ...quickToolchains,
  '--watch': () => [node, '--watch', 'main.mjs'],
  'esbuild with the guard of earlier releases': async (project) => [node, await bundle(project, 'oldGuard.mjs', 'esm')],
  'node:cluster': () => [node, 'cluster.mjs', 'main.mjs'],
  'esbuild under node:cluster': async (project) => [node, 'cluster.mjs', await bundle(project, 'main.mjs', 'esm')],
  Jest: () => [node, '--experimental-vm-modules', 'node_modules/jest/bin/jest.js'],
  Bun: (project) => [join(project, 'node_modules/.bin/bun'), '--no-install', 'main.mjs'],
  Deno: (project) => [join(project, 'node_modules/.bin/deno'), 'run', '--allow-all', 'main.mjs'],
};

/** Runs the application until it has printed its results, because a watcher or a cluster would not exit. */
export const expectApplicationToRun = async (project: string, toolchain: Toolchain): Promise<void> => {
  const [command = '', ...args] = await toolchain(project);
  const env = { ...process.env, NO_COLOR: '1', DENO_NO_UPDATE_CHECK: '1', DENO_DIR: join(project, '.cache/deno') };
  const child = spawn(command, args, { cwd: project, env, detached: true });
  onTestFinished(() => void (child.pid !== undefined && sendSignal(-child.pid, 'SIGKILL')));
  let output = '';
  const hasEnded = new Promise((resolve) => {
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (data) => {
        output += data;
        if (/RESULTS .*\n|(Completed|Failed) running/.test(output)) resolve(undefined);
      });
  });
  await Promise.race([hasEnded, once(child, 'close')]);
  expect(output).toContain(`RESULTS ${expectedResults}`);
  // Only a test runner keeps a thread or process from knowing that it runs the code that was passed.
  const isTestRunner = /vitest|jest/.test(args.join());
  expect(output.replace(/^.*mocks and spies.*$/gm, isTestRunner ? '' : '$&')).not.toMatch(/isochron:|ISOCHRON_|FAIL/);
};
