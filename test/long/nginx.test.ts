/** A live list in Chromium, behind nginx over HTTP/1.1, where a browser has six connections to a host. */
// @module-tag nginx
import { join } from 'node:path';
import { buildSync } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../client/remote/index.ts';
import { findFreeServerPort } from '../../cluster/host/servers/ports.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { root } from '../support/repository.ts';
import { nginx } from '../support/runner/prerequisites.ts';
import { openBrowser } from '../support/web/browser.ts';
import { createApplication, recipe, startProcess, startServer, writeFiles } from '../support/web/recipes.ts';

const rows = Array.from({ length: 100 }, (_, index) => index);

const script = `
import { connect } from './dist/client/remote/index.js';
const app = connect('/actors');
app.connection.subscribe(({ status }) => { document.title = status; });
const refs = [${rows}].map((row) => app.actor('counter', 'row-' + row));
for (const ref of refs) {
  const item = document.body.appendChild(document.createElement('li'));
  ref.subscribe((view) => { item.textContent = view?.context.count ?? 0; });
}
window.addToAll = () =>
  Promise.all(refs.map(async (ref, by) => (await ref.request({ type: 'add', by }, { withinMs: 300000 })).outcome));`;

const setUp = async () => {
  const folder = createApplication('hono.mjs');
  const upstream = await findFreeServerPort(createRandom());
  const start = () => startServer(folder, 'hono.mjs', upstream);
  const server = await start();
  const port = await findFreeServerPort(createRandom());
  const temporaryPaths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  );
  writeFiles(folder, {
    'html/index.html': '<!doctype html><body><script src="page.js"></script>',
    'nginx.conf': `daemon off; master_process off; pid nginx.pid; error_log stderr notice; events {}
      http {
        access_log off; ${temporaryPaths.join(' ')}
        server {
          listen 127.0.0.1:${port};
          ${recipe('location').replace('8081', String(upstream))}
          location /decoding/ { proxy_pass http://127.0.0.1:${upstream}/actors/; }
        }
      }`,
  });
  buildSync({ stdin: { contents: script, resolveDir: root }, bundle: true, outfile: join(folder, 'html/page.js') });
  // nginx logs its version once it has bound the port.
  await startProcess(nginx, ['-p', folder, '-c', 'nginx.conf', '-e', 'stderr'], folder).prints('nginx/');
  return { url: `http://127.0.0.1:${port}`, server, start };
};

test.each(['SIGTERM', 'SIGKILL'] as const)('100 live rows stay correct through a restart after %s', async (signal) => {
  const { url, server, start } = await setUp();
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  const errors: Error[] = [];
  page.on('pageerror', (error) => errors.push(error));
  const expectRounds = (rounds: number) =>
    expect.poll(() => page.locator('li').allTextContents()).toEqual(rows.map((row) => String(rounds * row)));
  const allHandled = rows.map(() => 'handled');
  await page.goto(url);
  expect(await page.evaluate("performance.getEntriesByType('navigation')[0].nextHopProtocol")).toBe('http/1.1');
  await expectRounds(0);
  expect(await page.evaluate('addToAll()')).toEqual(allHandled);
  await expectRounds(1);

  const firstResponse = page.waitForResponse(/row-/);
  const interrupted = page.evaluate('addToAll()');
  await firstResponse;
  await server.stop(signal);
  await expect.poll(() => page.title()).toBe('reconnecting');
  const duringOutage = page.evaluate('addToAll()');
  await start();
  expect([await interrupted, await duringOutage]).toEqual([allHandled, allHandled]);
  await expectRounds(3);
  await expect.poll(() => page.title()).toBe('connected');
  expect(errors).toEqual([]);
});

test('a proxy that decodes paths never delivers an event to another actor', async () => {
  const { url } = await setUp();
  const add = (key: string) => connect(`${url}/decoding`).actor('counter', key).send({ type: 'add', by: 1 });
  const peek = (key: string) => connect(`${url}/actors`).actor('counter', key).peek();
  for (const key of ['a/b', 'shop/counter/7']) {
    expect(await add(key)).toBe(true);
    expect(await peek(key)).toMatchObject({ context: { count: 1 } });
  }
  await expect(add('shop/../7')).rejects.toMatchObject({ status: 400 });
  expect(await peek('7')).toBeNull();
});
