/** A developer works on their own application and TypeScript project while a cluster is running. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, test } from 'vitest';
import { createSharedCli } from '../support/cli.ts';
import { root } from '../support/repository.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { until } from '../support/until.ts';

const base = createSharedCli();
const cli = base.with({ env: { TMPDIR: base.root } });

const createProject = (name: string, files: Readonly<Record<string, string>>, packages = ['xstate']): string => {
  const dir = join(base.root, name);
  mkdirSync(join(dir, 'node_modules'), { recursive: true });
  symlinkSync(root, join(dir, 'node_modules/isochron'));
  for (const dependency of packages)
    symlinkSync(join(root, 'node_modules', dependency), join(dir, 'node_modules', dependency));
  for (const [file, text] of Object.entries(files)) writeFileSync(join(dir, file), text);
  return dir;
};

const shopFiles = {
  'order.mjs': `
    import { defineActor } from 'isochron';
    import { createMachine } from 'xstate';
    const charge = ({ event }) => { if (event.card === 'bad') throw new Error('card declined'); };
    const pay = { guard: ({ event }) => Boolean(event.card), target: 'charging', actions: charge };
    const states = { placed: { on: { pay, touch: {} } }, charging: { on: { ship: 'shipped' } }, shipped: { type: 'final' } };
    const machine = createMachine({ initial: 'placed', states });
    export const order = defineActor({ name: 'order', module: import.meta.url, machine, durable: { version: 1 }, operable: ['pay', 'touch', 'ship'] });`,
  'app.mjs': `
    import { actor, createSystem, keyed, singleton } from 'isochron';
    import { order } from './order.mjs';
    const isolated = ['thread', 'process'].map((isolation) => actor(order, { name: isolation, isolation }));
    const children = [keyed(order), singleton(order, { name: 'sole', isolation: 'thread' }), ...isolated];
    await createSystem({ name: 'shop', children, store: 'shop.db', inspect: true, staysUp: true });
    console.log('ready');`,
};

beforeAll(async () => {
  await requireNatsServer();
  await cli.call('init', 'lab', '--validators', '1', '--devices', '0');
  await cli.start(['up', 'lab', '--json']).line('ready');
  const cwd = createProject('shop', shopFiles);
  const app = spawn(process.execPath, ['app.mjs'], {
    cwd,
    env: { TMPDIR: base.root },
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  await once(app.stdout, 'data');
  return () => void app.kill('SIGKILL');
});

const textOf = async (line: string, code?: number): Promise<string> => {
  const result = await cli.call(...line.split(' '));
  if (code !== undefined) expect(result.code, result.stderr).toBe(code);
  return result.stdout + result.stderr;
};

test('ls lists both, and an ID goes to the one that has it', async () => {
  expect(await textOf('ls', 0)).toMatch(/lab.*APPLICATION.*shop/s);
  for (const line of [
    'inspect shop/thread',
    'inspect thread',
    'tree shop',
    'status shop',
    'ps --keyed order',
    'export shop/thread',
  ])
    expect(await textOf(line, 0), line).not.toContain('validator-1');
  expect(await textOf('ps', 0)).toMatch(/validator-1.*local application shop/s);
  expect(await textOf('inspect missing', 4)).toContain('local application shop');
  await textOf('inspect shop/thread --dir lab', 4);
  const selected = base.with({ env: { TMPDIR: base.root, ISOCHRON_INSPECT: '1' } });
  expect((await selected.call('inspect', 'validator-1/election')).code).toBe(0);
});

test.each(['thread', 'process', 'sole', 'order --key A'])('send %s prints what each event did', async (id) => {
  expect(await textOf(`send ${id} touch`, 0)).toContain("it was handled in the state 'placed'");
  expect(await textOf(`send ${id} pay`, 3)).toMatch(
    /did not accept .*pay.*: every guard rejected it in the state 'placed'/,
  );
  expect(await textOf(`send ${id} pay --data {"card":"bad"}`, 3)).toContain('card declined');
  await until('the restart', async () => (await textOf(`send ${id} touch`)).includes('it was handled'));
  if (id === 'sole')
    expect(await textOf('dead-letters sole --resend all --data {"card":""}', 1)).toContain('was refused');
  expect(await textOf(`send ${id} pay --data {"card":"visa"}`, 0)).toContain('placed → charging');
  expect(await textOf(`send ${id} ship`, 0)).toContain('charging → shipped');
});

test('status names a crash loop, and the dead letters lead to its cause and move the order on', async () => {
  expect(await textOf('send order --key B pay', 3)).toMatch(/every guard rejected it.*none was created/);
  await textOf('send order --key B touch', 0);
  for (let crashes = 0; crashes < 5; crashes++) await textOf('send order --key B pay --data {"card":"bad"}', 3);
  expect(await textOf('status shop --check', 3)).toMatch(
    /keeps crashing for the key 'B'.*inspect shop\/order --key B/s,
  );
  expect(await textOf('inspect order --key B', 0)).toMatch(/^key +B$.*on pay \[/ms);
  expect(await textOf('dead-letters order', 0)).toMatch(/\(key B\).*order\.mjs:\d/s);
  expect(await textOf('dead-letters order --key B --resend all --data {"card":""}', 1)).toContain(
    '0 dead letters handled, 5 refused',
  );
  expect(await textOf('dead-letters order --key B --resend all --data {"card":"visa"}', 1)).toMatch(
    /placed → charging\n1 dead letter handled, 4 refused/,
  );
});

test('an unknown option is not mistaken for an unrelated one', async () => {
  expect(await textOf('restart --key A', 2)).toContain('see: isochron restart --help');
  expect(await textOf('mat revoke --device d', 2)).toContain('see: isochron mat revoke --help');
  expect(await textOf('restart --wiat', 2)).toContain('Did you mean --wait?');
});

describe.each(['module', 'commonjs'])('a TypeScript project of type %s', (type) => {
  const files = {
    'package.json': JSON.stringify({ type }),
    'limits.ts': 'export const waitMs: number = 8000;',
    'names.ts': "export enum Names { first = 'placed' }",
    'order.ts': `
      import { defineActor } from 'isochron';
      import { createMachine } from 'xstate';
      import { waitMs } from './limits';
      import { Names } from './names.js';
      const machine = createMachine({ initial: Names.first, states: { placed: {}, charging: {}, late: { after: { [waitMs]: 'placed' } }, shipped: { type: 'final' } } });
      export const order = defineActor({ name: 'order', machine, durable: { version: 1 } });`,
  };

  test('loads with its own tsx', async () => {
    const file = join(createProject(type, files, ['xstate', 'tsx']), 'order.ts');
    expect(await cli.run('export', file, '--mermaid')).toMatchObject({
      stderr: '',
      stdout: expect.stringContaining('after 8 s'),
    });
    expect(await cli.run('check', file, '--against', 'shop/shop.db')).toMatchObject({
      stderr: '',
      stdout: expect.stringMatching(/^order: /),
    });
    expect((await cli.start(['viz', file, '--port', '0', '--json']).line('console')).console).toContain('actor=');
  });

  test('is told to install tsx', async () => {
    const file = join(createProject(`bare-${type}`, files), 'order.ts');
    for (const argv of [
      ['export', file],
      ['viz', file],
      ['check', file, '--against', 'shop/shop.db'],
    ])
      expect((await cli.with({ env: { NODE_PATH: '' } }).run(...argv)).stderr).toContain('npm install --save-dev tsx');
  });
});
