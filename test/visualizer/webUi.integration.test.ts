/** The web UI in a real browser, connected to a real cluster. */
// @module-tag slow
import { cpSync, readFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { createSharedCli } from '../support/cli.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { until } from '../support/until.ts';
import { openBrowser } from '../support/web/browser.ts';
import { openTab } from '../support/web/tab.ts';
import { browserTimeoutMs, expectAccessible, visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
/** The address of the web UI of `up`, and that of `viz --operator`. */
let viewer: string;
let operator: string;
let nats: string;
let dir: string;

beforeAll(async () => {
  requireNatsServer();
  const up = cli.start(['up', '--json']);
  const [opened, ready] = await Promise.all([openBrowser(), up.line('ready')]);
  browser = opened;
  viewer = String(ready.console);
  nats = String(ready.nats);
  dir = String(ready.dir);
  operator = String((await cli.start(['viz', '--operator', '--json']).line('console')).console);
});
afterAll(() => browser?.close());

/** Timeouts for one attempt within a retry loop, on an open page and after a reload. */
const lookMs = 3_000;
const loadMs = 10_000;

const open = (address: string): Promise<Page> => visit(browser, address);
const headOf = (page: Page): Promise<string> => page.locator('tr[data-node]:has(.mark) a').innerText();

it('shows every node, even after a reload, and makes no external requests', async () => {
  const page = await browser.newPage();
  const hosts = new Set<string>();
  page.on('request', (request) => hosts.add(new URL(request.url()).host));
  page.on('websocket', (socket) => hosts.add(new URL(socket.url()).host));
  await page.goto(viewer);
  const names = page.locator('tr[data-node] a');
  await names.nth(2).waitFor();
  expect(await names.allInnerTexts()).toEqual(['validator-1', 'validator-2', 'device-1']);
  await page.reload();
  await names.nth(2).waitFor();
  expect([...hosts]).toEqual([new URL(viewer).host]);
  await page.keyboard.press('?');
  await page.getByRole('dialog').getByText('search actors').waitFor();
  await page.close();
});

/** Opens the leader's election actor. It retries, because a higher-priority validator may take over. */
const showLeading = (page: Page): Promise<void> =>
  vi.waitFor(
    async () => {
      await page.goto(`${operator}&view=cluster`);
      await page.goto(`${operator}&view=actors&actor=${await headOf(page)}/election`);
      await page.locator('[data-state="leading"][data-active]').waitFor({ timeout: lookMs });
    },
    { timeout: browserTimeoutMs },
  );

it('shows the recorded state changes of inline and threaded actors when they are opened', async () => {
  const page = await open(viewer);
  for (const actor of ['validator-2/election', 'device-1/sampler']) {
    await page.goto(`${viewer}&view=actors&actor=${actor}`);
    await page.getByRole('heading', { name: actor }).waitFor();
    await page.getByRole('slider').fill('0');
    await page.getByText('From the flight recorder').waitFor();
  }
  await page.close();
});

it('sends an event, and the actor moves to the previewed state', async () => {
  const page = await open(operator);
  await showLeading(page);
  await page.getByRole('button', { name: 'Send event' }).click();
  await page.getByLabel('Event', { exact: true }).selectOption('operator.stepDown');
  await page.getByText('The actor would move to starting').waitFor();
  await page.getByRole('button', { name: 'Send', exact: true }).click();
  await page.locator('[data-state="leading"]:not([data-active])').waitFor();
  await page.locator('.events').getByText('operator.stepDown').waitFor();
  await page.getByRole('button', { name: 'Messages' }).click();
  await page
    .locator('.main')
    .getByText(/^validator-.\/election$/)
    .first()
    .waitFor();
  await page.getByRole('button', { name: '+ Actor' }).click();
  await page.getByRole('dialog').getByRole('combobox').fill('device-1/epoch');
  await page.getByRole('dialog').getByRole('option').click();
  await page.getByRole('button', { name: 'Remove device-1/epoch' }).waitFor();
  await page.getByRole('button', { name: 'Log', exact: true }).click();
  await page.getByLabel('Show all actors on validator').check();
  await page.getByText('epoch_began').first().waitFor();
  await page.close();
});

const expectAccessibleInBothThemes = async (page: Page, view: string): Promise<void> => {
  await page.emulateMedia({ colorScheme: 'light' });
  await expectAccessible(page, view);
  await page.emulateMedia({ colorScheme: 'dark' });
  await expectAccessible(page, view, 'color-contrast');
};

it("draws a node's supervision tree, predicts a crash as explain does, and shows it when it happens", async () => {
  const page = await open(`${operator}&view=actors&actor=device-1/epoch`);
  await page.getByRole('link', { name: 'Supervision tree' }).click();
  const card = (name: string) => page.locator(`[data-branch="device-1${name}"]`);
  const idsWith = (badge: string) =>
    page
      .locator('[data-branch]', { has: page.getByText(badge, { exact: true }) })
      .evaluateAll((cards) => cards.map((element) => element.getAttribute('data-branch')));
  await card('')
    .getByText(/\d+\sMB · [\d.]+%/)
    .waitFor();
  expect(await card('/time').innerText()).toMatch(/rest_for_one\s+5\/5/);
  const { restarts } = JSON.parse((await cli.call('explain', 'device-1/epoch', '--json')).stdout);
  await expect.poll(() => idsWith('would restart')).toEqual(restarts);
  await expectAccessibleInBothThemes(page, 'prediction');
  await page.getByRole('button', { name: 'Control device-1/epoch' }).click();
  await page.getByRole('button', { name: 'Kill' }).click();
  await expect
    .poll(async () => [await idsWith('crashed'), await idsWith('restarted'), await card('/time').innerText()])
    .toEqual([['device-1/epoch'], ['device-1/resync'], expect.stringContaining('4/5')]);
  await expectAccessibleInBothThemes(page, 'crash');
  // A supervisor's page shows its subtree instead of a statechart.
  await card('/time').dblclick();
  await page.getByRole('heading', { name: 'time', level: 1 }).waitFor();
  expect(await page.locator('[data-branch]').count()).toBe(3);
  await page.close();
});

it('shows a failover as a sequence diagram with one lane per node', async () => {
  const page = await open(operator);
  await expect.poll(() => headOf(page)).toBe('validator-2');
  await showLeading(page);
  await page.getByRole('button', { name: 'Sequence' }).click();
  await page.getByText(/\d+ heartbeats.* in /).waitFor();
  expect(await page.getByLabel('Lanes').locator('strong').allInnerTexts()).toEqual([
    'validator-1',
    'validator-2',
    'device-1',
  ]);
  expect(await cli.call('stop', 'validator-2', '--yes')).toMatchObject({ code: 0 });
  const rows = async () => (await page.locator('[data-row]').allTextContents()).join(' ').replace(/\s+/g, ' ');
  // A leader whose process has ended is replaced too soon for a row of silence.
  await expect
    .poll(rows)
    .toMatch(/electing.*election term \d+ from validator-1 to validator-2.*leading.*announcement.*first beacon/);
  await expectAccessibleInBothThemes(page, 'sequence');
  expect(await cli.call('start', 'validator-2')).toMatchObject({ code: 0 });
  await expect.poll(rows).toMatch(/first beacon.*announcement leader in term \d+ from validator-2/);
  await page.close();
});

it('kills the leader after confirmation, and shows the new leader and a dismissible notice', async () => {
  const page = await open(operator);
  const head = await headOf(page);
  await page.getByRole('link', { name: 'Actors' }).click();
  await page.getByRole('button', { name: `Control ${head}`, exact: true }).click();
  await page.getByRole('dialog').getByText('restart').first().waitFor();
  await page.getByRole('button', { name: 'Kill' }).click();
  await page.getByRole('link', { name: 'Cluster' }).click();
  await expect.poll(() => headOf(page)).not.toBe(head);
  // Depending on when it polls, the UI may see the exit, the unreachable process or its replacement.
  const news = page.getByText(new RegExp(`${head} (ended|was restarted|does not answer|is running)`)).first();
  await news.waitFor();
  const notice = page.getByLabel(/^(Warnings|Recent restarts)$/).getByText(`${head} was restarted after a manual kill`);
  await notice.waitFor();
  await page.getByRole('button', { name: `Dismiss ${head}`, exact: true }).click();
  await notice.waitFor({ state: 'detached' });
  // `up` records the event, so it is still shown after a reload.
  await vi.waitFor(
    async () => {
      await page.reload();
      await news.waitFor({ timeout: loadMs });
    },
    { timeout: browserTimeoutMs },
  );
  await showLeading(page);
  await page.close();
});

const pidOf = async (server: string): Promise<number | null | undefined> => {
  const { units } = JSON.parse((await cli.call('ps', '--all', '--json')).stdout);
  return units.find(({ id }: { id: string }) => id === server)?.pid;
};

it('keeps updating after all NATS servers were restarted', async () => {
  const page = await open(viewer);
  await headOf(page);
  for (const server of ['nats-server', 'nats-server-2']) {
    const oldPid = await until(`${server} to be listed`, () => pidOf(server));
    expect(await cli.call('restart', server)).toMatchObject({ code: 0 });
    // The command returns before the restart, during which the next one could not reach its target.
    await expect.poll(() => pidOf(server)).toSatisfy((pid) => typeof pid === 'number' && pid !== oldPid);
    await expect.poll(() => cli.call('epoch', '--check')).toMatchObject({ code: 0 });
  }
  const head = await headOf(page);
  // A leader that only steps down can win the next election before the page has shown another one.
  expect(await cli.call('stop', head, '--yes')).toMatchObject({ code: 0 });
  await expect.poll(() => headOf(page)).not.toBe(head);
  expect(await cli.call('start', head)).toMatchObject({ code: 0 });
  await expect.poll(() => cli.call('epoch', '--check')).toMatchObject({ code: 0 });
  await page.close();
});

it('adds a node with an admin bundle, changes its MAC address, and revokes it', async () => {
  const { systemKey } = JSON.parse(readFileSync(join(dir, 'isochron.json'), 'utf8'));
  const identity = ['--cluster', 'lab', '--system-pubkey', systemKey, '--nats', nats];
  const { request } = JSON.parse((await cli.call('join', 'device-9', ...identity, '--json')).stdout);
  const node = cli.start(['node', 'device-9']);
  const page = await open(`${viewer}&view=members`);
  await page.getByRole('button', { name: 'Change members' }).click();
  await page.getByLabel('Admin bundle').fill(readFileSync(join(dir, 'admin-bundle.txt'), 'utf8'));
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.getByLabel('Add a node').fill(request);
  await page.getByRole('button', { name: 'Add', exact: true }).click();
  await page.getByRole('button', { name: 'Sign and publish' }).click();
  const row = page.locator('[data-member="device-9"]');
  await row.getByText('healthy').waitFor();
  await page.getByRole('button', { name: /(Edit|Change) device-9/ }).click();
  await page.getByRole('textbox', { name: /MAC/ }).fill('02:00:5e:10:00:09');
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'Sign and publish' }).click();
  await expect.poll(() => JSON.stringify(node.lines())).toMatch(/identity_changed.*"action":"started"/s);
  await row.getByText('02:00:5e:10:00:09').waitFor({ state: 'attached' });
  await page.getByRole('button', { name: 'Revoke device-9' }).click();
  await page.getByText('2 keys will be permanently revoked').waitFor();
  // Both clicks happen in one task, so the second edit is staged while the first awaits confirmation.
  await page.evaluate(`
    document.querySelector('[aria-label="Changes"] button.primary').click();
    document.querySelector('[aria-label="Remove validator-1"]').click();
  `);
  await page.getByRole('button', { name: 'Revoke', exact: true }).click();
  await row.waitFor({ state: 'detached' });
  expect(await page.locator('[data-member="validator-1"]').count()).toBe(1);
  await page.getByText('− validator-1 (validator)').waitFor();
  await page.getByText('which ends all current tokens').waitFor();
  await page.close();
});

