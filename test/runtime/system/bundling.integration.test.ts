/** Tests that a bundled application can still start threads and processes. */
// @module-tag slow
import { execFile, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { rolldown } from 'rolldown';
import { expect, onTestFinished, test } from 'vitest';
import { root } from '../../support/repository.ts';
import { startJetStream } from '../../support/servers/jetStreamServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const program = `
import { isMainThread } from 'node:worker_threads';
import { setup } from 'xstate';
import { actor, createSystem, defineActor, defineSupervisor } from ${JSON.stringify(join(root, 'dist/index.js'))};

const ear = defineActor({ name: 'ear', module: import.meta.url, machine: setup({}).createMachine({ on: { hear: {} } }) });
if (isMainThread && process.send === undefined) {
  const children = ['thread', 'process'].map((isolation) => actor(ear, { name: isolation, isolation }));
  const system = await createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', children }) });
  for (const { id, isolation, status } of system.tree().children) console.log(id, isolation, status);
  await system.stop();
}`;

/** Runs a keyed actor on NATS. */
const keyedProgram = `
import { createSystem, defineActor, defineSupervisor, keyed } from 'isochron-actors';
import { createMachine } from 'xstate';

const order = defineActor({ name: 'order', machine: createMachine({ on: { pay: {} } }), durable: { version: 1 } });
const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children: [keyed(order)] });
const system = await createSystem({ tree, namespace: '', nats: { servers: process.argv[2] } });
console.log(await system.actor(order, 'a').send({ type: 'pay' }));
await system.stop();`;

const runBundled = async (source: string) => {
  // Use a directory from which the native packages can be resolved, because they are not bundled.
  const dir = mkdtempSync(join(root, 'node_modules', '.bundled-'));
  try {
    writeFileSync(join(dir, 'app.mjs'), source);
    const bundle = await rolldown({
      input: join(dir, 'app.mjs'),
      platform: 'node',
      logLevel: 'silent',
      external: [/\.node$/, 'libsql'],
    });
    const file = join(dir, 'out.mjs');
    await bundle.write({ file, format: 'esm', codeSplitting: false });
    return spawnSync(process.execPath, [file], { encoding: 'utf8', timeout: 20_000, killSignal: 'SIGKILL' });
  } finally {
    rmSync(dir, { recursive: true });
  }
};

test('threads and processes start from a single-file bundle', async () => {
  const { status, stdout, stderr } = await runBundled(program);
  expect([status, stdout], stderr).toEqual([0, 'local/thread thread running\nlocal/process process running\n']);
});

test.each([
  ['thread', 'await main();'],
  ['process', 'await main();'],
  ['thread', 'setTimeout(main, 300);'],
])('a bundle whose %s would restart the application with `%s` fails and names the guard', async (isolation, start) => {
  const definitions = program.slice(0, program.indexOf('if (isMainThread'));
  const child = `actor(ear, { isolation: '${isolation}' })`;
  const tree = `defineSupervisor({ name: 'app', strategy: 'one_for_one', intensity: 0, children: [${child}] })`;
  const { status, stderr } = await runBundled(
    `${definitions}const main = () => createSystem({ tree: ${tree}, staysUp: true });\n${start}`,
  );
  expect(stderr).toContain('in a bundle, import `isIsolated`');
  expect(status).toBe(1);
});

test('the runtime-only package needs only XState, even for NATS, and names any missing optional package', async () => {
  const { writeRuntimePackage } = await import(new URL('../../../scripts/runtimePackage.mjs', import.meta.url).href);
  const dir = temporaryDirectory();
  const modules = join(dir, 'node_modules');
  await writeRuntimePackage(join(modules, 'isochron-actors'));
  symlinkSync(join(root, 'node_modules/xstate'), join(modules, 'xstate'));
  const source = program.replace(JSON.stringify(join(root, 'dist/index.js')), "'isochron-actors'");
  const storing = `await createSystem({ store: 'a.db', tree: defineSupervisor({ name: 'b', strategy: 'one_for_one' }) })`;
  writeFileSync(join(dir, 'app.mjs'), `${source}\nif (isMainThread && process.send === undefined) ${storing};`);
  const { stdout, stderr } = spawnSync(process.execPath, ['app.mjs'], { cwd: dir, encoding: 'utf8' });
  expect(stdout, stderr).toBe('local/thread thread running\nlocal/process process running\n');
  expect(stderr).toContain('a required package is missing: npm i libsql');

  const server = await startJetStream(join(dir, 'nats'));
  onTestFinished(() => server.down());
  writeFileSync(join(dir, 'shop.mjs'), keyedProgram);
  const onNats = await promisify(execFile)(process.execPath, ['shop.mjs', server.url], { cwd: dir });
  expect(onNats.stdout, onNats.stderr).toBe('true\n');
});
