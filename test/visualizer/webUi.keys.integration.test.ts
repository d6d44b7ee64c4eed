/** The web UI's lists of keyed actors, jobs and dead letters, and the page of a keyed actor. */
// @module-tag slow
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { assign, createMachine, fromPromise } from 'xstate';
import { createSystem, defineActor, defineJob, jobs, keyed } from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { type PlainServer, startJetStream } from '../support/servers/jetStreamServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { expectAccessible, visit } from '../support/web/visitor.ts';

/** The gateways that work. An event or task that needs another one fails. */
const gateways = new Set<string>();
const callGateway = (name: string): void => {
  if (!gateways.has(name)) throw new Error(`the gateway ${name} is down`);
};

const machine = createMachine({
  initial: 'placed',
  states: {
    placed: {
      on: { note: { actions: ({ event }) => event.via && callGateway(event.via) }, pay: 'paying', cancel: 'cancelled' },
    },
    paying: { invoke: { src: fromPromise(async () => callGateway('bank')), onDone: 'paid' } },
    paid: {},
    cancelled: {},
  },
});
const options = { machine, durable: { version: 1 }, restore: { idempotent: [] }, operable: ['cancel'] } as const;
const order = defineActor({ name: 'order', ...options });
const invoice = defineActor({ name: 'invoice', ...options });
const refund = defineActor({ name: 'refund', ...options });
const parcel = defineActor({ name: 'parcel', ...options });
const cart = defineActor({
  name: 'cart',
  machine: createMachine({
    context: { total: 5, coupon: undefined as string | undefined },
    on: { add: { actions: assign({ coupon: ({ event }) => event.coupon }) } },
  }),
  durable: { version: 1, index: ['total', 'coupon'] },
});
const untilAborted = (_: unknown, signal: AbortSignal) =>
  new Promise((resolve) => signal.addEventListener('abort', resolve));
const mail = defineJob({ name: 'mail', run: untilAborted });
let finishFax = (): void => {};
const fax = defineJob({ name: 'fax', run: () => new Promise<void>((resolve) => (finishFax = resolve)) });
const hook = defineJob({ name: 'hook', run: async (gateway: string) => callGateway(gateway) });
const call = defineJob({ name: 'call', run: async (gateway: string) => callGateway(gateway) });

const startShop = (servers: string) => {
  const pool = { workers: 1, isolation: 'inline', keepMs: 3_600_000 } as const;
  const children = [
    keyed(order, { historyMs: 3_600_000 }),
    keyed(invoice),
    keyed(refund),
    keyed(parcel),
    keyed(cart),
    jobs(mail, pool),
    jobs(fax, pool),
    jobs(hook, { ...pool, lanes: { concurrency: 1 } }),
    jobs(call, { ...pool, lanes: { concurrency: 1 } }),
  ];
  return createSystem({ name: 'shop', namespace: '', nats: { servers }, children });
};

const cli = createSharedCli();
let browser: Browser;
let server: PlainServer;
let system: Awaited<ReturnType<typeof startShop>>;
let address: string;