it('a tab from the read-only address stays a viewer during and after a change of the members', async () => {
  const page = await open(`${viewer}&view=members`);
  const role = page
    .locator('header')
    .first()
    .getByRole('button', { name: /^(viewer|operator)$/ });
  await page.getByRole('button', { name: 'Change members' }).click();
  await page.getByLabel('Admin bundle').fill(readFileSync(join(dir, 'admin-bundle.txt'), 'utf8'));
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.getByRole('button', { name: 'Stop editing' }).click();
  await page.getByRole('link', { name: 'Actors' }).click();
  await page.locator('td.state').first().waitFor();
  expect(await role.innerText()).toBe('viewer');
  expect(await page.getByRole('button', { name: /^Control / }).count()).toBe(0);
  await page.close();
});

it("the read-only address can neither kill a node nor publish a membership that lacks the administrator's signature", async () => {
  const tab = await openTab(viewer);
  const pid = await pidOf('device-1');
  const held = (await tab.ask('validator-1', 'membership.get')) as { readonly envelope: { readonly payload: string } };
  expect(await tab.ask('host', 'supervisor.kill', { id: 'device-1' })).toBe('BUS_DENIED');
  const envelope = { ...held.envelope, payload: btoa(`${atob(held.envelope.payload)} `) };
  expect(await tab.ask('validator-1', 'membership.push', { envelope })).toEqual(expect.any(String));
  expect(await tab.ask('validator-1', 'membership.push', { envelope: held.envelope })).toMatchObject({ taken: false });
  expect(await tab.ask('validator-1', 'membership.get')).toEqual(held);
  expect(await pidOf('device-1')).toBe(pid);
});

