/** What an address of the web UI permits, and what an open tab says when it loses its data. */
// @module-tag slow
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createMachine } from 'xstate';
import { actor, createSystem, defineActor, keyed } from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { type PlainServer, startJetStream } from '../support/servers/jetStreamServer.ts';
import { reservePort } from '../support/servers/ports.ts';
import { openBrowser } from '../support/web/browser.ts';
import { openTab } from '../support/web/tab.ts';
import { expectAccessible, visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
let server: PlainServer;

beforeAll(async () => {
  [browser, server] = await Promise.all([openBrowser(), startJetStream(join(cli.root, 'nats'))]);
});
afterAll(() => Promise.all([browser?.close(), server?.down()]));

const machine = createMachine({
  initial: 'placed',
  states: { placed: { on: { pay: 'paid' } }, paid: { on: { refund: 'placed' } } },
});
const order = defineActor({ name: 'order', machine, operable: ['pay'] });
const invoice = defineActor({ name: 'invoice', machine, durable: { version: 1 } });

const startShop = async () => {
  const children = [actor(order), keyed(invoice)];
  const system = await createSystem({ name: 'shop', namespace: '', nats: { servers: server.url }, children });
  onTestFinished(async () => void (await system.stop()));
  return system;
};

const startViz = async (...options: readonly string[]) => {
  const viz = cli.start(['viz', '--nats', server.url, '--json', ...options]);
  const stop = async (): Promise<void> => {
    viz.signal('SIGINT');
    await viz.ended;
  };
  onTestFinished(stop);
  return { address: String((await viz.line('console')).console), stop };
};

const waitForState = (page: Page, state: string): Promise<void> =>
  page.locator(`main:not(.old) [data-state="${state}"][data-active]`).waitFor();

const openOrder = async (address: string): Promise<Page> => {
  const page = await visit(browser, `${address}&view=actors&actor=shop/order`);
  onTestFinished(() => page.close());
  await waitForState(page, 'placed');
  return page;
};

const payment = { id: 'shop/order', event: { type: 'pay' } };

it("a viewer's address stays read-only when it is edited, and says how to get control", async () => {
  const system = await startShop();
  const { address } = await startViz('--port', '0');
  const edited = address.replace('#viewer', '#operator');
  const page = await openOrder(edited);
  await page.getByRole('button', { name: 'Send event' }).click();
  await page.getByLabel('Event', { exact: true }).selectOption('pay');
  expect(await page.locator('form .note').innerText()).toMatch(/read-only.*isochron viz with --operator/);
  expect(await page.getByRole('button', { name: 'Send', exact: true }).isDisabled()).toBe(true);
  await page.getByRole('button', { name: 'viewer' }).click();
  await expectAccessible(page, 'role');
  expect(await (await openTab(edited)).ask('shop', 'actor.send', payment)).toBe('BUS_DENIED');
  expect((await system.actor(order).snapshot()).value).toBe('placed');

  const operator = await openTab((await startViz('--port', '0', '--operator')).address);
  await operator.ask('shop', 'actor.send', payment);
  await waitForState(page, 'paid');
});

it('an address ends with its process, and its tab gains nothing from the next server on that port', async () => {
  const system = await startShop();
  const port = String(await reservePort());
  let viz = await startViz('--port', port, '--operator');
  for (let round = 0; round < 2; round++) {
    const { address } = viz;
    const page = await openOrder(address);
    await viz.stop();
    await page.getByText(/connection to the web UI server was lost.*run isochron viz.*--operator/).waitFor();
    viz = await startViz('--port', port, '--operator');
    await page.getByText(/^This address has expired.*run isochron viz.*--operator/).waitFor();
    await expect(openTab(address)).rejects.toThrow('403');
    await page.reload();
    await page.getByText(/^This address has expired/).waitFor();
  }
  expect((await system.actor(order).snapshot()).value).toBe('placed');
});

it('says that an application has stopped, and follows it when it starts again', async () => {
  let system = await startShop();
  const page = await openOrder((await startViz('--port', '0')).address);
  for (let round = 0; round < 2; round++) {
    await system.stop();
    await page.getByText(/^The application has stopped.*The data shown is/).waitFor();
    system = await startShop();
    await waitForState(page, 'placed');
    expect(await page.locator('.banner').count()).toBe(0);
  }
});

it('says that the NATS server is unreachable, and receives steps again when it is back', async () => {
  const system = await startShop();
  const page = await openOrder((await startViz('--port', '0')).address);
  for (const [type, state] of [
    ['pay', 'paid'],
    ['refund', 'placed'],
  ] as const) {
    await server.down();
    await page.getByText(/^The application cannot be reached: /).waitFor();
    await server.up();
    await page.locator('.banner').waitFor({ state: 'detached' });
    system.actor(order).send({ type });
    await waitForState(page, state);
  }
});

it('shows no count for a list that cannot be read', async () => {
  const system = await startShop();
  const page = await visit(browser, `${(await startViz('--port', '0')).address}&view=actors&actor=shop/invoice`);
  onTestFinished(() => page.close());
  await page.getByText('0 actors').waitFor();
  await system.stop();
  await page.getByRole('alert').nth(1).waitFor();
  expect(await page.getByRole('main').innerText()).not.toMatch(/\b0 (dead letters|actors)|\(0\)|No actors/);
});

it('tells an expired tab how to get control again, and mentions no request that the user did not make', async () => {
  await startShop();
  const viz = await startViz('--port', '0', '--operator');
  const page = await visit(browser, `${viz.address}&view=actors&actor=shop/invoice`);
  onTestFinished(() => page.close());
  await page.getByText('0 actors').waitFor();
  await viz.stop();
  await page.getByText(/dead letters could not be read.*not connected/).waitFor();
  expect.soft(await page.getByRole('main').innerText()).not.toContain('nothing was sent');
  expect(await page.getByText(/this address has expired/).innerText()).toContain('--operator');
});