const numbered = (prefix: string, count: number): readonly string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}-${String(i).padStart(4, '0')}`);

beforeAll(async () => {
  [browser, server] = await Promise.all([openBrowser(), startJetStream(join(cli.root, 'nats'))]);
  system = await startShop(server.url);
  await Promise.all(numbered('A', 350).map((key) => system.actor(order, key).send({ type: 'note' })));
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
const answer = (page: Page, name: string) =>
  page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
const expectKeys = (page: Page, keys: readonly string[]) =>
  expect.poll(() => page.getByRole('rowheader').allInnerTexts(), { timeout: 30_000 }).toEqual(keys);

it('opens the only match on Enter, and never a key without an actor', async () => {
  const page = await open('order');
  const search = page.getByLabel('Key', { exact: true });
  await search.fill('B-7');
  await search.press('Enter');
  await page.getByText('No actors match').waitFor();
  await search.fill('0010');
  await search.press('Enter');
  await page.getByRole('heading', { name: 'shop/order/A-0010' }).waitFor();
});

it('says that a key does not exist, and follows its creation and deletion', async () => {
  const page = await open('order/B-1');
  await page.getByText('B-1 does not exist').waitFor();
  expect(await button(page, /Live|Send/).count()).toBe(0);
  expect(await system.keys(order, { search: 'B-1' })).toMatchObject({ total: 0 });
  await expectAccessible(page, 'missing key');
  await system.actor(order, 'B-1').send({ type: 'note' });
  await button(page, /^Live/).waitFor();
  await system.forget(order, 'B-1');
  await page.getByText('B-1 no longer exists').waitFor();
  expect(await button(page, /Live|Send/).count()).toBe(0);
});

it('labels each page with its own rows after a double click on Next', async () => {
  const page = await open('order');
  // Both clicks happen before any reply can arrive.
  await button(page, 'Next').evaluate((next: { click(): void }) => [next.click(), next.click()]);
  await page.getByText('101–200').waitFor();
  await expectKeys(page, numbered('A', 200).slice(100));
  await button(page, 'Next').click();
  await page.getByText('201–300').waitFor();
  await expectKeys(page, numbered('A', 300).slice(200));
});

it('restores the page, the search and the filters on going back', async () => {
  const page = await open('order');
  await page.getByLabel('Key', { exact: true }).fill('A-0');
  await button(page, /^placed/).click();
  await page.getByLabel('Status', { exact: true }).selectOption('active');
  await button(page, 'Next').click();
  await page.getByRole('link', { name: 'A-0150' }).click();
  await button(page, /^Live/).waitFor();
  await page.goBack();
  await expectKeys(page, numbered('A', 200).slice(100));
  expect(await page.getByLabel('Key', { exact: true }).inputValue()).toBe('A-0');
  expect(await page.getByLabel('Status', { exact: true }).inputValue()).toBe('active');
  expect(await button(page, /^placed/).getAttribute('aria-pressed')).toBe('true');
});

it('says how many steps of a history it leaves out', async () => {
  await Promise.all(numbered('note', 249).map(() => system.actor(order, 'A-0001').send({ type: 'note' })));
  const page = await open('order/A-0001');
  // The history consists of the start and 250 events.
  await page.getByText('51 earlier steps not shown').waitFor();
  await page.getByText('200 steps').waitFor();
});

it('pages and searches dead letters, and retries exactly the matching ones', async () => {
  const fail = (key: string, via: string) => system.actor(invoice, key).request({ type: 'note', via });
  await Promise.all(numbered('north', 101).map((key) => fail(key, 'north')));
  await Promise.all([fail('south-1', 'south'), fail('south-2', 'south'), fail('south-3', 'west')]);
  const overview = await visit(browser, `${address}&view=actors`);
  await overview.getByText('undelivered or failed events').click();
  await overview.getByText('54 dead letters not shown').waitFor();
  await overview.close();

  const page = await open('invoice');
  const letters = page.getByRole('region', { name: 'Dead letters' });
  await letters.getByText('104 dead letters').waitFor();
  await letters.getByRole('button', { name: 'Next' }).click();
  await letters.getByText('101–104').waitFor();
  await letters.getByRole('link', { name: 'south-3' }).waitFor();

  gateways.add('north').add('south');
  await letters.getByRole('searchbox').fill('SOUTH');
  await letters.getByText('3 matching dead letters').waitFor();
  await button(page, 'Retry all').dblclick();
  await page.getByRole('dialog').getByText('Retry 3 matching dead letters?').waitFor();
  await answer(page, 'Retry all');
  await letters.getByText('Retried 3 of 3: 2 dead letters handled, 1 failed again').waitFor();
  await letters.getByText(/for south-1: it was handled/).waitFor();
  await letters.getByText(/for south-3: it failed again.*the gateway west is down/).waitFor();
  await expectAccessible(page, 'results');
  const stored = await system.deadLettersOf(invoice).list({ limit: 200 });
  expect(stored.letters.map(({ key }) => key).sort()).toEqual([...numbered('north', 101), 'south-3']);
  await letters.getByRole('searchbox').fill('north');
  expect(await letters.getByRole('log').count()).toBe(0);
});

it('returns to the first page when a later one becomes empty', async () => {
  const fail = (key: string, via: string) => system.actor(parcel, key).request({ type: 'note', via });
  await Promise.all(numbered('depot', 100).map((key) => fail(key, 'depot')));
  await fail('last', 'depot');
  const page = await open('parcel');
  const letters = page.getByRole('region', { name: 'Dead letters' });
  await letters.getByRole('button', { name: 'Next' }).click();
  await button(page, 'Discard note for last').click();
  await answer(page, 'Discard');
  await letters.getByRole('link', { name: 'depot-0000' }).waitFor();
  expect(await system.deadLettersOf(parcel).list()).toMatchObject({ total: 100 });
});

it('has a column for each indexed field that any row has', async () => {
  await system.actor(cart, 'a').send({ type: 'add' });
  await system.actor(cart, 'b').send({ type: 'add', coupon: 'SPRING' });
  const page = await open('cart');
  await expectKeys(page, ['a', 'b']);
  expect(await page.getByRole('columnheader').allInnerTexts()).toContain('coupon');
  expect(await page.locator('tbody td:nth-of-type(3)').allInnerTexts()).toEqual(['–', 'SPRING']);
});

it('finds abandoned work, reports a task that fails again, and asks before it discards', async () => {
  await system.actor(refund, 'task').send({ type: 'pay' });
  await system.actor(refund, 'event').send({ type: 'note' });
  await system.actor(refund, 'event').request({ type: 'note', via: 'east' });
  const storedKeys = async () => (await system.deadLettersOf(refund).list()).letters.map(({ key }) => key).sort();
  const page = await open('refund');
  await page.getByLabel('1 with abandoned work').check();
  await expectKeys(page, ['task']);
  await page.getByLabel('Abandoned tasks and timers').check();
  await page.getByText('1 matching dead letter').waitFor();

  await button(page, /^Retry .* for task$/).click();
  await answer(page, 'Retry');
  const result = await page.getByText('its task failed again').innerText();
  const number = (await system.deadLettersOf(refund).list({ key: 'task' })).letters[0]?.number;
  expect(result).toContain(`is now dead letter ${number}: the gateway bank is down`);
  await page.getByText(`#${number},`).waitFor();
  await button(page, /^Discard/).click();
  await page.getByText(/for task is lost permanently, and its task or timer cannot be retried/).waitFor();
  await answer(page, 'Go back');
  expect(await storedKeys()).toEqual(['event', 'task']);
  await button(page, /^Discard .* for task$/).click();
  await answer(page, 'Discard');
  await page.getByText(`Discarded dead letter ${number}`).waitFor();
  expect(await storedKeys()).toEqual(['event']);
});

