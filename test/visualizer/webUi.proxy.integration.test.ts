/** The web UI behind a reverse proxy that serves it below a path and replaces `Host`. */
// @module-tag slow
import { createServer, type IncomingMessage, request } from 'node:http';
import { connect } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { createMachine } from 'xstate';
import { actor, createSystem, defineActor } from '../../index.ts';
import { createSharedCli } from '../support/cli.ts';
import { type PlainServer, startJetStream } from '../support/servers/jetStreamServer.ts';
import { reservePort } from '../support/servers/ports.ts';
import { openBrowser } from '../support/web/browser.ts';
import { listenDuringTest } from '../support/web/requests.ts';
import { visit } from '../support/web/visitor.ts';

const cli = createSharedCli();
let browser: Browser;
let server: PlainServer;

beforeAll(async () => {
  [browser, server] = await Promise.all([openBrowser(), startJetStream(join(cli.root, 'nats'))]);
});
afterAll(() => Promise.all([browser?.close(), server?.down()]));

const machine = createMachine({ initial: 'placed', states: { placed: { on: { pay: 'paid' } }, paid: {} } });
const order = defineActor({ name: 'order', machine });
const prefix = '/tools';

const startViz = async (port: number) => {
  const viz = cli.start(['viz', '--nats', server.url, '--json', '--port', String(port)]);
  const stop = async (): Promise<void> => {
    viz.signal('SIGINT');
    await viz.ended;
  };
  onTestFinished(stop);
  return { tokenPath: new URL(String((await viz.line('console')).console)).pathname.slice(0, -1), stop };
};

const startProxy = async (port: number, settings: { forwardsUpgrades: boolean }): Promise<string> => {
  const rewrite = ({ headers, method, url = '' }: IncomingMessage) => ({
    method,
    path: url.slice(prefix.length),
    headers: { ...headers, host: 'ui.example' },
  });
  const proxy = createServer((incoming, response) => {
    const forwarded = request({ host: '127.0.0.1', port, agent: false, ...rewrite(incoming) }, (reply) => {
      pipeline(reply, response.writeHead(reply.statusCode ?? 502, reply.headers), () => undefined);
    });
    forwarded.on('error', () => (response.headersSent ? response.destroy() : response.writeHead(502).end('<h1>502')));
    incoming.pipe(forwarded);
  });
  proxy.on('upgrade', (incoming, socket) => {
    if (!settings.forwardsUpgrades) return void socket.destroy();
    const { headers, path } = rewrite(incoming);
    const upstream = connect(port, '127.0.0.1');
    const headerLines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
    upstream.write(`GET ${path} HTTP/1.1\r\n${headerLines.join('')}\r\n`);
    pipeline(socket, upstream, socket, () => undefined);
  });
  return `${await listenDuringTest(proxy)}${prefix}`;
};

it('says why it cannot connect through a proxy, and follows an actor once it can', async () => {
  const children = [actor(order)];
  const system = await createSystem({ name: 'shop', namespace: '', nats: { servers: server.url }, children });
  onTestFinished(async () => void (await system.stop()));
  const port = await reservePort();
  const viz = await startViz(port);
  const settings = { forwardsUpgrades: false };
  // The address lacks its final slash.
  const page = await visit(browser, `${await startProxy(port, settings)}${viz.tokenPath}#view=actors&actor=shop/order`);
  onTestFinished(() => page.close());
  await page.getByText('If you use a proxy, it must forward WebSocket upgrades.').waitFor();

  settings.forwardsUpgrades = true;
  await page.locator('[data-state="placed"][data-active]').waitFor();
  expect(await page.locator('.banner').count()).toBe(0);
  system.actor(order).send({ type: 'pay' });
  await page.locator('[data-state="paid"][data-active]').waitFor();

  await viz.stop();
  await page.getByText(/^The connection to the web UI server was lost/).waitFor();
  await startViz(port);
  await page.getByText(/^This address has expired.*Run isochron viz/).waitFor();
});
