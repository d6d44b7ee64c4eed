/** The Members view with two administrators and a connection that is cut, compared with the stored membership. */
// @module-tag slow
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { readClusterFiles, readClusterMembership } from '../../cluster/files/clusterFiles.ts';
import { toHex } from '../../protocol/bytes.ts';
import { macWithColons } from '../../protocol/mac.ts';
import { getMemberByName } from '../../protocol/membership/successor.ts';
import { createSharedCli } from '../support/cli.ts';
import { requireNatsServer } from '../support/servers/natsServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
let address: string;
let dir: string;

const stored = () => readClusterMembership(readClusterFiles(dir)).snapshot;
const storedMac = (name: string): string => macWithColons(toHex(getMemberByName(stored(), name).mac));
const changeMembers = async (...args: string[]): Promise<void> =>
  expect(await cli.call('membership', ...args, '--dir', dir)).toMatchObject({ code: 0 });

beforeAll(async () => {
  requireNatsServer();
  const [opened, ready] = await Promise.all([openBrowser(), cli.start(['up', '--json']).line('ready')]);
  [browser, address, dir] = [opened, String(ready.console), String(ready.dir)];
  // These devices never run, so editing them restarts nothing.
  const { systemKey } = readClusterFiles(dir).config;
  const identity = ['--cluster', 'lab', '--system-pubkey', systemKey, '--nats', String(ready.nats)];
  for (const name of ['meter-1', 'meter-2']) {
    const { request } = JSON.parse((await cli.call('join', name, ...identity, '--json')).stdout);
    await changeMembers('add', request, '--yes');
  }
});
afterAll(() => browser?.close());

/** The tab's WebSocket, which a test can hold or cut at a push of a membership. */
interface Link {
  isCut: boolean;
  cutsBefore?: ((node: string) => boolean) | undefined;
  cutsReply?: boolean;
  onPush?: () => Promise<void>;
  onRequest?: () => void;
}

const openEditor = async () => {
  const page = await visit(browser, 'about:blank');
  onTestFinished(() => page.close());
  const link: Link = { isCut: false };
  await page.routeWebSocket(/\/bus$/, (socket) => {
    if (link.isCut) return void socket.close();
    const server = socket.connectToServer();
    const pushIds = new Set<number>();
    const cut = (): Promise<unknown> => {
      link.isCut = true;
      return Promise.all([socket.close(), server.close()]);
    };
    socket.onMessage(async (message) => {
      const { id, request } = JSON.parse(String(message));
      link.onRequest?.();
      if (request.verb === 'membership.push') {
        pushIds.add(id);
        if (link.cutsBefore?.(request.to)) return cut();
        await link.onPush?.();
      }
      return link.isCut || server.send(message);
    });
    server.onMessage((message) =>
      link.cutsReply && pushIds.has(JSON.parse(String(message)).id) ? cut() : link.isCut || socket.send(message),
    );
  });
  const button = (name: string) => page.getByRole('button', { name, exact: true });
  await page.goto(`${address}&view=members`);
  await button('Change members…').click();
  await page.getByLabel('Admin bundle').fill(readFileSync(join(dir, 'admin-bundle.txt'), 'utf8'));
  await button('Continue').click();
  const changes = page.getByRole('region', { name: 'Changes' });
  return {
    page,
    link,
    button,
    changes,
    shows: (text: string | RegExp) => changes.getByText(text).waitFor(),
    publish: () => button('Sign and publish').click(),
    /** Resolves once the tab is sending requests again. */
    reconnect: () =>
      new Promise<void>((onRequest) => {
        Object.assign(link, { isCut: false, cutsBefore: undefined, cutsReply: false, onRequest });
      }),
    stageMac: async (name: string, mac: string): Promise<void> => {
      await button(`Edit ${name}`).click();
      await page.getByLabel('Radio MAC address').fill(mac);
      await button('Apply').click();
    },
  };
};

it('refuses an edit without an effect and a duplicate MAC address in the review', async () => {
  const { button, changes, page, shows, stageMac } = await openEditor();
  const refusals = { 'meter-1': 'would have no effect', 'device-1': /The MAC address \w+ occurs twice/ };
  for (const [owner, refusal] of Object.entries(refusals)) {
    await stageMac('meter-1', storedMac(owner));
    await shows(refusal);
    expect(await button('Sign and publish').isDisabled()).toBe(true);
    await page.getByLabel('Add a node').fill('nonsense');
    await button('Add').click();
    await button('Undo all').click();
    expect(await changes.getByRole('alert').count()).toBe(0);
  }
});

