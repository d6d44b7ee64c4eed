/** Runs `isochron node` as it runs in production: one process with its files, with or without a server. */
// @module-tag slow
import { execFile, fork } from 'node:child_process';
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { nodePaths } from '../../../../cluster/files/nodeFiles.ts';
import { loadCluster } from '../../../../cluster/files/readCluster.ts';
import { hostAndPort } from '../../../../cluster/files/servers/addresses.ts';
import { type ManagedServer, startNatsServer } from '../../../../cluster/host/servers/natsServer.ts';
import { isPidInUse } from '../../../../cluster/processIdentity.ts';
import { createClock } from '../../../../index.ts';
import { openStore } from '../../../../storage/sqlite/store.ts';
import {
  type Cli,
  connectAsOperator,
  createCli,
  epochOf,
  mainFile,
  type RunningCommand,
} from '../../../support/cli.ts';
import { initCluster } from '../../../support/commandContext.ts';
import { requireNatsServer } from '../../../support/servers/natsServer.ts';
import { reservePort } from '../../../support/servers/ports.ts';
import { until } from '../../../support/until.ts';

let cli: Cli;
let dir: string;
let server: ManagedServer | undefined;
beforeEach(async () => {
  requireNatsServer();
  cli = createCli();
  dir = join(cli.root, 'lab');
  const port = await reservePort();
  await initCluster(dir, { nats: `nats://127.0.0.1:${port}` });
});
afterEach(async () => {
  await server?.stop();
  server = undefined;
});

const nodeDir = (name: string): string => join(dir, 'nodes', name);
const start = (name: string): RunningCommand => cli.start(['node', nodeDir(name)]);
/** Resolves with the first log line that has this action. */
const logged = (running: RunningCommand, action: string) =>
  until(`${action} in the log`, () => running.lines().find((line) => line.action === action));

/** Starts the cluster's server separately, with the generated configuration. */
const startServer = async (): Promise<string> => {
  const { config, users } = await loadCluster(dir);
  const storeDirectory = join(cli.root, 'server', 'jetstream');
  server = await startNatsServer({
    directory: join(cli.root, 'server'),
    clock: createClock(),
    config: { cluster: 'lab', users, storeDirectory, ...hostAndPort(config.nats.url) },
  });
  return server.url;
};

/**
 * Runs a Python program from examples/.
 * @throws Error with the program's output if it fails
 */
const python = async (file: string, ...args: readonly string[]): Promise<string> => {
  const path = fileURLToPath(new URL(`../../../../examples/${file}`, import.meta.url));
  return (await promisify(execFile)('python3', [path, ...args])).stdout;
};

test('a node counts epochs without its server, connects when the server starts, locks its directory, and keeps its term after SIGKILL', async () => {
  const first = start('validator-2');
  await logged(first, 'bus_away');
  // The second process waits several seconds for the lock, during which the first one counts an epoch.
  const second = start('validator-2');
  await logged(first, 'epoch_began');
  const url = await startServer();
  await logged(first, 'bus_connected');
  const operator = await connectAsOperator(dir, url);
  const before = await until('a head', async () => {
    const epoch = await epochOf(operator, 'validator-2');
    return epoch.clusterHead === null ? undefined : epoch;
  });
  expect(before.clusterHead).toBe('validator-2');
  const { code, stderr } = await second.ended;
  expect([code, stderr]).toEqual([1, expect.stringMatching(/^.*another process has this store open.*\n$/)]);
  first.signal('SIGKILL');
  await first.ended;
  start('validator-2');
  await until('a higher term', async () =>
    (await epochOf(operator, 'validator-2')).term > before.term ? true : undefined,
  );
  await operator.drain();
});

test('a node gives a Python program the epoch, keys and a token, with or without its server', {
  tags: 'python',
}, async () => {
  const url = await startServer();
  for (const name of ['validator-1', 'validator-2', 'device-1']) start(name);
  const operator = await connectAsOperator(dir, url);
  await until('a head', async () => (await epochOf(operator, 'validator-1')).clusterHead ?? undefined);
  await operator.drain();
  const expected =
    /^validator-\d counts epoch \d+\ndevice-1 is called [0-9a-f]{24} and has keys with validator-\d\nits token, signed by validator-1: ok\n$/;
  expect(await python('service.py', dir)).toMatch(expected);
  await server?.stop();
  server = undefined;
  expect(await python('service.py', dir)).toMatch(expected);
});

test('a node waits for a command that is inspecting its store, and stops cleanly', async () => {
  const store = openStore(nodePaths(nodeDir('device-1')).store);
  const node = start('device-1');
  const waiting = await node.line('timeoutMs').finally(() => store.close());
  expect(waiting).toMatchObject({ action: 'waiting_for_store_lock', file: expect.stringMatching(/data\.sqlite$/) });
  await logged(node, 'started');
  node.signal('SIGTERM');
  expect(await node.ended).toMatchObject({ code: 0, stderr: '' });
  for (const line of node.lines())
    expect(line).toMatchObject({ action: expect.any(String), node: 'device-1', time: expect.any(Number) });
});

test('a node exits with its parent process', async () => {
  const child = fork(mainFile, ['node', nodeDir('device-1')], {
    stdio: ['ignore', 'ignore', 'ignore', 'ipc'],
    env: { PATH: process.env.PATH, HOME: cli.root },
  });
  await new Promise((resolve) => child.once('message', resolve));
  child.disconnect();
  await until('it to end', () => (isPidInUse(child.pid ?? 0) ? undefined : true));
});

// Other invalid node files are covered by the unit tests of the cluster files.
test('a node with an invalid file exits 2 with a one-line JSON error and starts nothing', async () => {
  writeFileSync(join(nodeDir('validator-1'), 'isochron.json'), '{}');
  const { code, stdout, stderr } = await cli.run('node', nodeDir('validator-1'), '--json');
  expect({ code, stdout }).toEqual({ code: 2, stdout: '' });
  expect(JSON.parse(stderr)).toMatchObject({ error: { code: 'FILE_INVALID', details: { field: 'cluster' } } });
  expect(existsSync(join(nodeDir('validator-1'), 'data.sqlite'))).toBe(false);
});

test('the built CLI is executable', () => {
  expect(statSync(mainFile).mode & 0o111).toBe(0o111);
  expect(readFileSync(mainFile, 'utf8')).toMatch(/^#!\/usr\/bin\/env node\n/);
});

test('a device whose state files were emptied by a power cut starts without an operator', async () => {
  await startServer();
  start('validator-2');
  const [membership, store] = [join(nodeDir('device-1'), 'membership.json'), join(nodeDir('device-1'), 'data.sqlite')];
  const signed = readFileSync(membership, 'utf8');
  // The file is a hard link to the membership of the other nodes, so it is unlinked first.
  rmSync(membership);
  for (const file of [membership, store]) writeFileSync(file, '');
  await logged(start('device-1'), 'keys_rotated');
  expect(readFileSync(membership, 'utf8')).toBe(signed);
  expect([membership, store].map((file) => existsSync(`${file}.damaged`))).toEqual([true, true]);
});
