/** A real application with the default log crashes in each kind of actor, and the commands show where. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createSharedCli } from '../../../support/cli.ts';
import { root as repository } from '../../../support/repository.ts';
import { until } from '../../../support/until.ts';

const sharedCli = createSharedCli();
const { root } = sharedCli;
const env = { ISOCHRON_INSPECT: join(root, 's') };
const cli = sharedCli.with({ env });

const actorsSource = `
import { defineActor, defineJob } from 'isochron';
import { createMachine, fromPromise } from 'xstate';
const fail = (name) => { throw new TypeError(name + ' has no rate', { cause: new Error('password=hunter2 expired') }); };
const module = import.meta.url;
const define = (name) => defineActor({ name, module, machine: createMachine({
  on: { crash: { actions: () => fail(name) }, text: { actions: () => { throw 'only text'; } } } }) });
export const [inline, thread, child, plain] = ['inline', 'thread', 'child', 'plain'].map(define);
const durable = (name) => defineActor({ name, module, durable: { version: 1 }, restore: { idempotent: [] }, machine: createMachine({ initial: 'idle',
  states: { idle: { on: { work: 'working', touch: {} } }, working: { invoke: { src: fromPromise(async () => fail(name)) } } } }) });
export const [order, sole] = ['order', 'sole'].map(durable);
export const convert = defineJob({ name: 'convert', module, run: () => fail('convert') });
export const stray = defineJob({ name: 'stray', module, run: () => new Promise(() => setTimeout(() => fail('stray'))) });
export const broken = defineActor({ name: 'broken', module, machine: createMachine({}), effects: () => fail('broken') });
`;
const applicationSource = `
import { actor, createSystem, defineSupervisor, jobs, keyed, singleton } from 'isochron';
import { broken, child, convert, inline, order, plain, sole, stray, thread } from './actors.mjs';
const pool = { workers: 1, keepMs: 60_000 };
const children = [actor(inline), actor(plain), actor(thread, { isolation: 'thread' }), actor(child, { isolation: 'process' }),
  keyed(order), singleton(sole, { isolation: 'thread' }), jobs(convert, pool), jobs(stray, pool)];
const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', intensity: 100, children });
const system = await createSystem({ tree, store: ':memory:', staysUp: true });
process.once('SIGTERM', () => void system.stop());
for (const definition of [inline, inline, thread, child]) system.actor(definition).send({ type: 'crash' });
system.actor(plain).send({ type: 'text' });
await system.actor(order, 'A 1').send({ type: 'touch' });
await system.actor(order, 'B 2').send({ type: 'work' });
await system.actor(sole).send({ type: 'work' });
for (const job of [convert, stray]) await system.pool(job).run(0, { id: 'a' }).catch(() => {});
await system.startChild(tree, actor(broken, { isolation: 'thread' })).catch(() => {});
const isSettled = ({ id, status, restarts }) => status === 'running' && (restarts > 0 || /order|sole|convert|stray/.test(id));
const hasLetter = async (definition) => (await system.deadLettersOf(definition).list().catch(() => ({}))).total > 0;
while (!system.tree().children.every(isSettled) || !(await hasLetter(order)) || !(await hasLetter(sole)))
  await new Promise((resolve) => setTimeout(resolve, 50));
console.error('ready');
`;

let log = '';
let stop = async (): Promise<void> => {};
afterAll(() => stop());

beforeAll(async () => {
  mkdirSync(env.ISOCHRON_INSPECT, { mode: 0o700 });
  mkdirSync(join(root, 'node_modules'));
  symlinkSync(repository, join(root, 'node_modules/isochron'));
  symlinkSync(join(repository, 'node_modules/xstate'), join(root, 'node_modules/xstate'));
  writeFileSync(join(root, 'actors.mjs'), actorsSource);
  writeFileSync(join(root, 'app.mjs'), applicationSource);
  const application = spawn(process.execPath, ['app.mjs'], { cwd: root, env });
  const closed = once(application, 'close');
  stop = async () => {
    application.kill();
    await closed;
  };
  application.stderr.on('data', (text) => {
    log += text;
  });
  await until('the crashes', () => (log.includes('ready\n') || application.exitCode !== null ? true : undefined));
  expect(log).toContain('ready\n');
});

const stackOf = (name: string): RegExp =>
  new RegExp(
    `TypeError: ${name} has no rate\\n.* at fail .*actors\\.mjs:4:.*\\n(?:.* at .*\\n)*.*Caused by: Error: password=\\[redacted\\] expired`,
    'g',
  );

it.each(['inline', 'thread', 'child', 'order', 'sole', 'convert', 'stray', 'broken'])(
  'the default log has the stack of %s once',
  (name) => {
    expect(log.match(stackOf(name))).toHaveLength(1);
    expect(log).not.toMatch(/hunter2|node_modules|\/dist\//);
  },
);

it.each([['inline'], ['thread'], ['child'], ['order'], ['order', '--key', 'B 2'], ['sole'], ['convert'], ['stray']])(
  'inspect %s shows the stack',
  async (name, ...options) => {
    expect((await cli.call('inspect', name, ...options)).stdout).toMatch(stackOf(name));
  },
);

it('inspect explains a thrown value that is not an error, and shows no other key its stack', async () => {
  expect((await cli.call('inspect', 'plain')).stdout).toMatch(/not an Error was thrown.*: only text.*text.* → failed/s);
  expect((await cli.call('inspect', 'order', '--key', 'A 1')).stdout).not.toContain('TypeError');
});

it('dead-letters shows each distinct stack once', async () => {
  const { stdout } = await cli.call('dead-letters');
  for (const name of ['inline', 'thread', 'child']) expect(stdout.match(stackOf(name))).toHaveLength(1);
  expect((await cli.call('dead-letters', 'order', '--kept')).stdout).toMatch(stackOf('order'));
});

it('ps --keyed marks and selects the actors with abandoned work', async () => {
  expect((await cli.call('ps', '--keyed', 'order', '--abandoned')).stdout).toBe('B 2\n');
  const { stdout } = await cli.with({ columns: 120 }).call('ps', '--keyed', 'order');
  expect(stdout).toMatch(/A 1 +idle +active {2}.*\nB 2 +working .*active, abandoned work/);
});
