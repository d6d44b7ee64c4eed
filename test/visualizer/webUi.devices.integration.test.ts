/** The web UI in a real browser, watching a device that runs outside `up` behind a limited link. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { askVerb } from '../../bus/askVerb.ts';
import type { Bus } from '../../bus/bus.ts';
import { connectAsOperator, createSharedCli, epochOf } from '../support/cli.ts';
import type { Relay } from '../support/faults/relay.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { startRemoteDevice } from '../support/web/remoteDevice.ts';
import { browserTimeoutMs, visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
const dir = (): string => join(cli.root, 'site');
let browser: Browser;
let relay: Relay;
let address: string;
let operator: Bus;

const meterHistory = async () => (await askVerb(operator, 'device-1', 'actor.history', { id: 'device-1/meter' })).steps;

beforeAll(async () => {
  requireNatsServer();
  [browser, { relay, address }] = await Promise.all([openBrowser(), startRemoteDevice(cli)]);
  const { nats } = JSON.parse(readFileSync(join(dir(), 'isochron.json'), 'utf8'));
  operator = await connectAsOperator(dir(), nats.url, 'site');
  await vi.waitFor(async () => expect((await meterHistory()).length).toBeGreaterThan(49), {
    timeout: browserTimeoutMs,
    interval: 500,
  });
});
afterAll(() => Promise.all([browser?.close(), operator?.drain()]));

const limitLink = (kbit: number, roundTripMs: number): void => {
  for (const end of [relay.slow(roundTripMs / 2), relay.narrow(kbit / 8, 1_400)]) onTestFinished(() => void end());
};

const open = async (url: string): Promise<Page> => {
  const page = await visit(browser, url);
  onTestFinished(() => page.close());
  return page;
};

const openChart = async (actor: string): Promise<Page> => {
  const page = await open(`${address}&view=actors&actor=device-1/${actor}`);
  await page.locator('[data-state][data-active]').first().waitFor();
  return page;
};

it('shows the live events of a device on a fast link', async () => {
  const page = await openChart('epoch');
  await page.getByRole('button', { name: /^Live/ }).waitFor();
  const shownSteps = async () => Number(await page.getByRole('slider').getAttribute('max')) + 1;
  const loadedSteps = await shownSteps();
  await expect.poll(shownSteps).toBeGreaterThan(loadedSteps);
});

it('shows the effect of a command in the row of a healthy device, whose figures are otherwise reused', async () => {
  const viz = cli.start(['viz', '--operator', '--json', '--dir', dir()]);
  const page = await open(`${(await viz.line('console')).console}&view=actors`);
  await page.getByLabel('Filter actors').fill('meter');
  const row = page.locator('[data-actor="device-1/meter"]');
  for (const restarts of [1, 2]) {
    await row.getByRole('button', { name: 'Control device-1/meter' }).click();
    await page.getByRole('dialog').getByRole('button', { name: 'Kill' }).click();
    await row.locator('.restarts').getByText(String(restarts), { exact: true }).waitFor();
    const tree = JSON.stringify(await askVerb(operator, 'device-1', 'supervisor.tree', {}));
    expect(tree).toMatch(new RegExp(`"id":"device-1/meter"[^}]*"restarts":${restarts}`));
  }
});

it.each([
  [512, 100],
  [128, 200],
  [32, 100],
])(
  'at %i kbit/s and %i ms, a busy statechart appears and changes, and the device stays reachable',
  async (kbit, ms) => {
    limitLink(kbit, ms);
    const [startMs, startBytes] = [Date.now(), relay.bytesFromClients];
    const page = await openChart('meter');
    await page.getByRole('button', { name: /^Polled/ }).waitFor();
    const context = page.getByRole('region', { name: 'Context' });
    for (let change = 0; change < 2; change++) {
      const shown = await context.innerText();
      await expect.poll(() => context.innerText(), { timeout: browserTimeoutMs }).not.toBe(shown);
      await epochOf(operator, 'device-1');
    }
    // Opening the page may fill the link for a few seconds.
    expect(relay.bytesFromClients - startBytes).toBeLessThan((kbit / 8) * (0.1 * (Date.now() - startMs) + 4_000));
    await page.close();
    await epochOf(operator, 'device-1');
  },
);
