/**
 * The web UI without a cluster: inspected programs, synced folders, and keyed actors on a plain NATS server. These
 * tests mostly wait for processes, so they run concurrently.
 */
// @module-tag slow
import { execFileSync, spawn } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath, pathToFileURL } from 'node:url';
import type { Browser, Page } from 'playwright-core';
import { build, createServer, type InlineConfig, preview } from 'vite';
import { afterAll, beforeAll, it } from 'vitest';
import { assign, setup } from 'xstate';
import { createSystem, defineActor, defineSupervisor, keyed } from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { root } from '../support/repository.ts';
import { type PlainServer, startJetStream } from '../support/servers/jetStreamServer.ts';
import { reservePort } from '../support/servers/ports.ts';
import { until } from '../support/until.ts';
import { openBrowser } from '../support/web/browser.ts';
import { expectAccessible, visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
let server: PlainServer;
/** The URL of the web UI for inspected programs. */
let programs: string;

beforeAll(async () => {
  const viz = cli.start(['viz', '--port', '0', '--json']).line('console');
  [browser, server] = await Promise.all([openBrowser(), startJetStream(join(cli.root, 'nats'))]);
  programs = String((await viz).console);
});
afterAll(() => Promise.all([browser?.close(), server?.down()]));

const open = (address: string): Promise<Page> => visit(browser, address);

/** A shop with a bug: going back charges shipping and accepts the coupon again, until the total is negative. */
const shop = `
import { createInspect } from '${pathToFileURL(join(root, 'dist/client/inspect.js'))}';
import { assign, createActor, fromPromise, setup, waitFor } from '${import.meta.resolve('xstate')}';
const add = (sum) => assign({ total: ({ context, event }) => context.total + (sum ?? event.output) });
const machine = setup({ actors: { quote: fromPromise(async () => 9) } }).createMachine({
  id: 'checkout',
  description: 'Adds shipping to the \`total\`.',
  context: { total: 30 },
  initial: 'cart',
  states: {
    cart: { on: { COUPON: { actions: add(-20) }, NEXT: 'quoting' } },
    quoting: { invoke: { src: 'quote', onDone: { target: 'payment', actions: add() } } },
    payment: { on: { BACK: 'cart', PAY: 'paid' } },
    paid: { after: { 86400000: 'archived' } },
    archived: {},
  },
});
const actor = createActor(machine, { inspect: createInspect({ url: process.argv[2] }) }).start();
for (const last of ['BACK', 'BACK', 'PAY']) {
  for (const type of ['COUPON', 'NEXT']) actor.send({ type });
  await waitFor(actor, (state) => state.matches('payment'));
  actor.send({ type: last });
}
setInterval(() => {}, 1_000);`;

it.concurrent('shows the steps that a program took before it was opened, and follows its next run', async ({
  expect,
}) => {
  const file = join(cli.root, 'shop.mjs');
  writeFileSync(file, shop);
  const start = () => spawn(process.execPath, [file, new URL(programs).origin], { stdio: 'inherit' });
  const first = start();
  const page = await open(programs);
  await page.getByLabel('Filter actors').fill('shop.mjs paid');
  await page.getByRole('link', { name: 'checkout' }).click();
  await page.getByText(/total\s*-3/).waitFor();
  // The description starts folded, and opening it does not resize the diagram.
  const diagram = page.getByRole('region', { name: /^Diagram/ });
  const diagramBounds = await diagram.boundingBox();
  await page.getByRole('button', { name: 'About this statechart', expanded: false }).click();
  expect(await page.locator('p.description').innerText()).toBe('Adds shipping to the total.');
  expect(await diagram.boundingBox()).toEqual(diagramBounds);
  expect(await page.getByLabel('Statechart outline').textContent()).toContain('after 1 d');
  await page.getByRole('button', { name: 'total', exact: true }).click();
  const changes = page.locator('[data-step]', { hasText: 'total:' });
  await expect
    .poll(async () => (await changes.allInnerTexts()).map((text) => text.match(/[A-Z]{3,}|done|total: .*/g)?.join(' ')))
    .toEqual([
      'total: 30',
      'COUPON total: 30 → 10',
      'done total: 10 → 19',
      'COUPON total: 19 → -1',
      'done total: -1 → 8',
      'COUPON total: 8 → -12',
      'done total: -12 → -3',
    ]);
  first.kill('SIGINT');
  await page.getByText('shop.mjs ended without an exit code (Ctrl-C').waitFor();
  const second = start();
  await page.getByText('shop.mjs ended without an exit code (Ctrl-C').waitFor({ state: 'detached' });
  await page.keyboard.press('/');
  await page.getByRole('combobox').fill('shop.mjs/checkout');
  await page.getByRole('option', { name: 'paid' }).waitFor();
  second.kill();
  await page.close();
});

it.concurrent.each(['server', 'build'] as const)('a web page made with vite shows its actors (%s)', async (kind) => {
  const folder = join(cli.root, kind);
  mkdirSync(folder);
  writeFileSync(join(folder, 'index.html'), '<title>Door</title><script type="module" src="/app.js"></script>');
  writeFileSync(
    join(folder, 'app.js'),
    `import { createInspect } from 'isochron/inspect';
    import { createActor, createMachine } from 'xstate';
    const inspect = createInspect({ url: '${new URL(programs).origin}', name: 'page of the ${kind}' });
    createActor(createMachine({ id: 'door', initial: 'shut', states: { shut: {} } }), { inspect }).start();
    document.body.append('it works');`,
  );
  const alias = { 'isochron/inspect': join(root, 'dist/client/inspect.js'), xstate: join(root, 'node_modules/xstate') };
  const options: InlineConfig = {
    configFile: false,
    root: folder,
    logLevel: 'error',
    resolve: { alias },
    cacheDir: join(folder, 'cache'),
    server: { host: '127.0.0.1', port: 0, fs: { strict: false } },
    preview: { host: '127.0.0.1', port: 0 },
  };
  if (kind === 'build') await build(options);
  const served = kind === 'build' ? await preview(options) : await (await createServer(options)).listen();
  const page = await open(served.resolvedUrls?.local[0] ?? '');
  await page.getByText('it works').waitFor();
  // The page must stay open, because reports are batched.
  const list = await open(programs);
  await list.getByText(`page of the ${kind}`).waitFor();
  await Promise.all([page.close(), list.close(), served.close()]);
});

it.concurrent('shows an inspected program and sends it events with one click', async ({ expect }) => {
  const program = spawn(process.execPath, [fileURLToPath(new URL('../../examples/inspect.mjs', import.meta.url))], {
    env: { ...process.env, ISOCHRON_VIZ: new URL(programs).origin },
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const ended = text(program.stdout);
  const page = await open(programs);
  await page.getByRole('link', { name: 'light' }).click();
  await page.locator('[data-state="red"][data-active]').waitFor();
  await page.getByRole('button', { name: 'switchOff', exact: true }).click();
  await page.locator('[data-state="dark"][data-active]').waitFor();
  expect((await ended).trim().split('\n').at(-1)).toBe('dark');
  await page.close();
});

it.concurrent('shows the reason when the server denies access to its programs', async () => {
  const page = await browser.newPage();
  const body = JSON.stringify({ error: { code: 'USER_DENIED', message: 'another user serves the page', details: {} } });
  await page.route('**/programs/*', (route) => route.fulfill({ status: 403, contentType: 'application/json', body }));
  await page.goto(programs);
  await page.getByText('another user serves the page').waitFor();
  await page.close();
});

it.concurrent('shows the statecharts of a synced folder with its queued changes', async () => {
  const folder = join(cli.root, 'replicated');
  mkdirSync(folder);
  writeFileSync(join(folder, 'a'), 'a');
  // No server listens on this port, so the replica's changes stay queued.
  const port = await reservePort();
  const args = ['replicate', folder, '--region', 'eu', '--nats', `nats://127.0.0.1:${port}`];
  const region = cli.start(args, { ISOCHRON_VIZ: new URL(programs).origin });
  const page = await open(programs);
  await page.getByRole('link', { name: 'replication' }).click();
  await page.locator('[data-state="offline"]').waitFor();
  await page.getByText(/queued\s*1/).waitFor();
  region.signal('SIGTERM');
  await region.ended;
  await page.close();
});

/** Formats a time for a `datetime-local` input. */
const localTime = (ms: number): string =>
  new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);

it.concurrent('resolves a conflict on both replicas, and restores a file and a whole folder', async ({ expect }) => {
  const [eu, us] = ['eu', 'us'].map((region) => join(cli.root, 'shared', region)) as [string, string];
  const texts = () => [eu, us].map((folder) => readFileSync(join(folder, 'plan.txt'), 'utf8'));
  const regions = [eu, us].map((folder, at) => {
    const region = basename(folder);
    mkdirSync(folder, { recursive: true });
    writeFileSync(join(folder, 'plan.txt'), `first\nby ${region}\n`);
    // The version in `us` is newer, so it wins.
    utimesSync(join(folder, 'plan.txt'), 1, 1_000 + at);
    return cli.start(['replicate', folder, '--region', region, '--nats', server.url]);
  });
  await until('the region', () => (existsSync(join(eu, '.isochron/region.json')) ? true : undefined));
  const viz = cli.start(['viz', eu, '--operator', '--port', '0', '--json']);
  const page = await open(String((await viz.line('console')).console));
  await page.getByRole('link', { name: 'resolve 1 conflict' }).click();
  await expect.poll(() => page.locator('mark').allInnerTexts()).toEqual(['us', 'eu']);
  await expectAccessible(page, 'conflicts');
  // The second half of a double click that began on another button must not resolve the conflict.
  const isDelivered = await page.evaluate(
    "document.querySelector('.card .primary').dispatchEvent(new MouseEvent('click', { detail: 2, cancelable: true }))",
  );
  expect(isDelivered).toBe(false);
  await page.getByRole('button', { name: 'the version from eu' }).click();
  await until('the version of eu', () => (texts().every((text) => text === 'first\nby eu\n') ? true : undefined));
  await page.getByText('No conflicts').waitFor();
  // The input accepts only whole seconds.
  const decidedMs = Math.ceil(Date.now() / 1_000) * 1_000;
  await until('that second', () => (Date.now() > decidedMs ? true : undefined));

  await page.getByRole('link', { name: 'Versions' }).click();
  await page.getByLabel('Search by file').fill('PLAN');
  await page.getByRole('button', { name: 'Restore plan.txt' }).first().click();
  await until('the version of us', () => (texts().every((text) => text === 'first\nby us\n') ? true : undefined));
  await page.getByLabel('Restore all of eu').fill(localTime(decidedMs));
  await page.getByRole('button', { name: 'Preview changes' }).click();
  await page.getByText('1 file would be reverted').click();
  await expectAccessible(page, 'versions');
  await page.getByRole('button', { name: 'Restore folder' }).click();
  await until('the folder as it was', () => (texts().every((text) => text === 'first\nby eu\n') ? true : undefined));

  writeFileSync(join(us, '.~lock.plan.txt#'), 'Zoe Smith,zoe,laptop,22.12.2026 10:15,file:///home/zoe;');
  await page.getByRole('link', { name: 'Folders' }).click();
  await page.locator('[data-region="us"]', { hasText: 'connected' }).waitFor();
  await page.getByText('Zoe Smith, on us').waitFor();
  expect(existsSync(join(eu, '.~lock.plan.txt#'))).toBe(true);
  await page.getByLabel('Recent changes').getByText('changed plan.txt').first().waitFor();
  await expectAccessible(page, 'folders');

  await page.getByText('Up to date').waitFor();
  regions[1]?.signal('SIGTERM');
  await page.locator('[data-region="us"]', { hasText: 'stopped' }).waitFor();
  writeFileSync(join(us, '.isochron/ignore'), 'private.txt\n');
  writeFileSync(join(eu, 'private.txt'), 'not for us');
  await until('the file to be ignored', async () => {
    const { stdout } = await cli.call('replicate', us, '--nats', server.url, '--once', '--json');
    return stdout.includes('"ignored":1') || undefined;
  });
  regions.push(cli.start(['replicate', us, '--nats', server.url]));
  await page.locator('[data-region="us"]', { hasText: 'All except 1 ignored' }).waitFor();
  execFileSync('mkfifo', [join(eu, 'pipe')]);
  writeFileSync(join(us, 'pipe'), 'a file');
  await page.getByText('1 file not synced').waitFor();
  for (const one of [viz, ...regions]) one.signal('SIGTERM');
  await Promise.all([page.close(), ...regions.map(({ ended }) => ended)]);
});

it.concurrent('lists keyed actors on a plain NATS server, and shows the opened one live', async () => {
  const machine = setup({
    types: {} as { context: { kWh: number }; events: { type: 'read'; kWh: number } },
  }).createMachine({
    context: { kWh: 0 },
    after: { 3600000: {} },
    on: { read: { actions: assign({ kWh: ({ event }) => event.kWh }) } },
  });
  const meter = defineActor({ name: 'meter', machine, effects: () => ({}), durable: { version: 1 } });
  const tree = defineSupervisor({ name: 'app', strategy: 'one_for_one', children: [keyed(meter)] });
  const system = await createSystem({ name: 'one', namespace: '', nats: { servers: server.url }, tree });
  const send = (kWh: number) => system.actor(meter, 'Hill Road 7/north').send({ type: 'read', kWh });
  await send(3);
  const viz = cli.start(['viz', '--nats', server.url, '--port', '0', '--json']);
  const page = await open(String((await viz.line('console')).console));
  await page.getByRole('link', { name: 'meter' }).click();
  await expectAccessible(page, 'keys');
  await page.getByLabel('Status', { exact: true }).selectOption('done');
  await page.getByText('No actors match').waitFor();
  await page.getByLabel('Status', { exact: true }).selectOption('active');
  await page.getByRole('link', { name: 'Hill Road 7/north' }).click();
  await page.getByText(/kWh\s*3/).waitFor();
  await send(2 ** 20);
  await page
    .getByText(/kWh\s*1048576/)
    .last()
    .waitFor();
  await page.getByRole('button', { name: 'Pending' }).click();
  await page
    .getByLabel('Pending')
    .getByText(/^due in/)
    .waitFor();
  viz.signal('SIGTERM');
  await Promise.all([page.close(), viz.ended, system.stop()]);
});

it.concurrent('collapses repeated events, and reloads when another command serves its port', async ({ expect }) => {
  const file = join(cli.root, 'pulse.mjs');
  const config = { id: 'pulse', initial: 'up', states: { up: { on: { beat: { actions: 'note' } } } } };
  writeFileSync(
    file,
    `import { createMachine } from '${import.meta.resolve('xstate')}';
    export const machine = createMachine(${JSON.stringify(config)});`,
  );
  const dir = join(cli.root, 'stopped');
  await cli.call('init', dir);
  const first = cli.start(['viz', '--dir', dir, '--port', '0', '--json']);
  const { origin, port } = new URL(String((await first.line('console')).console));
  // `open` would report the refused connections between the two commands as errors.
  const page = await browser.newPage();
  await page.goto(`${origin}/#view=cluster`);
  await expect.poll(() => page.title(), { timeout: 30_000 }).toContain('stopped');
  first.signal('SIGTERM');
  await first.ended;
  const second = cli.start(['viz', file, '--port', port, '--json']);
  await page.goto(String((await second.line('console')).console));
  await page.getByRole('link', { name: 'Members' }).waitFor({ state: 'detached' });
  for (let count = 0; count < 4; count++) await page.getByRole('button', { name: 'beat', exact: true }).click();
  await page.getByText('×4').waitFor();
  await page.getByLabel('Collapse').uncheck();
  expect(await page.locator('[data-step]', { hasText: 'beat' }).count()).toBe(4);
  second.signal('SIGTERM');
  await Promise.all([page.close(), second.ended]);
});

it.concurrent('shows the deadline of a durable timer that started before the actor was opened', async () => {
  const machine = setup({}).createMachine({
    initial: 'held',
    states: { held: { after: { 900000: 'expired' }, on: { note: {} } }, expired: {} },
  });
  const booking = defineActor({ name: 'booking', machine, effects: () => ({}), durable: { version: 1 } });
  const tree = defineSupervisor({ name: 'clinic', strategy: 'one_for_one', children: [keyed(booking)] });
  const system = await createSystem({ name: 'clinic', namespace: '', nats: { servers: server.url }, tree });
  await system.actor(booking, 'ann').send({ type: 'note' });
  const viz = cli.start(['viz', '--nats', server.url, '--port', '0', '--json']);
  const page = await open(`${(await viz.line('console')).console}&view=actors&actor=clinic/booking/ann`);
  await page.locator('.timer', { hasText: /due .*\d:\d\d/ }).waitFor();
  viz.signal('SIGTERM');
  await Promise.all([page.close(), viz.ended, system.stop()]);
});
