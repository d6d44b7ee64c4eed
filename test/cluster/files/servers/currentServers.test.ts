/** The membership decides which servers a cluster directory leads to. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readLogin } from '../../../../client/login.ts';
import { readClusterFiles } from '../../../../cluster/files/clusterFiles.ts';
import { readNodeFiles } from '../../../../cluster/files/nodeFiles.ts';
import { readCurrentServers } from '../../../../cluster/files/servers/currentServers.ts';
import { listWebsocketListeners } from '../../../../cluster/files/servers/websocketListeners.ts';
import { resolveServers } from '../../../../cluster/membership/joining.ts';
import { createCli } from '../../../support/cli.ts';
import { startClosingServer } from '../../../support/servers/closingServer.ts';

const urlOf = (number: number) => `tls://v${number}.invalid:4222`;

const createSite = async (...options: readonly string[]) => {
  const cli = createCli();
  const dir = join(cli.root, 'site');
  await cli.call('init', dir, '--validators', '3', '--devices', '0', '--nats', [1, 2, 3].map(urlOf).join(), ...options);
  const offline = ['--dir', dir, '--nats', `tls://${await startClosingServer()}`, '--yes'];
  const change = async (...words: string[]) => {
    const { code, stderr } = await cli.call('membership', ...words, ...offline);
    expect(code, stderr).toBe(0);
  };
  return { change, dir, servers: () => readCurrentServers(readClusterFiles(dir)).servers };
};

test('the list follows validators that are removed, added, and added again at another address', async () => {
  const { change, servers } = await createSite();
  expect(servers()).toEqual([1, 2, 3].map(urlOf));
  await change('remove', 'validator-1');
  expect(servers()).toEqual([2, 3].map(urlOf));
  await change('add', 'validator-4', '--role', 'validator', '--server', urlOf(4));
  expect(servers()).toEqual([2, 3, 4].map(urlOf));
  await change('add', 'validator-1', '--role', 'validator', '--server', urlOf(5));
  expect(servers()?.toSorted()).toEqual([2, 3, 4, 5].map(urlOf));
});

test("neither a client nor doctor uses a removed validator's server", async () => {
  const { change, dir } = await createSite('--websocket');
  await change('remove', 'validator-1');
  expect(readLogin(dir)).toMatchObject({ nats: urlOf(2), servers: [2, 3].map(urlOf) });
  const websockets = () => listWebsocketListeners(readClusterFiles(dir)).map(({ host, port }) => `${host}:${port}`);
  expect(websockets()).toEqual(['v2.invalid:5222', 'v3.invalid:5222']);
  rmSync(join(dir, 'nodes'), { recursive: true });
  expect(websockets()).toEqual([]);
});

test('the configured servers are used if the membership is damaged', async () => {
  const { dir, servers } = await createSite();
  writeFileSync(join(dir, 'membership.json'), '{');
  expect(servers()).toEqual([1, 2, 3].map(urlOf));
});

test("a node does not start with a former validator's server, although its configuration lists it", async () => {
  const { change, dir } = await createSite();
  await change('remove', 'validator-1');
  const { config, snapshot } = await readNodeFiles(join(dir, 'nodes/validator-3'));
  expect(config.nats.servers).toContain(urlOf(1));
  expect(await resolveServers(config, snapshot, () => undefined)).toEqual([3, 2].map(urlOf));
});
