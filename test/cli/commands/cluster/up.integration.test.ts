/** `isochron up` with a real nats-server and real node processes: startup, readiness, failures and shutdown. */
// @module-tag slow
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import type { Bus } from '../../../../bus/bus.ts';
import type { ClusterRecord } from '../../../../cluster/clusterRecords.ts';
import { type Cli, connectAsOperator, createCli, epochOf, pidsOf, unitOf, waitForExits } from '../../../support/cli.ts';
import { writeCertificate } from '../../../support/cluster/certificate.ts';
import { initCluster } from '../../../support/commandContext.ts';
import { requireNatsServer } from '../../../support/servers/natsServer.ts';
import { reservePort } from '../../../support/servers/ports.ts';
import { until } from '../../../support/until.ts';

const nodes = ['validator-1', 'validator-2', 'device-1'];
/** Each node is a process that is slow to start, so tests use a single one unless the number matters. */
const oneNode = ['--validators', '1', '--devices', '0'];
const oneLine = /^[^\n]+\n$/;

let cli: Cli;
let dir: string;
let operator: Bus | undefined;
beforeEach(() => {
  requireNatsServer();
  cli = createCli();
  dir = join(cli.root, 'lab');
});
afterEach(async () => {
  await operator?.drain();
  operator = undefined;
});

const startUp = async (args: readonly string[], env?: Readonly<Record<string, string>>) => {
  const up = cli.start(['up', '--json', ...args], env);
  const line = await up.line('ready');
  return { up, line, dir: String(line.dir), nats: String(line.nats) };
};

const records = (): readonly ClusterRecord[] => {
  const folder = join(cli.root, 'state', 'isochron', 'clusters');
  // The folder also contains lock files and partly written records.
  const names = readdirSync(folder).filter((name) => name.endsWith('.json'));
  return names.map((name) => JSON.parse(readFileSync(join(folder, name), 'utf8')) as ClusterRecord);
};

test('up reports readiness and suggests commands, and Ctrl-C stops it, removes its files and ends logs -f', async () => {
  const up = cli.start(['up', ...oneNode]);
  const record = await until('a server', () => records().find(({ nats }) => nats !== null));
  const following = cli.start(['logs', '-f', '--json']);
  await until('all to agree', () => following.lines().find(({ action }) => action === 'ready'));
  up.signal('SIGINT');
  const { code, stdout, stderr } = await up.ended;
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  expect(stdout).toMatch(/^Ready: 1 validator and 0 devices agree on epoch \d+; validator-1 leads/);
  expect(stdout).toMatch(/(\n {2}npx isochron \w+.*){3}\n$/);
  expect(await following.ended).toMatchObject({
    code: 0,
    stderr: expect.stringMatching(/was removed: .* has stopped\n$/),
  });
  expect(existsSync(record.dir)).toBe(false);
  expect(records()).toEqual([]);
});

test.each([[['SIGTERM']], [['SIGHUP', 'SIGHUP']]] as const)(
  'up stops cleanly on %s during startup, and removes its keys',
  async (signals) => {
    const up = cli.start(['up', ...oneNode]);
    const record = await until('a record', () => records()[0]);
    for (const signal of signals) up.signal(signal);
    expect(await up.ended).toMatchObject({ code: 0 });
    expect(existsSync(record.dir)).toBe(false);
  },
);

test('a cluster survives its terminal under nohup, is found from any folder, is distinguished from another, and is cleaned up after SIGKILL', async () => {
  const a = await startUp(oneNode, { _: '/usr/bin/nohup' });
  a.up.signal('SIGHUP');
  expect(a.line).toEqual({
    ready: true,
    dir: a.dir,
    nats: a.nats,
    console: expect.stringMatching(/\/[0-9a-f]{32}\/#viewer$/),
    nodes: ['validator-1'],
  });
  const elsewhere = cli.with({ cwd: '/' });
  expect(await elsewhere.call('ps', '--json')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining('validator-1'),
  });
  expect((await elsewhere.call('config', '--json')).stdout).toContain(a.dir);

  const b = await startUp(oneNode);
  const { code, stderr } = await cli.call('ps');
  expect(code).toBe(2);
  expect(stderr).toContain(a.dir);
  expect(stderr).toContain(b.dir);
  expect(await cli.call('ps', '--dir', b.dir)).toMatchObject({ code: 0 });
  expect(await cli.call('ps', '--nats', a.nats)).toMatchObject({ code: 0 });
  // `down` for a directory that is not running lists the clusters that are.
  expect((await cli.call('down', cli.root)).stdout).toContain(a.dir);

  operator = await connectAsOperator(b.dir, b.nats);
  const pids = await pidsOf(operator);
  expect(pids).toHaveLength(2);
  b.up.signal('SIGKILL');
  await b.up.ended;
  await waitForExits(pids);
  // These commands run in separate processes, because the temporary folder is a property of the process.
  expect(await cli.run('ps')).toMatchObject({ code: 0 });
  expect(existsSync(b.dir)).toBe(true);
  // Any `up` cleans up first, even one that then finds its directory taken.
  expect((await cli.run('up', a.dir)).stderr).toContain('already up');
  expect(existsSync(b.dir)).toBe(false);
  a.up.signal('SIGTERM');
  expect(await a.up.ended).toMatchObject({ code: 0 });
});

