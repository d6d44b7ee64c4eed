/** The Cluster view and the supervision trees keep showing failures as they happened. */
// @module-tag slow
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { flattenTree } from '../../runtime/observability/health.ts';
import { connectAsOperator, createSharedCli } from '../support/cli.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { until } from '../support/until.ts';
import { openBrowser } from '../support/web/browser.ts';
import { visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
let operator: Bus;
let address: string;
let dir: string;

beforeAll(async () => {
  requireNatsServer();
  const [opened, ready] = await Promise.all([openBrowser(), cli.start(['up', '--json']).line('ready')]);
  [browser, address, dir] = [opened, String(ready.console), String(ready.dir)];
  operator = await connectAsOperator(dir, String(ready.nats));
});
afterAll(() => Promise.all([browser?.close(), operator?.drain()]));

const control = (command: 'kill' | 'restart' | 'stop', id: string) =>
  askVerb(operator, id.split('/')[0]!, `supervisor.${command}`, { id, by: 'alice' });
const whenRunning = (id: string, afterIncarnation = 0) =>
  until(`${id} to run`, async () =>
    flattenTree(await askVerb(operator, id.split('/')[0]!, 'supervisor.tree', {})).find(
      (child) => child.id === id && child.status === 'running' && child.incarnation > afterIncarnation,
    ),
  );

it('breaks no line inside a node name', async () => {
  const page = await visit(browser, address);
  await page.setViewportSize({ width: 1_200, height: 720 });
  await page.locator('tr[data-node="device-1"]', { hasText: 'following' }).waitFor();
  const lineCounts = `[...document.querySelectorAll('tr[data-node] *')]
    .flatMap((element) => [...element.childNodes].filter((node) => /validator-\\d/.test(node.nodeValue)))
    .map((node) => {
      const range = document.createRange();
      range.setStart(node, node.nodeValue.indexOf('validator-'));
      range.setEnd(node, node.nodeValue.trimEnd().length);
      return range.getClientRects().length;
    })`;
  expect(new Set(await page.evaluate<number[]>(lineCounts))).toEqual(new Set([1]));
  await page.close();
});

it('reports an escalation as an event and a warning, and keeps counting restarts', async () => {
  const page = await visit(browser, address);
  const restarts = page.locator('tr[data-node="validator-1"] [title^="Process restarts"]');
  await restarts.waitFor();
  // A slow machine can miss the supervisor's period. The restart then resets the backoff for another attempt.
  await until('the escalation', async () => {
    await control('restart', 'validator-1/time');
    for (let kills = 0; kills < 6; kills++) {
      await whenRunning('validator-1/beacon');
      await control('kill', 'validator-1/beacon');
    }
    await whenRunning('validator-1/beacon');
    return (await whenRunning('validator-1/time')).restarts > 0 || undefined;
  });
  const text = 'validator-1/time escalated a failure of validator-1/beacon: killed manually by alice';
  await page.getByRole('region', { name: 'Warnings' }).getByText(text).waitFor();
  await page.getByRole('region', { name: 'Events' }).getByText(text).waitFor();
  await expect.poll(async () => Number(await restarts.innerText())).toBeGreaterThanOrEqual(6);
  await expect.poll(async () => (await cli.call('status', '--dir', dir)).stdout).toContain(text);
  await page.close();
});

it('keeps the cause of a kill after a restart and a stop, and the selection after a reload', async () => {
  const id = 'device-1/resync';
  const page = await visit(browser, `${address}&view=actors&actor=device-1`);
  const { incarnation } = await whenRunning(id);
  await control('kill', id);
  await whenRunning(id, incarnation);
  await control('restart', id);
  await control('stop', id);
  const crash = page.getByLabel('The last crash of each child').getByRole('button', { name: 'resync' });
  await crash.filter({ hasText: 'stopped' }).waitFor();
  expect(await crash.innerText()).toMatch(/crashed .* ago, now stopped\s+killed manually by alice/);
  await crash.click();
  await page.waitForURL(/selected=device-1\/resync/);
  await page.reload();
  await page.locator(`[data-branch="${id}"][aria-pressed="true"]`).waitFor();
  await page.close();
});

it('says that a linked node is not a member', async () => {
  expect(await cli.call('membership', 'remove', 'device-1', '--yes', '--dir', dir)).toMatchObject({ code: 0 });
  for (const id of ['device-1', 'device-1/epoch']) {
    const page = await visit(browser, `${address}&view=actors&actor=${id}`);
    await page.getByText('device-1 is not a member of this cluster').waitFor();
    await page.close();
  }
});
