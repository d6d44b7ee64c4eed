/** The web UI's key, lane and dead-letter screens stay open and correct while processes on NATS are killed. */
// @module-tag slow
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { expect, it, onTestFinished } from 'vitest';
import { createCli } from '../support/cli.ts';
import { forkService } from '../support/durable/journalServices.ts';
import { root } from '../support/repository.ts';
import { startJetStream } from '../support/servers/jetStreamServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { browserTimeoutMs, visit } from '../support/web/visitor.ts';

const script = new URL('../support/web/shopService.mjs', import.meta.url);
const patient = { timeout: browserTimeoutMs };

const button = (page: Page, name: string | RegExp) => page.getByRole('button', { name, exact: true });
const answer = (page: Page, name: string) => page.getByRole('dialog').getByRole('button', { name }).click();
const kill = async ({ child, exited }: Awaited<ReturnType<typeof forkService>>): Promise<void> => {
  child.kill('SIGKILL');
  await exited;
};

/** Starts a worker that owns everything, with a paid order, a dead letter and a paused lane, and a client named `web`. */
const startShop = async () => {
  const cli = createCli();
  const [browser, server] = await Promise.all([openBrowser(), startJetStream(join(cli.root, 'nats'))]);
  onTestFinished(() => server.down());
  const journal = join(cli.root, 'journal');
  writeFileSync(journal, '');
  const start = (name: string, role = 'worker') =>
    forkService(script, root, name, { SERVICE_SERVERS: server.url, SERVICE_JOURNAL: journal, SERVICE_ROLE: role });
  const worker = await start('worker', 'broken');
  const web = await start('web', 'client');
  for (const [key, type] of [
    ['A', 'pay'],
    ['B', 'pay'],
    ['B', 'refund'],
  ])
    await web.call('send', key, type);
  const viz = cli.start(['viz', '--nats', server.url, '--operator', '--port', '0', '--json']);
  const address = String((await viz.line('console')).console);
  onTestFinished(() => browser.close());
  const open = (id: string) => visit(browser, `${address}&view=actors&actor=${id}`);
  const readJournal = () => readFileSync(journal, 'utf8').split('\n').slice(0, -1).sort();
  /** Opens the screens through one process, and pauses the lane with a job in it. */
  const openScreens = async (name: string) => {
    const [keys, key, lane] = [await open(`${name}/order`), await open(`${name}/order/A`), await open(`${name}/hook`)];
    await keys.getByText('1 dead letter').waitFor();
    await button(key, 'Send event').click();
    await key.getByLabel('Event', { exact: true }).selectOption('ship');
    await lane.getByRole('searchbox', { name: 'Lane' }).fill('acme');
    await button(lane, 'Pause').click();
    await button(lane, 'Resume').waitFor();
    await web.call('submit', 'first');
    await lane.getByText('1 waiting, 0 running').waitFor();
    return { keys, key, lane };
  };
  /** Uses each screen without reloading it, and compares the results with the store. */
  const expectWorking = async ({ keys, key, lane }: Awaited<ReturnType<typeof openScreens>>): Promise<void> => {
    await expect.poll(() => web.call('laneStatus'), patient).toMatchObject({ isPaused: true, waiting: 1 });
    await web.call('submit', 'second');
    await lane.getByText('2 waiting, 0 running').waitFor();
    expect(readJournal()).toEqual([]);
    await button(lane, 'Resume').click();
    await expect.poll(() => lane.getByRole('cell', { name: 'done', exact: true }).count(), patient).toBe(2);

    // These requests return once both keys have an owner again.
    await expect.poll(() => web.call('send', 'A', 'pay'), patient).toBeUndefined();
    await expect.poll(() => web.call('send', 'B', 'pay'), patient).toBeUndefined();
    await button(key, 'Send').click();
    await key.locator('[data-state="shipped"][data-active]').waitFor();
    await button(keys, 'Retry refund for B').click();
    await answer(keys, 'Retry');
    await keys.getByRole('row', { name: /^A shipped/ }).waitFor();
    await keys.getByRole('row', { name: /^B refunded/ }).waitFor();
    await keys.getByText('0 dead letters').waitFor();

    expect([await web.call('stateOf', 'A'), await web.call('stateOf', 'B')]).toEqual(['shipped', 'refunded']);
    expect(await web.call('countDeadLetters')).toBe(0);
    expect(readJournal()).toEqual(['first', 'refund', 'second']);
    for (const page of [keys, key, lane]) await expect.poll(() => page.getByRole('alert').allInnerTexts()).toEqual([]);
  };
  return { start, worker, openScreens, expectWorking };
};

it('keeps working through a surviving process when the owner is killed', async () => {
  const { start, worker, openScreens, expectWorking } = await startShop();
  const screens = await openScreens('web');
  await kill(worker);
  await screens.lane.getByRole('row', { name: /^first acme working/ }).waitFor();
  await start('successor');
  await expectWorking(screens);
});

it('says that its own process is gone, and continues when that is back', async () => {
  const { start, worker, openScreens, expectWorking } = await startShop();
  const screens = await openScreens('worker');
  await kill(worker);
  await screens.keys.getByText('The actors could not be read').waitFor();
  await screens.lane.getByText('Its status could not be read').waitFor();
  await button(screens.key, /^Not live/).waitFor();
  await start('worker');
  await expectWorking(screens);
});
