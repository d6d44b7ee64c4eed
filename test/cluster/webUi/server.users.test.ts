/** Routes that need no key are restricted to the user who runs the web UI's server. */

import { once } from 'node:events';
import fs from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test, vi } from 'vitest';
import { createProgramHub } from '../../../cluster/webUi/programs.ts';
import { serveWebUi } from '../../../cluster/webUi/server.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { httpVerdict } from '../../support/web/requests.ts';

/** A test cannot connect as another user without root, so it edits what the server reads from the socket tables. */
const editSocketTables = (edit: (table: string) => string): void => {
  const { readFile } = fs;
  const spy = vi.spyOn(fs, 'readFile').mockImplementation(async (file, options) => {
    const content = await readFile(file, options);
    return String(file).includes('/net/tcp') ? edit(String(content)) : content;
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
};

const serve = async (): Promise<string> => {
  const upstream = createServer((socket) => socket.resume().write('INFO {"server_id":"test","version":"2.10.0"}\r\n'));
  await once(upstream.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void upstream.close());
  const server = { servers: `nats://127.0.0.1:${(upstream.address() as AddressInfo).port}` };
  const clock = createVirtualClock({ startMs: 0 });
  const { url, close } = await serveWebUi({
    clock,
    cluster: undefined,
    server,
    programs: createProgramHub({ clock }),
    port: 0,
  });
  onTestFinished(close);
  return url;
};

/** This handshake lacks its key, so the bridge responds with 400 to a caller who is admitted. */
const upgrade = { connection: 'upgrade', upgrade: 'websocket' };

test.each<[string, (table: string) => string, boolean]>([
  ['the same user', (table) => table, true],
  ['another user', (table) => table.replace(/^( *(?:\S+ +){7})\d+/gm, (_, start) => `${start}54321`), false],
  ['an unknown user', () => '', false],
])('the bridge and the inspector check a connection from %s', async (_, edit, isOwn) => {
  const url = await serve();
  editSocketTables(edit);
  // Only Linux reveals who owns a connection.
  const isAdmitted = isOwn || process.platform !== 'linux';
  expect(await httpVerdict(url, '/nats', upgrade)).toBe(isAdmitted ? 400 : 403);
  expect(await httpVerdict(url, '/programs/steps?actor=a')).toBe(isAdmitted ? 'NOT_FOUND' : 'USER_DENIED');
});

test('the bridge rejects another site, even in a browser of the same user', async () => {
  expect(await httpVerdict(await serve(), '/nats', { ...upgrade, origin: 'http://page.test' })).toBe(403);
});
