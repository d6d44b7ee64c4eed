/** Commands in the web UI have exactly the effect that the screen shows, according to the store or the disk. */
// @module-tag slow
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Page, WebSocketRoute } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { assign, createMachine } from 'xstate';
import { readClusterFiles, readClusterMembership } from '../../cluster/files/clusterFiles.ts';
import { actor, createSystem, defineActor, keyed } from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { type PlainServer, startJetStream } from '../support/servers/jetStreamServer.ts';
import { openBrowser } from '../support/web/browser.ts';
import { expectAccessible, visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
beforeAll(async () => {
  browser = await openBrowser();
});
afterAll(() => browser?.close());

const serve = async (...args: string[]): Promise<string> =>
  String((await cli.start(['viz', ...args, '--port', '0', '--json']).line('console')).console);
const button = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

describe('the Send form', () => {
  const meter = defineActor({
    name: 'meter',
    machine: createMachine({
      context: { events: [] as unknown[] },
      on: {
        read: {
          actions: assign({ events: ({ context, event: { type: _, ...fields } }) => [...context.events, fields] }),
        },
      },
    }),
    operable: ['read'],
    durable: { version: 1 },
  });
  const order = defineActor({
    name: 'order',
    machine: createMachine({
      initial: 'new',
      states: {
        new: { on: { place: 'placed' } },
        placed: { on: { pay: 'paid' } },
        paid: { on: { refund: 'refunded' } },
        refunded: {},
      },
    }),
    operable: ['pay', 'refund'],
    durable: { version: 1 },
  });
  const lamp = defineActor({
    name: 'lamp',
    machine: createMachine({ initial: 'off', states: { off: { on: { press: 'on' } }, on: {} } }),
  });
  const start = (servers: string) =>
    createSystem({
      name: 'grid',
      namespace: '',
      nats: { servers },
      children: [actor(lamp), keyed(meter, { historyMs: 86_400_000 }), keyed(order, { historyMs: 86_400_000 })],
    });
  let server: PlainServer;
  let system: Awaited<ReturnType<typeof start>>;
  let address: string;
  beforeAll(async () => {
    server = await startJetStream(join(cli.root, 'nats'));
    [system, address] = await Promise.all([start(server.url), serve('--nats', server.url, '--operator')]);
  });
  afterAll(async () => {
    await system?.stop();
    await server?.down();
  });

  const openForm = async (key: string, payload: object): Promise<Page> => {
    await system.actor(meter, key).send({ type: 'read', ...payload });
    const page = await visit(browser, `${address}&view=actors&actor=grid/meter/${key}`);
    await button(page, 'Send event').click();
    await eventList(page).selectOption('read');
    return page;
  };
  const eventList = (page: Page) => page.getByLabel('Event', { exact: true });
  const sendButton = (page: Page) => page.locator('form').getByRole('button', { name: 'Send' });
  const storedEvents = async (key: string) => (await system.actor(meter, key).snapshot()).context.events;

  const openOrder = async (key: string): Promise<Page> => {
    await system.actor(order, key).send({ type: 'place' });
    const page = await visit(browser, `${address}&view=actors&actor=grid/order/${key}`);
    await button(page, 'Send event').click();
    return page;
  };
  const storedState = async (key: string) => (await system.actor(order, key).snapshot()).value;

  it('selects no event by itself, so a second click cannot send another one', async () => {
    const page = await openOrder('twice');
    expect.soft(await eventList(page).inputValue()).toBe('');
    expect.soft(await sendButton(page).isDisabled()).toBe(true);
    await eventList(page).selectOption('pay');
    await sendButton(page).click();
    await page.getByText('pay was sent').waitFor();
    await page.locator('[data-state="paid"][data-active]').waitFor();
    await sendButton(page).click();
    await page.getByText(/refund was sent|does not handle it in the state 'paid'/).waitFor();
    expect(await storedState('twice')).toBe('paid');
    await page.close();
  });

  it('sends nothing at a breakpoint or on an earlier step, and keeps the draft', async () => {
    const page = await openOrder('past');
    await eventList(page).selectOption('refund');
    await page.getByLabel('Pause on').fill('paid');
    await page.getByText('Waiting for paid').waitFor();
    await system.actor(order, 'past').send({ type: 'pay' });
    await button(page, 'Go live').waitFor();
    expect.soft(await sendButton(page).isDisabled()).toBe(true);
    await button(page, 'Previous step').click();
    await page.locator('[data-state="placed"][data-active]').waitFor();
    expect(await sendButton(page).isDisabled()).toBe(true);
    await page.getByText('Go live to send commands').waitFor();
    await expectAccessible(page, 'paused form');
    expect(await storedState('past')).toBe('paid');
    await button(page, 'Go live').click();
    await sendButton(page).click();
    await page.getByText('refund was sent').waitFor();
    expect(await storedState('past')).toBe('refunded');
    await page.close();
  });

  it('removes the result when the payload is edited', async () => {
    const page = await openForm('draft', { kWh: 1 });
    await sendButton(page).click();
    await page.getByText('read was sent').waitFor();
    await page.getByLabel('Payload').fill('{"kWh": 2}');
    expect(await page.getByText('read was sent').count()).toBe(0);
    expect(await storedEvents('draft')).toEqual([{ kWh: 1 }, { kWh: 1 }]);
    await page.close();
  });

  it('asks for a redacted value instead of sending it back', async () => {
    const page = await openForm('secret', { password: 'hunter2', limit: 1 });
    const payload = page.getByLabel('Payload');
    await payload.fill((await payload.inputValue()).replace('1', '2'));
    await page.getByText('Enter the real value of password').waitFor();
    expect(await sendButton(page).isDisabled()).toBe(true);
    await payload.fill('{"password": "swordfish", "limit": 2}');
    await sendButton(page).click();
    await page.getByText('read was sent').waitFor();
    expect((await storedEvents('secret')).slice(1)).toEqual([{ password: 'swordfish', limit: 2 }]);
    await page.close();
  });

  it('does not send a recorded Date, Set, Map or bigint back as another type', async () => {
    const page = await openForm('typed', { at: new Date(5), tags: new Set(['a']), rates: new Map(), total: 5n });
    await page.getByText(/Change or remove (\b(at|tags|rates|total)[,.] ){4}/).waitFor();
    expect(await sendButton(page).isDisabled()).toBe(true);
    await page.getByLabel('Payload').fill('{"total": 6}');
    await sendButton(page).click();
    await page.getByText('read was sent').waitFor();
    expect((await storedEvents('typed')).slice(1)).toEqual([{ total: 6 }]);
    await page.close();
  });

  it('sends one event for a double click, even if the reply arrives between the clicks', async () => {
    const page = await openForm('double', { kWh: 1 });
    await page.getByLabel('Payload').fill('{"kWh": 10}');
    await sendButton(page).click();
    await page.getByText('read was sent').waitFor();
    await sendButton(page).hover();
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    await page.getByLabel('Payload').fill('{"kWh": 20}');
    await sendButton(page).click();
    await expect.poll(() => storedEvents('double')).toContainEqual({ kWh: 20 });
    expect(await storedEvents('double')).toEqual([{ kWh: 1 }, { kWh: 10 }, { kWh: 20 }]);
    await page.close();
  });

  it('shows the live state after a reconnect, even if the actor changed in between', async () => {
    const page = await browser.newPage();
    const sockets: WebSocketRoute[] = [];
    let isCut = false;
    await page.routeWebSocket(/./, (socket) => {
      sockets.push(socket);
      socket.connectToServer().onMessage((message) => isCut || socket.send(message));
    });
    await page.goto(`${address}&view=actors&actor=grid/lamp`);
    await page.locator('[data-state="off"][data-active]').waitFor();
    isCut = true;
    await system.actor(lamp).ask({ type: 'press' }, ({ value }) => value === 'on' || undefined);
    await sockets[0]?.close();
    isCut = false;
    await page.locator('[data-state="on"][data-active]').waitFor();
    expect(sockets.length).toBeGreaterThan(1);
    await page.close();
  });

  it('shows a lost reply as unknown, and the actor handles the repeated event only once', async () => {
    await system.actor(meter, 'lost').send({ type: 'read', kWh: 1 });
    const page = await browser.newPage();
    let isReplyLost = false;
    await page.routeWebSocket(/./, (socket) => {
      socket.connectToServer().onMessage((message) => {
        if (isReplyLost || !String(message).includes('"done":true')) socket.send(message);
        else isReplyLost = true;
      });
    });
    await page.goto(`${address}&view=actors&actor=grid/meter/lost`);
    await button(page, 'Send event').click();
    await eventList(page).selectOption('read');
    await page.getByLabel('Payload').fill('{"kWh": 10}');
    await sendButton(page).click();
    expect(await sendButton(page).isDisabled()).toBe(true);
    await page.getByText('The outcome is unknown').waitFor();
    await sendButton(page).click();
    await page.getByText('read was sent').waitFor();
    expect(await storedEvents('lost')).toEqual([{ kWh: 1 }, { kWh: 10 }]);
    await page.close();
  });
});

it('opens the form for a quick event that needs a payload, and sends the others with one click', async () => {
  const file = join(cli.root, 'till.mjs');
  writeFileSync(
    file,
    `import { assign, createMachine } from '${import.meta.resolve('xstate')}';
    export const machine = createMachine({
      context: { total: 0 },
      initial: 'open',
      states: {
        open: {
          on: {
            add: { actions: assign({ total: ({ context, event }) => context.total + event.amount }) },
            close: [{ guard: ({ context }) => context.total === 0, target: 'empty' }, 'filled'],
          },
        },
        empty: {},
        filled: {},
      },
    });`,
  );
  const page = await visit(browser, await serve(file));
  const quickEvent = (name: string) => page.getByLabel('Available events').getByRole('button', { name });
  await quickEvent('add').click();
  await page.getByText("The actor uses this event's payload").waitFor();
  await quickEvent('close').click();
  await page.locator('[data-state="empty"][data-active]').waitFor();
  await page.close();
});

it("asks for a task's result if the machine reads it, and says how to load an edited file", async () => {
  const file = join(cli.root, 'loan.mjs');
  writeFileSync(
    file,
    `import { assign, createMachine } from '${import.meta.resolve('xstate')}';
    export const machine = createMachine({
      initial: 'fetching',
      states: {
        fetching: { invoke: { id: 'fetch', src: 'fetch', onDone: 'saving' } },
        saving: { invoke: { id: 'save', src: 'save', onError: 'scoring' } },
        scoring: {
          invoke: {
            id: 'score',
            src: 'score',
            onDone: [{ guard: ({ event }) => event.output.score > 5, target: 'approved' }, 'rejected'],
            onError: { target: 'rejected', actions: assign({ reason: ({ event }) => event.error.message }) },
          },
        },
        approved: {},
        rejected: {},
      },
    });`,
  );
  const page = await visit(browser, await serve(file));
  const quickEvent = (name: string) => page.getByLabel('Available events').getByRole('button', { name });
  const rejected = page.locator('[data-state="rejected"][data-active]');
  await quickEvent('fetch done').click();
  await quickEvent('save failed').click();
  await quickEvent('score done').click();
  await page.getByLabel('Payload').or(rejected).waitFor();
  expect(await rejected.count()).toBe(0);
  await quickEvent('score failed').click();
  await expect.poll(() => page.getByLabel('Payload').inputValue()).toContain('error');
  await quickEvent('score done').click();
  await expect.poll(() => page.getByLabel('Payload').inputValue()).toContain('output');
  await page.getByLabel('Payload').fill('{"output": {"score": 9}}');
  await button(page, 'Send').click();
  await page.locator('[data-state="approved"][data-active]').waitFor();
  await page.getByText('Restart isochron viz to load your edits').waitFor();
  await page.close();
});

describe('a cluster', () => {
  let address: string;
  let dir: string;
  beforeAll(async () => {
    dir = String((await cli.start(['up', '--json']).line('ready')).dir);
    address = await serve('--dir', dir, '--operator');
  });
  const pidOf = async (unit: string): Promise<unknown> => {
    const { units } = JSON.parse((await cli.call('ps', '--dir', dir, '--all', '--json')).stdout);
    return units.find(({ id }: { id: string }) => id === unit)?.pid;
  };

  it('keeps staged changes, and says that a change is saved although every node is stopped', async () => {
    const storedNames = () => readClusterMembership(readClusterFiles(dir)).snapshot.members.map(({ name }) => name);
    const page = await visit(browser, `${address}&view=members`);
    const signIn = async (): Promise<void> => {
      await button(page, 'Change members…').click();
      await page.getByLabel('Admin bundle').fill(readFileSync(join(dir, 'admin-bundle.txt'), 'utf8'));
      await button(page, 'Continue').click();
    };
    await signIn();
    await button(page, 'Remove device-1').click();
    await button(page, 'Sign and publish').click();
    await page.getByRole('dialog').getByText('The keys of device-1 will never be accepted again').waitFor();
    await page.keyboard.press('Escape');
    await button(page, 'Stop editing').click();
    await page.getByRole('dialog').getByText('This discards 1 staged change.').waitFor();
    await button(page, 'Go back').click();
    await button(page, 'Undo all').click();
    await button(page, 'Revoke device-1').click();
    await page.getByRole('link', { name: 'Actors' }).click();
    await page.getByRole('link', { name: 'Members', exact: true }).click();
    await button(page, 'Undo device-1').waitFor();
    expect(await page.evaluate('JSON.stringify([sessionStorage, localStorage])')).not.toMatch(
      /p2pos-admin|S[AO][A-Z2-7]{56}/,
    );
    await page.reload();
    await page.getByText('will be revoked').waitFor();
    await signIn();

    expect(await cli.call('stop', 'validator-1', 'validator-2', 'device-1', '--dir', dir, '--yes')).toMatchObject({
      code: 0,
    });
    await expect.poll(() => page.getByRole('cell', { name: 'unreachable' }).count()).toBe(3);
    await button(page, 'Sign and publish').click();
    await page.getByRole('dialog').getByText('The keys of device-1 will never be accepted again').waitFor();
    await expectAccessible(page, 'confirmation');
    await button(page, 'Go back').click();
    expect(storedNames()).toContain('device-1');
    await button(page, 'Sign and publish').click();
    await button(page, 'Revoke').click();
    await page.getByText('Version 2 is saved and cannot be undone').waitFor();
    expect(storedNames()).not.toContain('device-1');
    expect(await button(page, 'Undo all').count()).toBe(0);
    await page.close();
  });

  it('does not offer to kill a NATS server again after the kill has swallowed its reply', async () => {
    const page = await visit(browser, `${address}&view=actors`);
    for (const server of ['nats-server', 'nats-server-2']) {
      const oldPid = await pidOf(server);
      await button(page, `Control ${server}`).click();
      await page.getByRole('dialog').getByText('If it crashes').waitFor();
      expect(await page.evaluate('document.activeElement.textContent')).toBe('Cancel');
      await button(page, 'Kill').click();
      // The reply does arrive if neither the host nor the web UI is connected to this server.
      const dialog = page.getByRole('dialog');
      await expect.poll(() => dialog.filter({ hasNotText: 'It has started again' }).count()).toBe(0);
      expect(await button(page, 'Kill').count()).toBe(0);
      await page.keyboard.press('Escape');
      await expect.poll(() => pidOf(server)).toSatisfy((pid) => typeof pid === 'number' && pid !== oldPid);
    }
    await page.close();
  });
});
