/** Tests how a process with a system exits. Each script runs in its own process with the built library. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { expect, test } from 'vitest';
import { root } from '../../support/repository.ts';

const prelude = `
import { actor, createSystem, createVirtualWorld, defineActor, defineSupervisor, action, task } from ${JSON.stringify(new URL('../../../dist/index.js', import.meta.url).href)};
import { setup } from 'xstate';
const open = (machine, effects, options) => createSystem({ ...options, tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', intensity: 1,
  children: [actor(defineActor({ name: 'one', machine, effects: () => effects }), { backoff: { minMs: 0, maxMs: 0 } })] }) });
const idle = () => open(setup({}).createMachine({}), {});
const failing = (options) => open(setup({ actions: { fail: action() } }).createMachine({ after: { 5: { actions: 'fail' } } }),
  { fail: () => { throw new Error('no database'); } }, options);
const working = (work) => open(setup({ actors: { work: task() } }).createMachine({ invoke: { src: 'work' } }), { work });
`;

interface End {
  readonly code: number | null;
  readonly signal: string | null;
  readonly out: string;
  readonly err: string;
}

/** Runs a script, and sends it the next signal each time that it writes output. */
const run = (text: string, ...signals: NodeJS.Signals[]): Promise<End> =>
  new Promise((resolve) => {
    const child = spawn(process.execPath, ['--input-type=module', '-e', prelude + text], { cwd: root });
    let [out, err] = ['', ''];
    child.stdout.on('data', (part) => {
      out += part;
      const next = signals.shift();
      if (next !== undefined) child.kill(next);
    });
    child.stderr.on('data', (part) => {
      err += part;
    });
    child.on('close', (code, signal) => resolve({ code, signal, out, err }));
  });

test('a failed tree logs the cause and sets exit code 1, unless the application reads `exited`', async () => {
  const [silent, looked, own] = await Promise.all([
    run('await failing();'),
    run(
      'const { type, gaveUp } = await (await failing()).exited; console.log(type, gaveUp.id, gaveUp.reason.message);',
    ),
    run('await failing(); process.on("beforeExit", () => { process.exitCode = 7; });'),
  ]);
  expect(silent).toMatchObject({ code: 1, out: '' });
  expect(silent.err.split('\n')).toEqual([
    'isochron: local/one failed: error(CRASH): no database (next: restart)',
    'isochron:   Error: no database',
    expect.stringMatching(/^isochron: {7}at .*fail .*\[eval1\]:\d+/),
    'isochron: local/one failed: error(CRASH): no database (next: give up)',
    '',
  ]);
  expect(looked).toMatchObject({ code: 0, out: 'shutdown local/one no database\n' });
  expect(own.code).toBe(7);
});

/** Opens a listener, and closes it only if the process has outlived the grace period after a failure. */
const listen = `
const server = (await import('node:http')).createServer().listen(0, '127.0.0.1');
const ended = (system) => new Promise((resolve) => system.internals.stopping.addEventListener('abort', resolve));
const outlive = () => setTimeout(() => { console.log('alive'); server.close(); }, 4_000);`;

test('a failed tree ends a process that is still listening, after its output and its other systems', async () => {
  const [alone, chatty, shared] = await Promise.all([
    run(`${listen} await failing();`),
    // The write falls just before the exit, and is far larger than a pipe's buffer.
    run(`${listen} await failing(); const { write } = process.stderr;
      process.stderr.write = (text) => { console.log('x'.repeat(5e6)); return write.call(process.stderr, text); };`),
    run(`${listen} await failing();
      await working((_, signal) => new Promise((resolve) => signal.addEventListener('abort', () =>
        setTimeout(() => resolve(console.log('saved')), 50))));`),
  ]);
  expect(alone.code).toBe(1);
  expect(alone.err).toMatch(/the tree 'app' has failed: .*no database\. The process is exiting/);
  expect([chatty.code, chatty.out.length]).toEqual([1, 5e6 + 1]);
  expect(shared).toMatchObject({ code: 1, out: 'saved\n' });
});