it("says so if the operator's key file holds the viewer's key", async () => {
  const copy = join(cli.root, 'viewer-copy');
  for (const file of ['isochron.json', 'membership.json']) cpSync(join(dir, file), join(copy, file));
  cpSync(join(dir, 'keys/viewer.nk'), join(copy, 'keys/operator.nk'));
  const viz = cli.start(['viz', '--operator', '--dir', copy, '--port', '0', '--json']);
  const page = await open(String((await viz.line('console')).console));
  await page.getByText('does not let these credentials act as operator').waitFor();
  await page.close();
  viz.signal('SIGINT');
});

it('refuses to remove the last validator that stores JetStream data', async () => {
  const page = await open(`${viewer}&view=members`);
  const about = await (await page.request.get(new URL('about', viewer).href)).json();
  expect(about.site.configuredServers).toMatchObject([{ name: 'validator-1' }, { name: 'validator-2' }]);
  const site = { ...about.site, configuredServers: about.site.configuredServers.slice(0, 1) };
  // The page is told that validator-2 was added later, which saves starting a third validator.
  await page.route('**/about', (route) => route.fulfill({ json: { ...about, site } }));
  await page.reload();
  await page.getByRole('button', { name: 'Change members' }).click();
  await page.getByLabel('Admin bundle').fill(readFileSync(join(dir, 'admin-bundle.txt'), 'utf8'));
  await page.getByRole('button', { name: 'Continue' }).click();
  await page.getByRole('button', { name: 'Remove validator-1' }).click();
  await page.getByRole('alert').getByText('validator-1 is the last validator that stores JetStream data').waitFor();
  expect(await page.getByRole('button', { name: 'Sign and publish' }).isDisabled()).toBe(true);
  await page.close();
});

