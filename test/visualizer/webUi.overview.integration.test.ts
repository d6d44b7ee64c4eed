/** The overview and the sequence diagram in a real browser, while the membership changes. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createSharedCli } from '../support/cli.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
let address: string;
let dir: string;

beforeAll(async () => {
  requireNatsServer();
  const [opened, ready] = await Promise.all([openBrowser(), cli.start(['up', '--json']).line('ready')]);
  [browser, address, dir] = [opened, String(ready.console), String(ready.dir)];
});
afterAll(() => browser?.close());

const changeMembers = async (...args: string[]): Promise<void> =>
  expect(await cli.call('membership', ...args, '--dir', dir)).toMatchObject({ code: 0 });

it('keeps the timeline inside its panel beside the longest node name', async () => {
  const name = 'warehouse-north-loading-dock-012';
  await changeMembers('add', name, '--role', 'device');
  const page = await visit(browser, address);
  const track = page.locator(`tr[data-node="${name}"] .track`);
  const [inner, outer] = [await track.boundingBox(), await page.getByRole('region', { name: 'Nodes' }).boundingBox()];
  expect(page.viewportSize()?.width).toBe(1_280);
  expect(inner!.x + inner!.width).toBeLessThanOrEqual(outer!.x + outer!.width);
  await page.close();
});

it('keeps the recorded messages of a removed validator in its own lane, and lists the removal', async () => {
  const page = await visit(browser, `${address}&view=sequence`);
  const rows = page.locator('[data-row="routine"]', { hasText: 'from validator-2' });
  await rows
    .getByText(/\d+ heartbeats.* in /)
    .first()
    .waitFor();
  const startNote = page.locator('[data-row="note"] time').last();
  const recordedFrom = await startNote.innerText();
  // Unlocking the membership editor must not restart the recording.
  await page.getByRole('link', { name: 'Members' }).click();
  await page.getByRole('button', { name: 'Change members' }).click();
  await page.getByLabel('Admin bundle').fill(readFileSync(join(dir, 'admin-bundle.txt'), 'utf8'));
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.getByLabel('Add a node').waitFor();
  await page.getByRole('link', { name: 'Sequence' }).click();
  await rows
    .getByText(/\d+ heartbeats.* in /)
    .first()
    .waitFor();
  expect(await startNote.innerText()).toBe(recordedFrom);

  await changeMembers('remove', 'validator-2', '--yes');
  const lane = await page.getByLabel('Lanes').getByText('validator-2 (not a member)').boundingBox();
  const origin = await rows.locator('.origin').last().boundingBox();
  expect(origin!.x + origin!.width / 2).toBeCloseTo(lane!.x + lane!.width / 2, -1);
  await page.getByRole('link', { name: 'Cluster' }).click();
  await page.getByText('validator-2 was removed from the membership').waitFor();
  await page.close();
});