test('only one up can run a directory, and a later up in the background keeps its epochs, terms and logs', async () => {
  const port = await reservePort();
  const url = `nats://[::1]:${port}`;
  await initCluster(dir, { nats: url, validators: 1, devices: 1 });
  const first = await startUp(['lab']);
  expect(first.nats).toBe(url);
  const refused = await cli.call('up', dir);
  expect(refused).toMatchObject({ code: 1, stdout: '', stderr: expect.stringMatching(oneLine) });
  expect(refused.stderr).toContain(`process ${first.up.pid})`);
  operator = await connectAsOperator(dir, url);
  const before = await epochOf(operator, 'device-1');
  await operator.drain();
  first.up.signal('SIGTERM');
  expect(await first.up.ended).toMatchObject({ code: 0 });
  const logs = ['validator-1', 'device-1', 'host', 'nats-server'].map((name) => {
    const text = readFileSync(join(dir, 'logs', `${name}.ndjson`), 'utf8');
    for (const line of text.trimEnd().split('\n'))
      expect(JSON.parse(line)).toMatchObject({ node: name, action: expect.any(String), time: expect.any(Number) });
    return { name, text };
  });

  const second = await cli.run('up', 'lab', '-d', '--wait', '--json');
  expect(second).toMatchObject({ code: 0, stderr: '' });
  expect(JSON.parse(second.stdout)).toMatchObject({ ready: true, nats: url });
  operator = await connectAsOperator(dir, url);
  const after = await epochOf(operator, 'device-1');
  expect(after.epoch).toBeGreaterThanOrEqual(before.epoch);
  expect(after.term).toBeGreaterThan(before.term);
  for (const { name, text } of logs)
    expect(readFileSync(join(dir, 'logs', `${name}.ndjson`), 'utf8').startsWith(text), name).toBe(true);
  const pids = await pidsOf(operator);
  await operator.drain();
  const down = await cli.call('down', 'lab', '--json');
  expect(down).toMatchObject({ code: 0, stderr: '' });
  await waitForExits([...pids, (JSON.parse(down.stdout) as { pid: number }).pid]);
  expect((await cli.call('down', 'lab', '--json')).stdout).toBe('{"stopped":false,"dir":null,"pid":null}\n');
});

test('a failed start prints one line and leaves nothing behind, in the foreground and in the background', async () => {
  await initCluster(dir, { validators: 1, devices: 1 });
  const config = readFileSync(join(dir, 'isochron.json'), 'utf8');
  const { port } = new URL((JSON.parse(config) as { nats: { url: string } }).nats.url);
  const taken = createServer();
  await new Promise<void>((resolve) => taken.listen(Number(port), '127.0.0.1', resolve));
  const busy = await cli.call('up', 'lab');
  expect([busy.code, busy.stderr]).toEqual([6, expect.stringMatching(oneLine)]);
  expect(busy.stderr).toContain(`port in use: 127.0.0.1:${port}`);
  await new Promise((resolve) => taken.close(resolve));

  writeFileSync(join(dir, 'nodes', 'validator-1', 'data.sqlite'), 'x'.repeat(8_192));
  const damaged = await cli.run('up', 'lab');
  expect([damaged.code, damaged.stderr]).toEqual([2, expect.stringMatching(oneLine)]);
  expect(damaged.stderr).toContain('validator-1/data.sqlite: ');
  expect(records()).toEqual([]);

  writeFileSync(join(dir, 'isochron.json'), '{"cluster": 1}');
  for (const more of [[], ['-d']]) {
    const { code, stdout, stderr } = await cli.run('up', 'lab', ...more);
    expect([code, stdout, stderr]).toEqual([2, '', expect.stringMatching(oneLine)]);
    expect(stderr).toContain('isochron.json');
  }
  const none = await cli.call('up', 'other');
  expect(none.stderr).toMatch(/^isochron: \S+other: .* isochron init \S+other\n$/);
  expect(await cli.call('up', '--wait')).toMatchObject({ code: 2, stderr: expect.stringMatching(oneLine) });
});

