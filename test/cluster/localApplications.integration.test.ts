/** Tests the CLI and the web UI's bridge against applications that run without NATS. */
import { spawnSync } from 'node:child_process';
import { chmodSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createMachine } from 'xstate';
import { socketDirectory } from '../../bus/local/sockets.ts';
import { actor, type CreateSystemOptions, createSystem, defineActor, keyed } from '../../index.ts';
import { createCli } from '../support/cli.ts';
import { captureWarnings } from '../support/runtime/warnings.ts';
import { until } from '../support/until.ts';
import { openBrowser } from '../support/web/browser.ts';

const machine = createMachine({ initial: 'placed', states: { placed: { on: { pay: 'paid' } }, paid: {} } });
const order = defineActor({ name: 'order', machine, durable: { version: 1 }, operable: ['pay'] });
const till = defineActor({ name: 'till', machine });

const setUp = (temporaryName = 'tmp') => {
  const baseCli = createCli();
  const env = { TMPDIR: join(baseCli.root, temporaryName) };
  const directory = socketDirectory(env);
  vi.stubEnv('TMPDIR', env.TMPDIR);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(directory, { recursive: true, force: true });
  });
  return { cli: baseCli.with({ env }), directory };
};

const startShop = async (options: Omit<CreateSystemOptions, 'tree'> = { inspect: true }) => {
  const system = await createSystem({ children: [keyed(order), actor(till)], store: ':memory:', ...options });
  onTestFinished(async () => void (await system.stop()));
  return system;
};

test('the socket is in a private directory, and is removed when the system stops', async () => {
  const { directory } = setUp();
  const system = await startShop();
  expect(statSync(directory).mode & 0o777).toBe(0o700);
  expect(readdirSync(directory)).toHaveLength(1);
  await system.stop();
  expect(readdirSync(directory)).toEqual([]);
});

test('neither an application nor a command uses a directory that other users can enter', async () => {
  const { cli, directory } = setUp();
  const warnings = captureWarnings();
  mkdirSync(directory);
  chmodSync(directory, 0o711);
  await startShop();
  expect(readdirSync(directory)).toEqual([]);
  expect(warnings).toEqual([expect.stringContaining('only you can access')]);
  expect((await cli.call('tree')).stderr).toContain('only you can access');
});

test('commands inspect and control an application on SQLite', { tags: 'slow' }, async () => {
  const { cli } = setUp();
  vi.stubEnv('ISOCHRON_INSPECT', '1');
  const system = await startShop({ store: join(cli.root, 'shop.db') });
  const run = async (...args: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await cli.call(...args);
    expect(code, stderr).toBe(0);
    return stdout;
  };
  expect(await run('tree')).toMatch(/till +running +placed/);
  expect(await run('status')).toContain('running actors: local');
  await run('send', 'order', 'pay', '--key', 'A-17');
  expect(await run('ps', '--keyed', 'order')).toBe('A-17\n');
  expect(await run('inspect', 'order', '--key', 'A-17')).toMatch(/state +paid/);
  system.actor('missing').send({ type: 'refund' });
  expect(await run('dead-letters')).toContain('refund');
  await run('restart', 'local/till', '--yes');
  expect(system.whichChildren()).toContainEqual(expect.objectContaining({ name: 'till', incarnation: 2 }));
  expect((await cli.call('send', 'local/till', 'pay', '--json')).stderr).toContain('NOT_OPERABLE');
});

test('without inspection, commands say how to enable it', { tags: 'slow' }, async () => {
  const { cli } = setUp();
  await startShop({ store: join(cli.root, 'shop.db') });
  vi.stubEnv('ISOCHRON_INSPECT', '1');
  await startShop({ inspect: false });
  expect((await cli.call('ps')).stderr).toContain('ISOCHRON_INSPECT=1');
  expect((await cli.call('viz', 'shop.db')).stderr).toMatch(/is a database.*ISOCHRON_INSPECT=1/s);
});

test('several applications appear together, unless two have the same name', { tags: 'slow' }, async () => {
  const { cli } = setUp('a-long-path-'.repeat(12));
  await startShop({ inspect: true, name: 'north' });
  await startShop({ inspect: true, name: 'south' });
  expect((await cli.call('ps')).stdout).toMatch(/north.*south/s);
  await startShop({ inspect: true, name: 'south' });
  expect((await cli.call('ps')).stderr).toContain("both named 'south'");
  expect((await cli.call('down')).code).toBe(0);
});

test('the socket of a killed application is removed', { tags: 'slow' }, async () => {
  const { directory } = setUp();
  const script =
    "import('isochron').then((api) => api.createSystem({ children: [], inspect: true })).then(() => process.kill(process.pid, 9))";
  const { pid } = spawnSync(process.execPath, ['-e', script], { env: process.env });
  expect(readdirSync(directory)).toEqual([expect.stringContaining(`.${pid}.`)]);
  await startShop();
  expect(readdirSync(directory)).toEqual([expect.stringContaining(`.${process.pid}.`)]);
});

test('the web UI finds an application that starts after it', { tags: 'slow' }, async () => {
  const { cli } = setUp();
  const { console: url } = await cli.start(['viz', '--port', '0', '--json']).line('console');
  const fetchServer = async () => ((await (await fetch(`${url}about`)).json()) as { server?: string }).server;
  expect(await fetchServer()).toBeUndefined();
  await startShop();
  expect(await until('the web UI to find the application', fetchServer)).toBe('this machine');
});

test('the web UI shows a live statechart, even after the application restarts', { tags: 'slow' }, async () => {
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const { cli } = setUp();
  const system = await startShop();
  const { console: url } = await cli.start(['viz', '--port', '0', '--json']).line('console');
  const page = await browser.newPage();
  page.setDefaultTimeout(120_000);
  await page.goto(`${url}&view=actors&actor=local/till`);
  const waitForState = (state: string) => page.locator(`[data-state="${state}"][data-active]`).waitFor();
  await waitForState('placed');
  system.actor(till).send({ type: 'pay' });
  await waitForState('paid');
  await system.stop();
  const restartedSystem = await startShop();
  await waitForState('placed');
  restartedSystem.actor(till).send({ type: 'pay' });
  await waitForState('paid');
});

test('send --dry-run says that it cannot preview an event for a key', { tags: 'slow' }, async () => {
  const { cli } = setUp();
  await startShop();
  expect(await cli.call('send', 'order', 'pay', '--key', 'A-17', '--dry-run')).toMatchObject({
    code: 2,
    stdout: '',
    stderr: expect.stringContaining('--dry-run does not support keyed actors'),
  });
  expect(await cli.call('send', 'local/till', 'pay', '--key', 'A-17', '--dry-run')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('--key cannot be used with --dry-run'),
  });
});
