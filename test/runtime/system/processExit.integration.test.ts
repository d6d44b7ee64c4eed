/** Tests how a process with a system exits. Each script runs in its own process with the built library. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { expect, test } from 'vitest';
import { root } from '../../support/repository.ts';

const prelude = `
import { actor, createSystem, defineActor, defineSupervisor, action, task } from ${JSON.stringify(new URL('../../../dist/index.js', import.meta.url).href)};
import { setup } from 'xstate';
const open = (machine, effects) => createSystem({ tree: defineSupervisor({ name: 'app', strategy: 'one_for_one', intensity: 1,
  children: [actor(defineActor({ name: 'one', machine, effects: () => effects }), { backoff: { minMs: 0, maxMs: 0 } })] }) });
const idle = () => open(setup({}).createMachine({}), {});
const failing = () => open(setup({ actions: { fail: action() } }).createMachine({ after: { 5: { actions: 'fail' } } }),
  { fail: () => { throw new Error('no database'); } });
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
    'isochron: local/one failed: error(CRASH): no database (next: give up)',
    '',
  ]);
  expect(looked).toMatchObject({ code: 0, out: 'shutdown local/one no database\n' });
  expect(own.code).toBe(7);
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
