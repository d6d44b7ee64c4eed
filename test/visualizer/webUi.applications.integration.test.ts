/** The web UI for supervised applications with many actors, or with awkward dead letters. */
// @module-tag slow
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { createMachine, fromPromise } from 'xstate';
import { actor, createSystem, defineActor, defineSupervisor, keyed } from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { type PlainServer, startJetStream } from '../support/servers/jetStreamServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { expectAccessible, visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
let server: PlainServer;

beforeAll(async () => {
  [browser, server] = await Promise.all([openBrowser(), startJetStream(join(cli.root, 'nats'))]);
});
afterAll(() => Promise.all([browser?.close(), server?.down()]));

/** Opens a view of the applications that are running now. */
const open = async (view: string): Promise<Page> => {
  const viz = cli.start(['viz', '--nats', server.url, '--operator', '--port', '0', '--json']);
  return visit(browser, `${(await viz.line('console')).console}&view=${view}`);
};

const failWith = (message: string) => (): never => {
  throw new Error(message);
};

it('keeps a tree of 2,000 actors small, and shows a crash anywhere in it', async () => {
  const machine = createMachine({
    initial: 'idle',
    states: { idle: { on: { jam: { actions: failWith('seized') } } } },
  });
  const pump = defineActor({ name: 'pump', machine });
  const children = Array.from({ length: 2_000 }, (_, i) => actor(pump, { name: `pump-${i}` }));
  const tree = defineSupervisor({ name: 'plant', strategy: 'one_for_one', children });
  const system = await createSystem({ name: 'plant', nats: { servers: server.url }, tree });
  const page = await open('actors');
  await page.getByRole('link', { name: 'plant', exact: true }).click();
  await page.getByRole('button', { name: '1,988 more all idle' }).waitFor();
  system.actor(pump, 'pump-1500').send({ type: 'jam' });
  await page.locator('[data-branch="plant/pump-1500"]', { hasText: 'crashed' }).waitFor();
  await page.getByRole('button', { name: /^pump-1500 .*seized/ }).click();
  await page.getByLabel('If it crashed now').getByText('pump-1500').waitFor();
  await expectAccessible(page, 'tree');
  await page.getByRole('button', { name: '1,987 more' }).click();
  await page.locator('[data-branch="plant/pump-12"]').waitFor();
  // Cards far outside the pane are rendered only when they are scrolled into view.
  expect(await page.locator('[data-branch]').count()).toBeLessThan(50);
  await page.mouse.wheel(0, 5_000);
  await page.getByRole('button', { name: '1,937 more' }).waitFor();
  await page.getByLabel('Filter the tree').fill('pump-1999');
  await page.locator('[data-branch="plant/pump-1999"]').waitFor();
  await Promise.all([page.close(), system.stop()]);
});

it('shows the error and the Retry button of a dead letter with a long key and event', async () => {
  const type = `payment.provider.${'callback.'.repeat(8)}received`;
  const machine = createMachine({ on: { [type]: { actions: failWith('the card was declined') } } });
  const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
  const system = await createSystem({
    name: 'shop',
    namespace: '',
    nats: { servers: server.url },
    children: [keyed(order)],
  });
  const ref = system.actor(order, `tenant-${'0123456789'.repeat(10)}`);
  await expect(ref.send({ type, note: 'x'.repeat(500) })).rejects.toThrow('crashed');
  const page = await open('actors&actor=shop/order');
  for (const width of [1_400, 390]) {
    await page.setViewportSize({ width, height: 900 });
    for (const target of [
      page.getByRole('button', { name: /^Retry/ }),
      page.getByText('crashed the card was declined'),
    ]) {
      const { x = Number.NaN, width: targetWidth = 0 } = (await target.boundingBox()) ?? {};
      expect(targetWidth).toBeGreaterThan(40);
      expect(x + targetWidth).toBeLessThanOrEqual(width);
    }
  }
  await expectAccessible(page, 'dead letters');
  await page.getByRole('button', { name: /^Retry/ }).click();
  await page.getByRole('dialog').getByRole('button', { name: 'Retry' }).click();
  await page.getByText('failed again').waitFor();
  await Promise.all([page.close(), system.stop()]);
});

it('keeps the state and the prediction visible next to a long error', async () => {
  const machine = createMachine({
    initial: 'idle',
    states: { idle: { on: { jam: { actions: failWith('long message '.repeat(30)) } } } },
  });
  const press = defineActor({ name: 'press', machine });
  const system = await createSystem({ name: 'mill', nats: { servers: server.url }, children: [actor(press)] });
  system.actor(press).send({ type: 'jam' });
  const page = await open('actors');
  await page.setViewportSize({ width: 1_280, height: 720 });
  const state = page.locator('td.state', { hasText: 'long message' }).getByTitle('idle', { exact: true });
  expect((await state.boundingBox())?.width).toBeGreaterThan(20);
  await page.getByRole('link', { name: 'mill', exact: true }).click();
  await page.locator('[data-branch="mill/press"]').click();
  const bottomOf = async (label: string): Promise<number> => {
    const { y = Number.NaN, height = 0 } = (await page.getByLabel(label, { exact: true }).boundingBox()) ?? {};
    return y + height;
  };
  expect(await bottomOf('If it crashed now')).toBeLessThanOrEqual(await bottomOf('Details'));
  await Promise.all([page.close(), system.stop()]);
});

it('shows the stack of a crash in the steps, the supervision tree and the dead letters', async () => {
  const readRate = (): never => {
    throw new TypeError('no <b>rate</b>', { cause: new Error('the certificate has expired') });
  };
  const poller = defineActor({ name: 'poller', machine: createMachine({ on: { poll: { actions: readRate } } }) });
  const states = { idle: { on: { pay: 'paying' } }, paying: { invoke: { src: fromPromise(async () => readRate()) } } };
  const bill = defineActor({
    name: 'bill',
    machine: createMachine({ initial: 'idle', states }),
    durable: { version: 1 },
    restore: { idempotent: [] },
  });
  const tree = defineSupervisor({ name: 'bank', strategy: 'one_for_one', children: [actor(poller), keyed(bill)] });
  const system = await createSystem({ name: 'bank', namespace: '', nats: { servers: server.url }, tree });
  system.actor(poller).send({ type: 'poll' });
  await system.actor(bill, 'A 7').send({ type: 'pay' });
  const page = await open('actors&actor=bank/poller');
  const stack = page.locator('pre', {
    hasText: /^TypeError: no <b>rate<\/b>\s+at .*readRate.*Caused by: Error: the cert/s,
  });
  const expectStack = async (name: string): Promise<void> => {
    await stack.waitFor();
    await expectAccessible(page, name);
  };
  const show = (id: string) => page.goto(page.url().replace(/actor=[^&]*/, `actor=${id}`));
  await page
    .locator('[data-step]')
    .getByRole('button', { name: /TypeError/ })
    .click();
  await expectStack('recorded');
  await show('bank');
  await page.getByRole('button', { name: /^poller .*no <b>rate/ }).click();
  await page.getByText('Stack trace').click();
  await expectStack('exit');
  await show('bank/bill');
  await page.getByText('1 with abandoned work').waitFor();
  await page.getByText('Stack trace').click();
  await expectStack('letter');
  await Promise.all([page.close(), system.stop()]);
});
