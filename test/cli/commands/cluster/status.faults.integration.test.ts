/** Tests that commands and metrics report the true state of a running cluster. */
// @module-tag slow
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { beforeAll, expect, test } from 'vitest';
import { askService } from '../../../../client/index.ts';
import { readLogin } from '../../../../client/login.ts';
import { hostStoreKey } from '../../../../cluster/files/servers/serverFile.ts';
import { version } from '../../../../runtime/version.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { createSharedCli } from '../../../support/cli.ts';
import { initCluster } from '../../../support/commandContext.ts';
import { parseExposition } from '../../../support/exposition.ts';
import { until } from '../../../support/until.ts';

const cli = createSharedCli();
const dir = join(cli.root, 'lab');
const nodeDir = join(dir, 'nodes', 'validator-1');

const check = async (directory = dir) => {
  const { code, stdout } = await cli.call('status', '--check', '--json', '--dir', directory);
  return { code, ...JSON.parse(stdout) };
};

beforeAll(async () => {
  await initCluster(dir, { validators: 1, devices: 1 });
  await cli.start(['up', dir, '--json'], { ISOCHRON_HARDWARE: 'sim:' }).line('ready');
  await until('a healthy cluster', async () => (await check()).code === 0 || undefined);
});

test('isochron up exports the counters of each node', async () => {
  expect(await cli.call('mat', 'grant', 'device-1', '--dir', dir)).toMatchObject({ code: 0 });
  const { healthUrl } = await check();
  const scrape = async () =>
    parseExposition(await (await fetch(`${healthUrl}/metrics`)).text()).flatMap(({ samples }) => samples);
  await expect
    .poll(async () => (await scrape()).filter(({ name }) => name === 'isochron_tokens_issued_total'))
    .toMatchObject([
      { labels: { node: 'validator-1' }, value: 1 },
      { labels: { node: 'device-1' }, value: 0 },
    ]);
});

test.concurrent('status --check fails while a stream is nearly full', async () => {
  const { seed } = hostStoreKey(readFileSync(join(dir, 'keys', 'host.nk'), 'utf8').trim());
  const connection = await connectJetStream({ servers: readLogin(dir).nats, seed, node: 'operator' });
  try {
    const { streams } = await jetstreamManager(connection);
    await streams.add({ name: 'isochron-full', subjects: ['full'], max_bytes: 10_000, discard: 'new' });
    await connection.request('full', new Uint8Array(9_500));
    const problems = expect.arrayContaining([expect.stringContaining('nearly full: isochron-full')]);
    expect(await check()).toMatchObject({ code: 3, problems });
  } finally {
    await connection.close();
  }
});

/** Starts a proxy to the NATS server that drops all replies once it has forwarded a registration. */
const startLossyProxy = async () => {
  let hasRegistered = false;
  const proxy = createServer((client) => {
    const server = connect(Number(new URL(readLogin(dir).nats).port), '127.0.0.1');
    client.on('data', (data) => {
      hasRegistered ||= data.includes('delivery.register');
    });
    client.pipe(server).on('data', (data) => hasRegistered || client.write(data));
    client.on('error', () => server.destroy());
    server.on('error', () => client.destroy());
  });
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  return proxy.unref();
};

test.concurrent('delivery register keeps the key if the reply is lost, and deletes it after a rejection', async ({
  onTestFinished,
}) => {
  const proxy = await startLossyProxy();
  onTestFinished(() => void proxy.close());
  const register = (...words: readonly string[]) => cli.call('delivery', 'register', 'alice', '--dir', dir, ...words);
  const lost = await register('-o', 'alice.key', '--nats', `nats://127.0.0.1:${(proxy.address() as AddressInfo).port}`);
  expect(lost.code).not.toBe(0);
  expect((await register('-o', 'second.key')).code).not.toBe(0);
  expect(['alice.key', 'second.key'].filter((file) => existsSync(join(cli.root, file)))).toEqual(['alice.key']);
  expect(await register('--key', /--key (\S+)/.exec(lost.stderr)![1]!)).toMatchObject({ code: 0 });
});

test('a stopped sampler fails the radios component, which the local API lists separately', async () => {
  expect(await cli.call('stop', 'device-1/sampler', '--yes', '--dir', dir)).toMatchObject({ code: 0 });
  const radios = expect.objectContaining({ name: 'radios', status: 'failed' });
  for (const directory of [dir, nodeDir])
    await expect.poll(() => check(directory)).toMatchObject({ code: 3, components: expect.arrayContaining([radios]) });
  expect(await askService(nodeDir, 'get_health', {})).toMatchObject({ optionalComponents: [radios] });
});

test('the nodes of isochron up restart for new parameters, and status names one that cannot', async () => {
  const [file, deviceFile] = [join(dir, 'isochron.json'), join(dir, 'nodes/device-1/isochron.json')];
  const config = JSON.parse(readFileSync(file, 'utf8'));
  const deviceText = readFileSync(deviceFile, 'utf8');
  writeFileSync(deviceFile, '{');
  writeFileSync(file, JSON.stringify({ ...config, parameters: { ...config.parameters, epochTolerance: 3 } }));
  expect(await cli.call('membership', 'renew', '--yes', '--dir', dir)).toMatchObject({ code: 0 });
  const checkNode = async (name: string) =>
    JSON.parse((await cli.call('status', '--check', name, '--json', '--dir', dir)).stdout);
  const restartedOnce = { active: true, restarts: 1, problems: [] };
  await expect.poll(() => checkNode('validator-1')).toMatchObject(restartedOnce);
  await expect
    .poll(() => checkNode('device-1'))
    .toMatchObject({
      restarts: 0,
      problems: expect.arrayContaining([expect.stringMatching(/older values.*isochron\.json/)]),
    });
  writeFileSync(deviceFile, deviceText);
  await expect.poll(() => checkNode('device-1')).toMatchObject(restartedOnce);
  for (const directory of [dir, nodeDir])
    await expect.poll(() => check(directory)).toMatchObject({ versions: { [version]: ['validator-1', 'device-1'] } });
});
