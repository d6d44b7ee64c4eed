/** Tests that a cluster with one nats-server per validator survives the loss of most servers. */
// @module-tag slow
import { cpSync, readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import type { Bus } from '../../../bus/bus.ts';
import { connectNats } from '../../../bus/nats/transport.ts';
import { readLogin } from '../../../client/login.ts';
import { readNkey } from '../../../cluster/files/clusterFiles.ts';
import { deriveSystemAccountKey } from '../../../cluster/files/servers/serverFile.ts';
import { probeServerInfo } from '../../../cluster/host/servers/serverInfo.ts';
import type { ServersView } from '../../../cluster/status/servers.ts';
import { createClock } from '../../../index.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { type Cli, createCli, epochOf, unitOf } from '../../support/cli.ts';
import { connectAs, waitForPeers } from '../../support/servers/jetStreamPeers.ts';
import { requireNatsServer } from '../../support/servers/natsServer.ts';
import { reservePorts } from '../../support/servers/ports.ts';
import { until } from '../../support/until.ts';

const all = ['validator-1', 'validator-2', 'validator-3', 'device-1'];
const servers = ['nats-server', 'nats-server-2', 'nats-server-3'];

let cli: Cli;
let dir: string;
let operator: Bus;
beforeEach(async () => {
  requireNatsServer();
  cli = createCli();
  dir = join(cli.root, 'lab');
});
afterEach(async () => {
  await operator?.drain();
});

const init = async (...args: readonly string[]): Promise<void> => {
  expect(await cli.call('init', dir, '--validators', '3', ...args)).toMatchObject({ code: 0, stderr: '' });
};

/** Connects as the operator to any available server. */
const logIn = async (): Promise<void> => {
  const { servers = [], natsSeed: seed, tls, cluster } = readLogin(dir);
  const common = {
    cluster,
    node: 'operator',
    role: 'operator',
    clock: createClock(),
    random: createRandom(),
    verbs,
  } as const;
  operator = await connectNats({ ...common, servers, seed, ...(tls === undefined ? {} : { tls }) });
};

/** Waits until these nodes agree on the epoch and term, and returns the epoch. */
const agreed = (nodes: readonly string[] = all): Promise<number> =>
  until('all to agree', async () => {
    const replies = await Promise.all(nodes.map((node) => epochOf(operator, node).catch(() => undefined)));
    const [first] = replies;
    const same = replies.filter((one) => one?.synchronized && one.epoch === first?.epoch && one.term === first.term);
    return same.length === nodes.length ? first?.epoch : undefined;
  });

const becomes = (id: string, status: string) =>
  until(`${id} to be ${status}`, async () => {
    const unit = await unitOf(operator, id).catch(() => undefined);
    return unit?.status === status ? true : undefined;
  });

/** Stopping the server that the operator is connected to loses the reply and causes a reconnect. */
const stop = async (id: string): Promise<void> => {
  await operator.ask('host', 'supervisor.stop', { id }).catch((error: unknown) => {
    expect(error).toMatchObject({ code: 'BUS_UNAVAILABLE' });
  });
  await becomes(id, 'stopped');
};

const change = async (...words: readonly string[]): Promise<void> => {
  expect(await cli.call('--dir', dir, '--yes', 'membership', ...words)).toMatchObject({ code: 0 });
};

/** Returns a summary of the output of `isochron servers`. */
const seen = async () => {
  const { code, stdout } = await cli.call('servers', '--json');
  const { problems, servers } = JSON.parse(stdout) as ServersView;
  return { code, running: servers.filter(({ running }) => running).length, problems };
};

it('a cluster keeps running on one of three servers, and the last one cannot be stopped', async () => {
  await init('--devices', '0');
  await cli.start(['up', dir, '--json']).line('ready');
  await logIn();
  const validators = all.slice(0, 3);
  let epoch = await agreed(validators);
  expect(await seen()).toEqual({ code: 0, running: 3, problems: [] });
  expect((await cli.call('tree', 'nats-server-2')).stdout).toContain('(validator-2)');
  const [last = '', ...others] = servers;
  for (const id of others) {
    await stop(id);
    const next = await agreed(validators);
    expect(next).toBeGreaterThanOrEqual(epoch);
    epoch = next;
  }
  expect((await cli.call('status')).code).toBe(0);
  const missing = (name: string) => expect.stringContaining(`${name}'s nats-server is missing`);
  expect(await seen()).toEqual({ code: 1, running: 1, problems: [missing('validator-2'), missing('validator-3')] });
  await expect(operator.ask('host', 'supervisor.stop', { id: last })).rejects.toMatchObject({ code: 'SERVER_NEEDED' });
  for (const id of others) {
    await operator.ask('host', 'supervisor.start', { id });
    await becomes(id, 'running');
  }
  await stop(last);
  await agreed(validators);
});

it('standalone nodes run their own servers, survive the loss of one, and get new keys through the membership', async () => {
  const ports = await reservePorts(3);
  await init('--nats', ports.map((port) => `tls://localhost:${port}`).join());
  const at = (name: string, file = ''): string => join(cli.root, 'machines', name, file);
  for (const name of all) cpSync(join(dir, 'nodes', name), at(name), { recursive: true });
  const start = (name: string) => cli.start(['node', at(name)]);
  // Another process holds one server's port, so its validator uses the other servers until the port is free.
  const taken = createServer().listen(ports[2], 'localhost');
  const nodes = new Map(all.map((name) => [name, start(name)]));
  await Promise.all([...nodes.values()].map((node) => until('a start', () => node.lines().find(isStarted))));
  await logIn();
  const before = await agreed();
  taken.close();
  await until('the last server', () => probeServerInfo(`tls://localhost:${ports[2]}`, createClock(), 1_000));

  // A second process finds the store locked before it touches the running server's configuration.
  const configuration = () => readFileSync(at('validator-1', 'nats.conf'), 'utf8');
  const configured = configuration();
  expect((await cli.run('node', at('validator-1'))).stderr).toContain('another process has this store open');
  expect(configuration()).toBe(configured);

  nodes.get('validator-3')?.signal('SIGKILL');
  expect(await agreed(all.filter((name) => name !== 'validator-3'))).toBeGreaterThanOrEqual(before);
  expect(await cli.run('membership', 'new-logins', '--yes', '--dir', dir)).toMatchObject({ code: 0 });
  await until('the end of the former operator', () => operator.status().type !== 'connected' || undefined);
  start('validator-3');
  const { natsSeed: seed, cluster, tls = {} } = readLogin(dir);
  const common = {
    cluster,
    node: 'operator',
    role: 'operator',
    clock: createClock(),
    random: createRandom(),
    verbs,
  } as const;
  for (const port of ports)
    await until(`the new operator at ${port}`, async () => {
      const bus = await connectNats({ ...common, servers: `tls://localhost:${port}`, seed, tls }).catch(
        () => undefined,
      );
      await bus?.drain();
      return bus && true;
    });

  const share = () => readFileSync(at('validator-1', 'mat.share'), 'hex');
  const shared = share();
  const system = await connectAs(
    dir,
    deriveSystemAccountKey(readNkey(join(dir, 'nodes/validator-1/nats.nk')).seed).seed,
  );
  // A validator that was only temporarily down is still a peer.
  await waitForPeers(system, 'validator-1', 'validator-2', 'validator-3');
  await change('remove', 'validator-3');
  await until('the new share', () => share() !== shared || undefined);
  await until('a token of the new key', async () => {
    const { code } = await cli.call('mat', 'grant', '9f3c51d07a2be84466d1c0aa', '--dir', dir);
    return code === 0 || undefined;
  });
  await waitForPeers(system, 'validator-1', 'validator-2');
});

const isStarted = ({ action }: Record<string, unknown>): boolean => action === 'started';
