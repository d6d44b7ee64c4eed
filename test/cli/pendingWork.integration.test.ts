/** An operator finds and ends waiting work in a local application, with commands and in the web UI. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { createSharedCli } from '../support/cli.ts';
import { root } from '../support/repository.ts';
import { openBrowser } from '../support/web/browser.ts';

const base = createSharedCli();
const env = { TMPDIR: base.root };
const cli = base.with({ env });

const definitions = `
  import { defineActor, defineJob } from 'isochron/actor';
  import { fromPromise, setup } from 'xstate';
  const module = import.meta.url;
  const hang = () => new Promise(() => {});
  const run = ({ isBad }) => (isBad ? Promise.reject(new Error('relay is closed')) : hang());
  export const mail = defineJob({ name: 'mail', module, retries: 3, run });
  export const fax = defineJob({ name: 'fax', module, run });
  const crash = () => { throw new Error('bad amount'); };
  const placed = { after: { 3600000: 'declined' }, on: { pay: 'charging', crash: { actions: crash }, remind: {} } };
  const states = { placed, charging: { invoke: { src: 'charge', onError: 'declined' } }, declined: {} };
  const machine = setup({ actors: { charge: fromPromise(hang) } }).createMachine({ initial: 'placed', states });
  const every = { remind: { at: '17 12 29 2 *', timeZone: 'Europe/Berlin' } };
  export const order = defineActor({ name: 'order', module, machine, every, durable: { version: 1 }, restore: { idempotent: [] }, operable: ['pay', 'crash'] });`;
const application = `
  import { actor, createSystem, jobs, keyed, singleton } from 'isochron';
  import { fax, mail, order } from './defs.mjs';
  const pool = { workers: 1, isolation: 'inline', keepMs: 3_600_000, backoff: { minMs: 600_000, maxMs: 600_000 } };
  const pools = [jobs(mail, pool), jobs(fax, pool), jobs(fax, { name: 'memory', workers: 1, isolation: 'inline' })];
  const isolated = [singleton(order, { name: 'sole', isolation: 'thread' }), actor(order, { name: 'plain', isolation: 'thread' })];
  const children = [keyed(order), actor(order, { name: 'inline' }), ...isolated, ...pools];
  const system = await createSystem({ name: 'shop', children, store: ':memory:', inspect: true, staysUp: true });
  await system.pool(fax).run({ isBad: true }, { id: 'lost' }).catch(String);
  for (const id of ['bounced', 'alpha', 'omega']) await system.pool(mail).submit({ isBad: id === 'bounced' }, { id });
  await system.pool(mail).submit({}, { id: 'later', delayMs: 86_400_000 });
  await system.actor(order, 'A-1').send({ type: 'pay' });
  for (const type of ['remind', 'crash']) await system.actor(order, 'A 2').send({ type }).catch(String);
  console.log('ready');`;

beforeAll(async () => {
  const cwd = join(base.root, 'shop');
  mkdirSync(join(cwd, 'node_modules'), { recursive: true });
  symlinkSync(root, join(cwd, 'node_modules/isochron'));
  symlinkSync(join(root, 'node_modules/xstate'), join(cwd, 'node_modules/xstate'));
  writeFileSync(join(cwd, 'defs.mjs'), definitions);
  writeFileSync(join(cwd, 'app.mjs'), application);
  const app = spawn(process.execPath, ['app.mjs'], { cwd, env, stdio: ['ignore', 'pipe', 'ignore'] });
  await once(app.stdout, 'data');
  return () => void app.kill('SIGKILL');
});

const textOf = async (line: string, expectedCode = 0): Promise<string> => {
  const { code, stdout, stderr } = await cli.call(...line.split(' '));
  expect(code, stderr).toBe(expectedCode);
  return stdout + stderr;
};

test('inspect shows why each job waits, and stop frees the worker', async () => {
  expect(await textOf('inspect mail')).toMatch(/alpha +running.*relay is closed.*omega +waiting.*later +delayed/s);
  expect(await textOf('stop mail --key alpha')).toContain('cancelled the job alpha');
  expect(await textOf('stop mail --key alpha', 3)).toContain('already ended');
  await textOf('stop mail --key alhpa', 4);
  await expect.poll(() => textOf('ps --keyed mail --state running'), { timeout: 60_000 }).toContain('omega');
  expect(await textOf('inspect memory')).toContain('0 of 1 busy');
});

test.each(['shop/order/A-1', 'order/A-1', 'sole', 'plain'])('inspect %s shows its schedule', async (id) =>
  expect(await textOf(`inspect ${id}`)).toContain("'17 12 29 2 *' in Europe/Berlin"),
);

test.each(['order --key new', 'sole', 'plain'])('stop %s --task interrupts a task once', async (actor) => {
  expect((await textOf(`send ${actor} pay`)).includes('created a new actor')).toBe(actor.includes('--key'));
  expect(await textOf(`stop ${actor} --task charge`)).toContain('charging → declined');
  expect(await textOf(`stop ${actor} --task charge`, 3)).toContain('no running task');
});

test('dead-letters lists each unresolved letter once, and a resend that fails again exits 1', async () => {
  const listReceivers = async () => {
    const { unresolved } = JSON.parse((await cli.call('dead-letters', '--json')).stdout);
    return unresolved.map(({ to }: { to: string }) => to).sort();
  };
  await textOf('send inline crash', 3);
  await textOf('dead-letters order --discard 1 --key A-1', 4);
  await textOf('dead-letters fax --resend all', 1);
  await textOf('dead-letters order --resend all', 1);
  expect(await listReceivers()).toEqual(['shop/fax', 'shop/inline', 'shop/order']);
  await textOf('dead-letters order --discard all');
  expect(await listReceivers()).toEqual(['shop/fax', 'shop/inline']);
});

test('the web UI cancels a job and interrupts a task', async () => {
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const viz = cli.start(['viz', '--operator', '--port', '0', '--json']);
  const url = String((await viz.line('console')).console);
  const open = async (name: string) => {
    const page = await browser.newPage();
    await page.goto(url);
    await page.getByRole('link', { name, exact: true }).first().click();
    return page;
  };
  const pool = await open('mail');
  await pool.getByRole('button', { name: 'Cancel the job later' }).click();
  await pool.locator('dialog [value=confirmed]').click();
  await pool.getByRole('row', { name: /later cancelled/ }).waitFor();
  const order = await open('order');
  await order.getByRole('link', { name: 'A-1' }).click();
  await order.getByRole('button', { name: 'Pending' }).click();
  await order.getByRole('button', { name: 'Interrupt charge' }).click();
  await order.locator('dialog [value=confirmed]').click();
  await order.getByText('Interrupted charge: charging → declined').waitFor();
});
