/** How the web UI selects a lane, and names and describes its jobs. */
// @module-tag slow
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createSystem, defineJob, jobs } from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { type PlainServer, startJetStream } from '../support/servers/jetStreamServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { visit } from '../support/web/visitor.ts';

const hourMs = 3_600_000;
const push = defineJob({
  name: 'push',
  run: (gateway: string) => Promise.reject(new Error(`the gateway ${gateway} is down`)),
  retries: 1,
  retriesErrors: true,
});
const startShop = (servers: string) => {
  const backoff = { minMs: hourMs, maxMs: hourMs };
  const pool = jobs(push, { workers: 1, isolation: 'inline', keepMs: hourMs, lanes: { concurrency: 1 }, backoff });
  return createSystem({ name: 'shop', namespace: '', nats: { servers }, children: [pool] });
};

const cli = createSharedCli();
let browser: Browser;
let server: PlainServer;
let system: Awaited<ReturnType<typeof startShop>>;
let address: string;

beforeAll(async () => {
  [browser, server] = await Promise.all([openBrowser(), startJetStream(join(cli.root, 'nats'))]);
  system = await startShop(server.url);
  const viz = cli.start(['viz', '--nats', server.url, '--operator', '--port', '0', '--json']);
  address = String((await viz.line('console')).console);
});
afterAll(async () => {
  await Promise.all([browser?.close(), system?.stop()]);
  await server?.down();
});

const open = async (id: string): Promise<Page> => {
  const page = await visit(browser, `${address}&view=actors&actor=shop/${id}`);
  onTestFinished(() => page.close());
  return page;
};
const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true });

it('trims a typed lane name, and says if a name has no jobs', async () => {
  const lane = system.pool(push).lane('big acme');
  await lane.submit('push', { id: 'later', delayMs: hourMs });
  const page = await open('push');
  const input = page.getByRole('searchbox', { name: 'Lane' });
  await input.pressSequentially('big acme ');
  await page.getByRole('heading', { name: 'Lane big acme' }).waitFor();
  expect(await input.inputValue()).toBe('big acme ');
  await button(page, 'Pause').click();
  await button(page, 'Resume').waitFor();
  expect(await lane.status()).toMatchObject({ isPaused: true });
  await input.fill('Big acme');
  await page.getByText('No jobs are stored under this exact lane name').waitFor();
});

it('marks a paused lane, links to it, and counts its retrying and delayed jobs', async () => {
  const lane = system.pool(push).lane('initech ');
  await lane.submit('push', { id: 'broken' });
  await lane.submit('push', { id: 'tomorrow', delayMs: hourMs });
  const page = await open('push');
  const row = page.getByRole('row', { name: /^broken/ });
  await row.getByRole('cell', { name: 'retrying', exact: true }).waitFor();
  await lane.pause();
  await row.getByText('paused').waitFor();
  await row.getByRole('link', { name: 'initech' }).click();
  await page.getByText('0 waiting, 0 running, 1 retrying, 1 delayed').waitFor();
  await button(page, 'Resume').click();
  await button(page, 'Pause').waitFor();
  expect(await lane.status()).toMatchObject({ isPaused: false });
  await page.goBack();
  await page.getByRole('region', { name: 'Lane status' }).waitFor({ state: 'detached' });
  expect(await page.getByRole('searchbox', { name: 'Lane' }).inputValue()).toBe('');
});

it('names a job by its id, lane and real state, and cancels it only in the live view', async () => {
  const lane = system.pool(push).lane('globex');
  await lane.pause();
  await lane.submit('push', { id: 'j4' });
  const page = await open(`push/${lane.keyOf('j4')}`);
  await button(page, /^Live/).click();
  expect.soft(await button(page, 'Cancel job').isDisabled()).toBe(true);
  await button(page, 'Go live').click();
  expect(await page.getByRole('heading', { level: 1 }).innerText()).toBe('shop/push/j4 in globex');
  await page.locator('article > header').getByText('waiting').waitFor();
  await button(page, 'Cancel job').click();
  await page.getByText('Cancel the job j4 in globex?').waitFor();
  await page.getByRole('dialog').getByRole('button', { name: 'Cancel job' }).click();
  await page.getByText('Cancelled the job j4 in globex.').waitFor();
  expect(await lane.statusOf('j4')).toMatchObject({ state: 'cancelled' });

  await button(page, 'Send event').click();
  await page.getByLabel('Event', { exact: true }).selectOption('cancel');
  await button(page, 'Send').click();
  await page.getByRole('alert').getByText('for the job j4 in globex').waitFor();
  expect(`${await page.title()} ${await page.locator('body').innerText()}`).not.toContain('~globex');
  await lane.forget('j4');
  await page.getByText('j4 in globex no longer exists').waitFor();
});
