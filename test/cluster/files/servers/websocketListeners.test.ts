/** A server has a WebSocket listener only if its cluster asked for one. */
// @module-tag slow
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readClusterFiles } from '../../../../cluster/files/clusterFiles.ts';
import { listWebsocketListeners } from '../../../../cluster/files/servers/websocketListeners.ts';
import { createCli } from '../../../support/cli.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';

const urlOf = (number: number) => `tls://v${number}.invalid:4222`;

const init = async (...options: readonly string[]) => {
  const cli = createCli();
  const dir = join(cli.root, 'site');
  const { code, stderr } = await cli.call('init', dir, '--devices', '0', ...options);
  expect(code, stderr).toBe(0);
  const offline = ['--dir', dir, '--nats', `tls://${await startClosingServer()}`, '--yes'];
  const change = async (...words: readonly string[]): Promise<void> => {
    const result = await cli.call(...words, ...offline);
    expect(result.code, result.stderr).toBe(0);
  };
  const listeners = () => listWebsocketListeners(readClusterFiles(dir)).map(({ host, port }) => `${host}:${port}`);
  const filesWithWebsocket = () =>
    readdirSync(dir, { recursive: true, encoding: 'utf8' })
      .filter((file) => /\.(json|conf)$|dns\.txt$/.test(file))
      .filter((file) => /websocket|\/ws"/.test(readFileSync(join(dir, file), 'utf8')));
  return { change, filesWithWebsocket, listeners };
};

test.each([
  ['one local server', ['--validators', '1'], 1],
  ['local servers', ['--validators', '2'], 2],
  ['a shared server', ['--nats', urlOf(1)], 1],
  ['remote servers', ['--nats', [1, 2].map(urlOf).join()], 2],
])('init opens a WebSocket port on %s only if asked', async (_, options, count) => {
  expect((await init(...options)).filesWithWebsocket()).toEqual([]);
  const asked = await init(...options, '--websocket');
  expect(asked.listeners()).toHaveLength(count);
  expect(asked.filesWithWebsocket()).toEqual(expect.arrayContaining(['dns.txt', 'isochron.json', 'nats.conf']));
});

test.each([
  [[], []],
  [['--websocket'], ['v2.invalid:5222', 'v5.invalid:5222', 'v6.invalid:5300']],
])('added and moved servers of a cluster created with %j listen on %j', async (options, expected) => {
  const { change, filesWithWebsocket, listeners } = await init('--nats', [1, 2].map(urlOf).join(), ...options);
  await change('membership', 'add', 'validator-3', '--role', 'validator', '--server', urlOf(3));
  await change('move', 'validator-3', 'v5.invalid');
  await change('move', 'validator-1', 'v4.invalid');
  await change('move', 'validator-1', 'v6.invalid:4300');
  expect(listeners().toSorted()).toEqual(expected);
  expect(filesWithWebsocket().length > 0).toBe(expected.length > 0);
});
