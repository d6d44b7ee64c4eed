/** What the web UI does with recorded steps: it exports them as tests, compares runs, and continues from a step. */
// @module-tag slow
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import { createSystem, defineActor, defineSupervisor, keyed } from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { root } from '../support/repository.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { runExportedTest } from '../support/web/exportedTests.ts';
import { visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
const project = join(cli.root, 'project');
let browser: Browser;

const machineFile = `
import { writeFileSync } from 'node:fs';
import { assign, createMachine, fromPromise } from 'xstate';
const charge = fromPromise(async () => writeFileSync(process.env.RECEIPT, 'charged'));
export const machine = createMachine({
  id: 'order',
  context: { days: new Set(), total: 0 },
  initial: 'open',
  states: {
    open: {
      on: {
        add: { actions: assign({ total: ({ context, event }) => context.total + (event.price ?? 1) }) },
        book: { actions: assign({ days: ({ context, event }) => new Set([...context.days, event.at.getTime()]) }) },
        pay: 'paying',
      },
    },
    paying: { invoke: { src: charge, onDone: 'paid' } },
    paid: {},
  },
});`;
const application = `
import { createInspect } from '${pathToFileURL(join(root, 'dist/client/inspect.js'))}';
import { createActor } from 'xstate';
import { machine } from './machine.js';
const [url, name, fields] = process.argv.slice(2);
const actor = createActor(machine, { inspect: createInspect({ url, name }) }).start();
for (const type of ['add', 'book', 'pay']) actor.send({ type, at: new Date(5), ...JSON.parse(fields) });`;

beforeAll(async () => {
  mkdirSync(project);
  symlinkSync(join(root, 'node_modules'), join(project, 'node_modules'));
  writeFileSync(join(project, 'package.json'), '{"type":"module"}');
  writeFileSync(join(project, 'machine.js'), machineFile);
  writeFileSync(join(project, 'app.js'), application);
  browser = await openBrowser();
});
afterAll(() => browser?.close());

const startUi = async (...args: string[]): Promise<string> => {
  const viz = cli.start(['viz', ...args, '--port', '0', '--json']);
  onTestFinished(async () => {
    viz.signal('SIGTERM');
    await viz.ended;
  });
  return String((await viz.line('console')).console);
};
const runNode = (args: string[], receipt: string) =>
  promisify(execFile)(process.execPath, args, { cwd: project, env: { ...process.env, RECEIPT: receipt } });

/** Runs the application once for each set of event fields, and opens the actor of the last run. */
const openRuns = async (name: string, ...runs: object[]): Promise<Page> => {
  const address = await startUi();
  for (const fields of runs) await runNode(['app.js', new URL(address).origin, name, JSON.stringify(fields)], name);
  const page = await visit(browser, address);
  await page.getByLabel('Filter actors').fill(`${name} paid`);
  await page.getByRole('link', { name: 'order', exact: true }).click();
  await page.locator('[data-state="paid"][data-active]').waitFor();
  return page;
};
const clickExport = async (page: Page): Promise<void> => {
  await page.getByText('Save', { exact: true }).click();
  await page.getByRole('button', { name: 'Steps as a test' }).click();
};
const download = async (page: Page) => (await Promise.all([page.waitForEvent('download'), clickExport(page)]))[0];

test('Vitest passes a downloaded test, which does not run the task', async () => {
  const page = await openRuns('exported', { price: 4 });
  expect(existsSync(join(project, 'exported'))).toBe(true);
  await (await download(page)).saveAs(join(project, 'order.test.js'));
  const { stdout } = await runNode(['node_modules/vitest/vitest.mjs', 'run', '--no-cache'], 'tested');
  expect(stdout).toContain('1 passed');
  expect(existsSync(join(project, 'tested'))).toBe(false);
});

test('runs with different payloads differ', async () => {
  const page = await openRuns('priced', { price: 4 }, { price: 5 });
  await page.getByRole('button', { name: 'Runs', exact: true }).click();
  await page.getByText('The runs differ in 3 steps').waitFor();
});

test('redacted data is neither called equal nor exported', async () => {
  const page = await openRuns('secret', { price: 'Bearer one' }, { price: 'Bearer two' });
  await page.getByRole('button', { name: 'Runs', exact: true }).click();
  await page.getByText('some event data was redacted').waitFor();
  await clickExport(page);
  await page.getByText('cannot be saved as a test, because the machine may need event.price').waitFor();
});

test('a machine file continues from an earlier step, and does so again', async () => {
  const page = await visit(browser, await startUi(join(project, 'machine.js')));
  const additions = page.locator('[data-step]', { hasText: 'add' });
  await page.getByLabel('Collapse').uncheck();
  for (let round = 0; round < 2; round++) {
    await page.getByRole('button', { name: 'add', exact: true }).click();
    await page.getByRole('button', { name: 'Send', exact: true }).click();
    await expect.poll(() => additions.count(), { timeout: 60_000 }).toBe(round + 1);
    await page.getByRole('button', { name: 'pay', exact: true }).click();
    await page.locator('[data-state="paying"][data-active]').waitFor();
    await additions.last().click();
    const address = page.url();
    await page.getByRole('button', { name: 'Continue from here' }).click();
    await page.waitForURL((url) => url.href !== address, { timeout: 60_000 });
    await page.getByRole('button', { name: 'pay', exact: true }).waitFor();
    expect(await page.getByText('no longer available').count()).toBe(0);
  }
});

test('the events of a keyed actor have names, hit breakpoints and are exported', async () => {
  const machine = createMachine({
    context: { kWh: 0 },
    on: { read: { actions: assign({ kWh: ({ context, event }) => context.kWh + event.kWh }) } },
  });
  const meter = defineActor({ name: 'meter', machine, durable: { version: 1 } });
  const server = await startJetStream(join(cli.root, 'nats'));
  onTestFinished(() => server.down());
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [keyed(meter)] });
  const system = await createSystem({ name: 'one', namespace: '', nats: { servers: server.url }, tree });
  onTestFinished(async () => void (await system.stop()));
  const send = async () => system.actor(meter, 'a').send({ type: 'read', kWh: 3 });
  await send();
  const page = await visit(browser, `${await startUi('--nats', server.url)}&view=actors&actor=one/meter/a`);
  await page.getByText(/kWh\s*3/).waitFor();
  await page.getByLabel('Pause on').fill('read');
  await page.keyboard.press('Enter');
  // The page may not have its lease yet.
  const isPausedAfterEvent = () => send().then(() => page.getByRole('button', { name: 'Go live' }).isVisible());
  await expect.poll(isPausedAfterEvent, { timeout: 60_000, interval: 500 }).toBe(true);
  await page.locator('[data-step]', { hasText: 'read' }).first().waitFor();
  const code = await readFile(await (await download(page)).path(), 'utf8');
  expect(code).toContain('"type": "read"');
  runExportedTest(code, machine);
});
