/** An unlisted task does not run again after it has killed a real process, although its caller retries. */
// @module-tag slow
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { type PlainServer, startJetStream } from '../../../support/servers/jetStreamServer.ts';
import { sharedDirectory, temporaryDirectory } from '../../../support/temporary.ts';

const application = fileURLToPath(new URL('../../../support/durable/killedPaymentApplication.mjs', import.meta.url));
const serverFolder = sharedDirectory();
let server: PlainServer;
beforeAll(async () => {
  server = await startJetStream(serverFolder);
});
afterAll(() => server.down());

const run = async (options: object) => {
  const child = spawn(process.execPath, [application, JSON.stringify(options)]);
  onTestFinished(() => void child.kill('SIGKILL'));
  const [stdout, stderr, [, signal]] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'exit')]);
  return { output: stdout + stderr, signal };
};

const isolations = ['inline', 'thread', 'process'];

test.each([
  ...isolations.map((isolation) => ['actor', isolation, 'SQLite']),
  ...['SQLite', 'NATS'].flatMap((store) => [
    ['keyed', 'inline', store],
    ...isolations.map((isolation) => ['singleton', isolation, store]),
  ]),
])('%s (%s) on %s charges once, and reports an unknown outcome', async (kind, isolation, store) => {
  const folder = temporaryDirectory();
  const chargesFile = join(folder, 'charges');
  const storage =
    store === 'NATS'
      ? { nats: { servers: server.url }, namespace: `${kind}-${isolation}` }
      : { store: join(folder, 'shop.db') };
  const options = { kind, isolation, storage, chargesFile };
  expect(await run({ ...options, isKilled: true })).toMatchObject({ signal: 'SIGKILL' });
  expect((await run(options)).output).toContain('state: unsure');
  expect(readFileSync(chargesFile, 'utf8')).toBe('charged\n');
});