test('a failed tree does not end a program that takes control, a simulation or a test runner', async () => {
  const fail = 'const system = await failing(); await ended(system);';
  const ends = await Promise.all([
    run(`${listen} await (await failing()).exited; outlive();`),
    run(`${listen} ${fail} setTimeout(() => system.exited, 100); outlive();`),
    run(`${listen} ${fail} await system.stop(); outlive();`),
    run(`${listen} const { world, clock } = createVirtualWorld(); const over = ended(await failing({ world }));
      await clock.advance(1_000); await over; outlive();`),
    run(`${listen} await import('node:test'); ${fail} outlive();`),
    run(`${listen} global[Symbol.for('$$jest-matchers-object')] = {}; ${fail} outlive();`),
    run(`${listen} global.describe = global.it = () => {}; ${fail} outlive();`),
  ]);
  expect(ends.map(({ out }) => out)).toEqual(Array(7).fill('alive\n'));
  expect(ends.map(({ code }) => code)).toEqual([0, 0, 1, 0, 1, 1, 1]);
});

test('awaiting `exited` keeps an idle process alive, but a plain `then` listener does not', async () => {
  const wait = 'process.on("SIGTERM", () => void system.stop()); console.log("waits");';
  const ends = await Promise.all([
    run(`const system = await idle(); ${wait} await system.exited;`, 'SIGTERM'),
    run(`const system = await idle(); ${wait} await Promise.race([system.exited, new Promise(() => {})]);`, 'SIGTERM'),
    run(
      `void (async () => { const system = await idle(); ${wait} await system.exited; console.log('over'); })();`,
      'SIGTERM',
    ),
    run(`const system = await idle(); ${wait} await system.exited.then(() => console.log('over'));`, 'SIGTERM'),
    run(`const system = await idle(); ${wait} await system.exited.finally(() => {}).then(console.log);`, 'SIGTERM'),
    run('const system = await idle(); void system.exited.then(() => console.log("never"));'),
    run('const system = await idle(); void system.exited.finally(() => {}).then(console.log);'),
  ]);
  expect(ends.map(({ code, out }) => [code, out])).toEqual([
    [0, 'waits\n'],
    [0, 'waits\n'],
    [0, 'waits\nover\n'],
    [0, 'waits\nover\n'],
    [0, "waits\n{ type: 'shutdown' }\n"],
    [0, ''],
    [0, ''],
  ]);
});

test('a second signal does not interrupt a graceful shutdown', async () => {
  const save = `(_input, signal) => new Promise((resolve) => signal.addEventListener('abort', () => {
    console.log('saves'); setTimeout(() => { console.log('saved'); resolve(); }, 200); }))`;
  const end = await run(
    `const system = await working(${save}); process.once('SIGTERM', () => void system.stop()); console.log('up'); setTimeout(() => {}, 400);`,
    'SIGTERM',
    'SIGTERM',
  );
  expect(end).toMatchObject({ code: 0, signal: null, out: 'up\nsaves\nsaved\n' });
});

test('a task that ignores its abort signal does not keep the process alive after a shutdown', async () => {
  const deaf = '() => new Promise((resolve) => setTimeout(resolve, 3_600_000))';
  const end = await run(
    `const system = await working(${deaf}); process.once('SIGTERM', () => void system.stop({ withinMs: 100 })); console.log('up');`,
    'SIGTERM',
  );
  expect(end).toMatchObject({ code: 0, err: expect.stringContaining('local/one ignored the signal to stop') });
});

test('an abandoned system with a virtual World is garbage collected', async () => {
  const { out } = await run(`(await import('node:v8')).setFlagsFromString('--expose-gc');
    const collect = (await import('node:vm')).runInNewContext('gc');
    const start = async () => new WeakRef(await open(setup({}).createMachine({}), {},
      { world: createVirtualWorld().world, attributeErrors: false, metered: false }));
    const system = await start();
    await new Promise(setImmediate);
    collect();
    console.log(system.deref() === undefined);`);
  expect(out).toBe('true\n');
});

test('a system with a virtual World keeps its process alive on request', async () => {
  const start = (options: string) =>
    `const system = await open(setup({}).createMachine({}), {}, { world: createVirtualWorld().world, ${options} });
    process.once('beforeExit', () => setTimeout(() => process.exit(7)).unref());`;
  const ends = await Promise.all([run(start('staysUp: true')), run(`${start('')} await system.exited;`)]);
  expect(ends.map(({ code }) => code)).toEqual([7, 7]);
});