it('searches jobs by state in any tab, and keeps the tab of the last cancelled job', async () => {
  const pool = system.pool(mail);
  await pool.submit({}, { id: 'first' });
  await expect.poll(async () => (await pool.statusOf('first')).state).toBe('running');
  await pool.submit({}, { id: 'second' });
  const page = await open('mail');
  const search = page.getByLabel('Key', { exact: true });
  await search.fill('running');
  await expectKeys(page, ['first']);
  await button(page, /^running/).click();
  await search.fill('waiting');
  await expectKeys(page, ['second']);
  expect(await button(page, /^waiting/).getAttribute('aria-pressed')).toBe('true');

  await button(page, /^waiting/).click();
  await button(page, 'Cancel the job second').click();
  expect((await pool.statusOf('second')).state).toBe('waiting');
  await answer(page, 'Cancel job');
  await page.getByText('No jobs match').waitFor();
  expect(await button(page, 'waiting 0').getAttribute('aria-pressed')).toBe('true');
  expect((await pool.statusOf('second')).state).toBe('cancelled');
  await pool.cancel('first');
});

it('suggests a job for an empty pool, and names the state of a finished job once', async () => {
  const page = await open('fax');
  await page.getByText('system.pool(fax).submit(').waitFor();
  await system.pool(fax).submit({}, { id: 'offer' });
  await page.getByRole('link', { name: 'offer' }).click();
  const header = page.locator('article > header');
  await header.getByText('running').waitFor();
  finishFax();
  await header.getByText('done').first().waitFor();
  expect(await header.getByText('done').count()).toBe(1);

  // The live state, which repeats the stored one, arrives before the reply to a later request.
  await page.reload();
  await page.getByText('job offer done').waitFor();
  expect(await page.locator('[data-step]').count()).toBe(1);
});