it('has no accessibility violations in the light or dark theme', async () => {
  const page = await open(viewer);
  for (const view of ['cluster', 'actors', 'members', 'actors&actor=validator-1/election']) {
    await page.goto(`${viewer}&view=${view}`);
    await page.locator('tbody th, [data-active]').first().waitFor();
    await expectAccessibleInBothThemes(page, view);
  }
  await page.close();
});

const status = (url: string, headers: Readonly<Record<string, string>>): Promise<number | undefined> =>
  new Promise((resolve, reject) => {
    const request = get(url, { headers }, (response) => {
      response.resume();
      resolve(response.statusCode);
    });
    request.on('error', reject);
  });

it('rejects requests with a foreign Host or Origin header, unless they have the token', async () => {
  const { host, origin } = new URL(viewer);
  const websocket = { Connection: 'Upgrade', Upgrade: 'websocket' };
  const answers = await Promise.all([
    status(`${origin}/about`, { Host: 'evil.example' }),
    status(`${origin}/bus`, { ...websocket, Host: host, Origin: 'http://evil.example' }),
    status(`${origin}/about`, { Host: `localhost:${new URL(viewer).port}` }),
    status(new URL('about', viewer).href, { Host: 'proxy.example' }),
  ]);
  expect(answers).toEqual([403, 403, 200, 200]);
});

it('removes a validator and replaces the token key, refuses to remove the last one, and follows replaced keys', async () => {
  const page = await open(`${viewer}&view=members`);
  await page.getByRole('button', { name: 'Change members' }).click();
  await page.getByLabel('Admin bundle').fill(readFileSync(join(dir, 'admin-bundle.txt'), 'utf8'));
  await page.getByRole('button', { name: 'Continue' }).click();
  const share = () => readFileSync(join(dir, 'nodes/validator-2/mat.share'), 'hex');
  const before = share();
  await page.getByRole('button', { name: 'Remove validator-1' }).click();
  await page.getByRole('button', { name: 'Revoke validator-2' }).click();
  await page.getByText('validator-2 is the last validator').waitFor();
  expect(await page.getByRole('button', { name: 'Sign and publish' }).isDisabled()).toBe(true);
  await page.getByRole('button', { name: 'Undo validator-2' }).click();
  await page.getByRole('button', { name: 'Sign and publish' }).click();
  await page.getByRole('button', { name: 'Revoke', exact: true }).click();
  await page.locator('[data-member="validator-1"]').waitFor({ state: 'detached' });
  await page.getByText('isochron membership apply').waitFor();
  expect(await cli.call('membership', 'apply', '--yes')).toMatchObject({ code: 0 });
  await page.getByText('The last change is not complete').waitFor({ state: 'detached' });
  await expect.poll(share).not.toBe(before);
  const grant = () => cli.call('mat', 'grant', '9f3c51d07a2be84466d1c0aa');
  await expect.poll(grant, { timeout: browserTimeoutMs }).toMatchObject({ code: 0 });

  expect(await cli.call('membership', 'new-logins', '--yes')).toMatchObject({ code: 0 });
  const { console: url } = JSON.parse((await cli.call('viz', '--json')).stdout);
  expect(url).toBe(viewer);
  expect(JSON.parse((await cli.call('ls', '--json')).stdout).clusters).toMatchObject([{ console: viewer }]);
  await page.getByRole('link', { name: 'Cluster' }).click();
  await page.locator('main:not(.old) tr[data-node]').first().waitFor();
  const again = await open(operator);
  await headOf(again);
  await Promise.all([page.close(), again.close()]);
});
