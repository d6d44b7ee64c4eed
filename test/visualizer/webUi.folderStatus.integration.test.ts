/** What the folder views say about conflicts, lost connections and failed restores, in a real browser. */
// @module-tag slow
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { relayTo } from '../support/faults/relay.ts';
import { replicatedFolders } from '../support/replication/replicatedFolders.ts';
import { openBrowser } from '../support/web/browser.ts';
import { visit } from '../support/web/visitor.ts';

const { cli, server, folderOf } = await replicatedFolders();
let browser: Browser;
beforeAll(async () => {
  browser = await openBrowser();
});
afterAll(() => browser?.close());

const createReplica = (share: string, region: string, url = server.url) => {
  const folder = folderOf(`${share}/${region}`);
  const args = ['replicate', folder, '--share', share, '--region', region, '--nats', url];
  const start = (): void => {
    const command = cli.start(args);
    onTestFinished(() => command.signal('SIGKILL'));
  };
  return { folder, start, at: (path: string) => join(folder, path), sync: () => cli.call(...args, '--once') };
};

const open = async (folder: string): Promise<Page> => {
  const viz = cli.start(['viz', folder, '--operator', '--port', '0', '--json']);
  const page = await visit(browser, String((await viz.line('console')).console));
  onTestFinished(() => page.close());
  return page;
};

it('mentions a conflict copy only while it is in the folder', async () => {
  const [eu, us] = [createReplica('copies', 'eu'), createReplica('copies', 'us')];
  for (const { at, folder } of [eu, us]) writeFileSync(at('plan'), folder);
  for (const replica of [eu, us, eu]) await replica.sync();
  const page = await open(eu.folder);
  await page.getByRole('link', { name: 'resolve 1 conflict' }).click();
  await page.getByText('The other version stays in the folder').waitFor();
  rmSync(eu.at(readdirSync(eu.folder).find((name) => name.includes('.conflict-'))!));
  await page.getByText('has no conflict copy in the folder').waitFor();
  expect(await page.getByText('stays in the folder').count()).toBe(0);
});

it('shows the edited text of a file that another computer has deleted', async () => {
  const [eu, us] = [createReplica('deleted', 'eu'), createReplica('deleted', 'us')];
  writeFileSync(eu.at('plan'), 'first');
  writeFileSync(eu.at('kept'), 'kept');
  for (const replica of [eu, us]) await replica.sync();
  rmSync(eu.at('plan'));
  writeFileSync(us.at('plan'), 'the edited text');
  for (const replica of [eu, us, eu]) await replica.sync();
  const page = await open(eu.folder);
  await page.getByRole('link', { name: 'resolve 1 conflict' }).click();
  expect(await page.locator('pre.left').innerText()).toBe('the edited text');
  expect(readFileSync(eu.at('plan'), 'utf8')).toBe('the edited text');
});

it('gives advice that works if a directory has replaced the file to restore', async () => {
  const { at, folder, sync } = createReplica('replaced', 'eu');
  writeFileSync(at('plan'), 'first');
  await sync();
  rmSync(at('plan'));
  mkdirSync(at('plan'));
  await sync();
  const page = await open(folder);
  await page.getByRole('link', { name: 'Versions' }).click();
  await page.getByRole('button', { name: 'Restore plan' }).click();
  await page.getByText('the folder plan is in the way; rename or move it, and restore again').waitFor();
  renameSync(at('plan'), at('plans'));
  await page.getByRole('button', { name: 'Restore plan' }).click();
  await page.getByText('1 file restored').waitFor();
  expect(readFileSync(at('plan'), 'utf8')).toBe('first');
});

it('a computer that is cut off says why, and does not list the others as connected', async () => {
  const relay = await relayTo(server.url);
  onTestFinished(() => relay.close());
  const [eu, us] = [createReplica('cut', 'eu', relay.url), createReplica('cut', 'us')];
  for (const replica of [us, eu]) await replica.sync();
  for (const replica of [us, eu]) replica.start();
  const page = await open(eu.folder);
  const row = page.locator('[data-region="us"]');
  await row.getByText('connected').waitFor();
  const reconnect = relay.cut();
  await page.getByText('the connection was closed before the server answered').waitFor();
  expect(await row.innerText()).toMatch(/not seen for .*As of/s);
  reconnect();
  await row.getByText('connected').waitFor();
});