it('filters by lane, and pauses, resends, cancels and resumes only that lane', async () => {
  const [acme, other] = [system.pool(hook).lane('acme'), system.pool(hook).lane('acme-2')];
  const storedLanes = async () => (await system.deadLettersOf(hook).list()).letters.map(({ lane }) => lane).sort();
  const expectState = (lane: typeof acme, id: string, state: string) =>
    expect.poll(async () => (await lane.statusOf(id)).state, { timeout: 30_000 }).toBe(state);
  await Promise.all([acme, other].map((lane) => lane.submit('hooks', { id: 'broken' })));
  await expect.poll(storedLanes, { timeout: 30_000 }).toEqual(['acme', 'acme-2']);
  gateways.add('hooks');
  await other.pause();
  await other.submit('hooks', { id: 'held' });

  const page = await open('hook');
  const status = page.getByRole('region', { name: 'Lane status' });
  await page.getByRole('cell', { name: 'acme', exact: true }).waitFor();
  await page.getByRole('searchbox', { name: 'Lane' }).fill('acme');
  await expectKeys(page, ['broken']);
  await status.getByText('Limits: 1 job at once').waitFor();
  expect(await button(page, 'Cancel all').isDisabled()).toBe(true);
  await button(page, 'Pause').dblclick();
  await button(page, 'Resume').waitFor();
  await Promise.all(['one', 'two'].map((id) => acme.submit('hooks', { id })));
  await status.getByText('2 waiting, 0 running').waitFor();
  expect(await acme.status()).toMatchObject({ isPaused: true, waiting: 2 });
  await expectKeys(page, ['broken', 'one', 'two']);
  expect(await page.getByText('free worker').count()).toBe(0);

  await button(page, 'Cancel all').click();
  await page
    .getByRole('dialog')
    .getByText(/Every unfinished job.*jobs that arrive/)
    .waitFor();
  await answer(page, 'Go back');
  expect(await acme.status()).toMatchObject({ waiting: 2 });
  await button(page, 'Cancel all').click();
  // Without the polling timer, only the command can reload the list.
  await page.evaluate(`{
    const original = setTimeout;
    window.setTimeout = (run, ms) => original(run, ms === 3000 ? 3_600_000 : ms);
  }`);
  await answer(page, 'Cancel all jobs');
  await status.getByText('Cancelled 2 jobs.').waitFor();
  await expect.poll(() => page.getByRole('cell', { name: 'cancelled', exact: true }).count()).toBe(2);
  await Promise.all(['one', 'two'].map((id) => expectState(acme, id, 'cancelled')));

  await button(page, 'Retry all').click();
  await page.getByText('Retry 1 matching dead letter of the lane acme?').waitFor();
  await answer(page, 'Retry all');
  await page.getByText(/#\d+ for broken in acme: /).waitFor();
  expect(await storedLanes()).toEqual(['acme-2']);
  await status.getByText('1 waiting, 0 running').waitFor();
  await page.getByRole('cell', { name: 'waiting', exact: true }).waitFor();
  await expectAccessible(page, 'lane');
  await button(page, 'Resume').click();
  await expectState(acme, 'broken', 'done');
  expect(await other.status()).toMatchObject({ isPaused: true, waiting: 1 });

  await page.getByRole('searchbox', { name: 'Lane' }).fill('a~b');
  await page.getByText('The dead letters could not be read').waitFor();
  await expectKeys(page, []);
  expect(await page.getByText(/^\d+ (jobs?|matching dead letters?)$/).count()).toBe(0);

  await page.getByRole('searchbox', { name: 'Lane' }).fill('acme-2');
  await expectKeys(page, ['broken', 'held']);
  await page.getByRole('link', { name: 'broken in acme-2' }).waitFor();
  await button(page, 'Cancel the job held in acme-2').click();
  await answer(page, 'Cancel job');
  await expectState(other, 'held', 'cancelled');
});

it('shows a count beside a filter only if choosing it would list that many jobs', async () => {
  await system.pool(call).lane('held').pause();
  await system.pool(call).lane('held').submit('phone', { id: 'first' });
  await system.pool(call).lane('broken').submit('phone', { id: 'second' });
  const page = await open('call');
  const tabs = page.getByRole('navigation', { name: 'States' }).getByRole('button');
  const labels = async () =>
    (await tabs.or(page.getByRole('option')).allTextContents()).map((text) => text.trim()).join(', ');
  await button(page, 'failed 1').waitFor();
  expect
    .soft(await labels())
    .toBe('All, waiting 1, failed 1, Any status, unfinished (1), finished (1), unreadable (0)');
  for (const [name, text] of Object.entries({ Lane: 'held', Key: 'first' })) {
    const filter = page.getByRole('searchbox', { name, exact: true });
    await filter.fill(text);
    await expectKeys(page, ['first']);
    expect(await labels()).toBe('All, waiting, failed, Any status, unfinished, finished, unreadable');
    await filter.clear();
    await expectKeys(page, ['second', 'first']);
  }
});
