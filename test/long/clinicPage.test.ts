/** Runs the page of examples/clinic in Chromium, while its processes are killed. `SCREENSHOTS` names a folder for images. */
import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import { startClinic } from '../support/clinic.ts';
import { until } from '../support/until.ts';
import { openBrowser } from '../support/web/browser.ts';

/** Starts a TCP load balancer that sends each new connection to the port that `choose` returns. */
const startBalancer = async (choose: () => number): Promise<string> => {
  const server = createServer((client) => {
    const upstream = createConnection(choose(), '127.0.0.1');
    const link = (from: Socket, to: Socket) => from.on('error', () => to.destroy()).pipe(to);
    link(client, upstream);
    link(upstream, client);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
};

test('two tabs stay in sync when the process that owns their booking is killed', async () => {
  const { ports, kill, calls, natsUrl } = await startClinic();
  const [nats, browser] = [await connect({ servers: natsUrl }), await openBrowser()];
  onTestFinished(async () => void (await Promise.all([nats.close(), browser.close()])));
  let live = [...ports];
  const url = await startBalancer(() => live[0] ?? 0);
  const context = await browser.newContext();
  const errors: Error[] = [];
  context.on('weberror', (error) => errors.push(error.error()));
  const [desktop, phone, stranger] = [await context.newPage(), await context.newPage(), await browser.newPage()];
  await phone.setViewportSize({ width: 360, height: 640 });
  const bothShow = async (heading: string): Promise<void> => {
    for (const [name, tab] of Object.entries({ desktop, phone })) {
      await tab.getByRole('heading', { name: heading }).waitFor();
      if (process.env.SCREENSHOTS)
        await tab.screenshot({ path: join(process.env.SCREENSHOTS, `${name} ${heading}.png`) });
    }
  };
  const hasBooking = async (port: number): Promise<boolean> => {
    const reply = await nats.request(`iso.v1.local.ask.clinic-${port}.test.supervisor.tree`, '{}', { timeout: 10_000 });
    return reply.json<TreeNode>().children.some(({ id, state }) => id.endsWith('/booking') && state === '1 awake');
  };

  await desktop.goto(url);
  await stranger.goto(url);
  await phone.goto(desktop.url());
  await bothShow('Book a visit');
  await desktop.getByRole('button', { name: '10:00' }).click();
  await bothShow('Please pay');
  await stranger.getByRole('button', { name: '10:00', disabled: true }).waitFor();

  const owner = await until('the owner', async () => {
    for (const port of live) if (await hasBooking(port)) return port;
    return undefined;
  });
  live = live.filter((port) => port !== owner);
  await kill(owner);
  await phone.getByRole('button', { name: 'Pay' }).click();
  await bothShow('You are booked');
  const phoneBodies: string[] = [];
  phone.on('request', (request) => phoneBodies.push(request.postData() ?? ''));
  // The second half of a double click on Pay lands on Cancel.
  await phone.getByRole('button', { name: 'Cancel' }).dispatchEvent('click', { detail: 2 });

  // This process holds the event streams of all tabs.
  await kill(live.shift() ?? 0);
  await desktop.getByRole('button', { name: 'Cancel' }).click();
  await bothShow('Your visit is cancelled');
  await stranger.getByRole('button', { name: '10:00', disabled: false }).waitFor();
  expect(calls().filter((call) => call.startsWith('charge'))).toEqual(['charge ann@example.com']);
  expect(phoneBodies.join()).not.toContain('"cancel"');
  expect(errors).toEqual([]);
  await stranger.goto(`${url}/?guessed`);
  await stranger.getByText('This link does not work').waitFor();

  // Open event streams must not keep a process from shutting down.
  const exited = kill(live[0] ?? 0, 'SIGTERM');
  await expect.poll(() => Promise.race([exited, 'running'])).toBe(0);
}, 300_000);