it('says that removing one of two validators pauses the ledger, and what to run', async () => {
  const { button, shows } = await openEditor();
  await button('Remove validator-2').click();
  await shows('continue the ledger, which pauses until then');
  await shows('run isochron membership apply');
});

it('removes the result of a publication when a new draft begins', async () => {
  const { changes, publish, shows, stageMac } = await openEditor();
  await stageMac('meter-1', '02:00:5e:10:00:01');
  await publish();
  await shows('have received version');
  await expect.poll(() => storedMac('meter-1')).toBe('02:00:5e:10:00:01');
  await stageMac('meter-1', '02:00:5e:10:00:02');
  await shows(`Changes in version ${stored().seq + 1}`);
  expect(await changes.getByRole('status').count()).toBe(0);
});

it('tells the second of two administrators who publish at once to publish again', async () => {
  const [first, second] = [await openEditor(), await openEditor()];
  await first.stageMac('meter-1', '02:00:5e:10:00:03');
  await second.stageMac('meter-2', '02:00:5e:10:00:04');
  let overtaking: Promise<void> | undefined;
  second.link.onPush = () => (overtaking ??= first.publish().then(() => first.shows('have received version')));
  await second.publish();
  // On a slow machine, the held requests time out, which leaves the outcome unknown.
  await second.shows(/another change was published|may still take effect/i);
  await expect.poll(() => storedMac('meter-1')).toBe('02:00:5e:10:00:03');
  await second.shows(`Changes in version ${stored().seq + 1}`);
  await second.publish();
  await expect.poll(() => storedMac('meter-2')).toBe('02:00:5e:10:00:04');
  expect(storedMac('meter-1')).toBe('02:00:5e:10:00:03');
});

it('does not revert a field that another administrator has changed', async () => {
  const [first, second] = [await openEditor(), await openEditor()];
  await second.button('Edit meter-1').click();
  await second.page.getByLabel('Server addresses').fill('/ip4/127.0.0.1/tcp/1');
  await second.button('Apply').click();
  await first.stageMac('meter-1', '02:00:5e:10:00:05');
  await first.publish();
  await expect.poll(() => storedMac('meter-1')).toBe('02:00:5e:10:00:05');
  await second.shows(`Changes in version ${stored().seq + 1}`);
  expect(await second.changes.getByRole('listitem').allInnerTexts()).toEqual(['~ meter-1: addresses']);
});

it('keeps the draft if the connection is cut before the request, and publishes it once afterwards', async () => {
  const { link, publish, reconnect, shows, stageMac } = await openEditor();
  const { seq } = stored();
  await stageMac('meter-1', '02:00:5e:10:00:06');
  link.cutsBefore = () => true;
  await publish();
  await shows('may still take effect');
  expect(stored().seq).toBe(seq);
  await reconnect();
  await publish();
  await expect.poll(() => storedMac('meter-1')).toBe('02:00:5e:10:00:06');
  expect(stored().seq).toBe(seq + 1);
});

it('reports success after reconnecting if the connection is cut before the reply', async () => {
  const { button, changes, link, publish, reconnect, shows, stageMac } = await openEditor();
  const { seq } = stored();
  await stageMac('meter-1', '02:00:5e:10:00:07');
  link.cutsReply = true;
  await publish();
  await shows('may still take effect');
  await reconnect();
  await shows(`Version ${seq + 1} has taken effect`);
  expect([await button('Undo all').count(), await changes.getByRole('alert').count()]).toEqual([0, 0]);
  await expect.poll(() => storedMac('meter-1')).toBe('02:00:5e:10:00:07');
  expect(stored().seq).toBe(seq + 1);
});

it('refuses to change a member that another administrator has removed', async () => {
  const { button, shows, stageMac } = await openEditor();
  await stageMac('meter-2', '02:00:5e:10:00:08');
  await changeMembers('remove', 'meter-2', '--yes');
  await shows('meter-2 is no longer a member');
  expect(await button('Sign and publish').isDisabled()).toBe(true);
});

it('does not report success if the connection is cut when only the removed device has the change', async () => {
  const { button, changes, link, publish, shows } = await openEditor();
  await button('Remove device-1').click();
  link.cutsBefore = (node) => node !== 'device-1';
  await publish();
  await button('Revoke').click();
  await shows('may still take effect');
  expect(await changes.getByRole('status').count()).toBe(0);
});