test('up serves TLS with a certificate at the path that init specifies', async () => {
  const port = await reservePort();
  const url = `tls://localhost:${port}`;
  await initCluster(dir, { nats: url, validators: 1, devices: 0 });
  mkdirSync(join(dir, 'tls'));
  const { caFile } = writeCertificate(join(dir, 'tls'));
  for (const file of ['.', 'nodes/validator-1'].map((at) => join(dir, at, 'isochron.json'))) {
    const json = JSON.parse(readFileSync(file, 'utf8')) as { nats: { tls?: object } };
    writeFileSync(file, JSON.stringify({ ...json, nats: { ...json.nats, tls: { ...json.nats.tls, caFile } } }));
  }
  expect((await startUp(['lab'])).nats).toBe(url);
  expect(await cli.call('status', '--dir', dir)).toMatchObject({ code: 0 });
});

test('without a nats-server, a temporary cluster runs in one process, but a directory or -d is refused', async () => {
  const without = cli.with({ env: { NATS_SERVER_BIN: '/nowhere/nats-server' } });
  const { code, stdout, stderr } = await without.run('up', '--json', '--for', '100ms');
  expect(code).toBe(0);
  expect(JSON.parse(stdout)).toMatchObject({ ready: true, nats: null, nodes });
  expect(stderr).toMatch(oneLine);
  expect(stderr).toMatch(/in-memory bus.*other terminals cannot reach.*correct or unset that variable/);
  expect(await without.call('up', '-d')).toMatchObject({ code: 2, stdout: '' });
  await initCluster(dir, { validators: 1, devices: 0 });
  expect(await without.call('up', 'lab')).toMatchObject({ code: 2, stderr: expect.stringMatching(oneLine) });
});

test.each(['SIGTERM', 'SIGKILL'] as const)(
  'a node that receives %s while up is starting is restarted',
  async (signal) => {
    await initCluster(dir, { validators: 1, devices: 0 });
    // The first incarnation signals itself once its handlers are installed, but before it is ready.
    const preload = `import { existsSync, writeFileSync } from 'node:fs';
    const mark = new URL('signalled', import.meta.url);
    if (process.argv.includes('node') && !existsSync(mark)) {
      writeFileSync(mark, '');
      const listen = process.once.bind(process);
      process.once = (event, listener) => {
        if (event === 'disconnect') process.kill(process.pid, '${signal}');
        return listen(event, listener);
      };
    }`;
    writeFileSync(join(cli.root, 'signal.mjs'), preload);
    const { nats } = await startUp([dir], { NODE_OPTIONS: `--import ${join(cli.root, 'signal.mjs')}` });
    operator = await connectAsOperator(dir, nats);
    expect((await unitOf(operator, 'validator-1')).restarts).toBe(1);
  },
);

test('up -d --wait gives up after --timeout, and leaves nothing running', async () => {
  const { code, stderr } = await cli.call('up', '-d', '--wait', '--timeout', '1ms', ...oneNode);
  expect([code, stderr]).toEqual([5, expect.stringContaining('the cluster was not ready within 1 ms')]);
  await expect.poll(async () => (await cli.call('ls')).stdout).toContain('No cluster');
  expect((await cli.call('up', '--timeout', '1s')).code).toBe(2);
});

test('the temporary cluster has sockets and simulated radios, and syncs two folders with actors that survive a kill', async () => {
  // The path of a socket is limited, and the temporary folder has a long path on macOS.
  const TMPDIR = join(cli.root, 'T'.repeat(60));
  mkdirSync(TMPDIR);
  const { up, dir: made, nats } = await startUp([], { TMPDIR });
  expect(existsSync(join(made, 'nodes', 'validator-1', 'service.sock'))).toBe(true);
  const bus = await connectAsOperator(made, nats);
  operator = bus;
  const [first, second] = ['validator-1', 'validator-2'].map((name) => join(made, 'folders', name));
  const arrival = (name: string) => until(`${name} to be synced`, () => readFileSync(join(second!, name), 'utf8'));
  const inspect = async (id: string) => JSON.parse((await cli.call('inspect', id, '--json')).stdout);
  await arrival('README.txt');
  expect(await until('the sampler', () => inspect('device-1/sampler'))).toMatchObject({
    snapshot: { context: { simulated: true } },
  });
  for (const id of ['validator-1/conflictResolver', 'validator-2/replication']) {
    expect(await cli.call('kill', id)).toMatchObject({ code: 0 });
    await until(`${id} to restart`, async () => (await inspect(id)).unit.restarts === 1 || undefined);
  }
  writeFileSync(join(first!, 'later.txt'), 'written after the kills');
  expect(await arrival('later.txt')).toBe('written after the kills');
  up.signal('SIGTERM');
  expect(await up.ended).toMatchObject({ code: 0, stderr: '' });
  expect(existsSync(made)).toBe(false);
});
