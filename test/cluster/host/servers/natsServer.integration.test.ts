/** The managed nats-server, as a real process: it starts, reloads and stops, and never outlives its parent. */
// @module-tag slow
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { appendFileSync, existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { connect as connectSocket, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { jetstream } from '@nats-io/jetstream';
import { Kvm } from '@nats-io/kv';
import { connect } from 'nats';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { MemoryHub } from '../../../../bus/memory.ts';
import type { ServerConfig } from '../../../../bus/nats/serverConfig.ts';
import { storeAccount } from '../../../../bus/nats/servers.ts';
import { connectNats } from '../../../../bus/nats/transport.ts';
import {
  type ManagedServer,
  type ManagedServerOptions,
  startNatsServer,
} from '../../../../cluster/host/servers/natsServer.ts';
import { defineNatsProcess } from '../../../../cluster/host/servers/supervisedServer.ts';
import { findNatsServer } from '../../../../cluster/install/findNatsServer.ts';
import { type ChildHooks, createClock } from '../../../../index.ts';
import { verbs } from '../../../../protocol/verbs.ts';
import { createVirtualClock } from '../../../../runtime/clock/virtualClock.ts';
import { createRandom } from '../../../../runtime/world/random.ts';
import { connectJetStream } from '../../../../storage/jetstream/connection.ts';
import { relayTo } from '../../../support/faults/relay.ts';
import { clusterLogins, requireNatsServer, type TestLogin } from '../../../support/servers/natsServer.ts';
import { reservePort, reservePorts } from '../../../support/servers/ports.ts';
import { until } from '../../../support/until.ts';

let directory: string;
let servers: ManagedServer[];
let children: ChildProcess[];

beforeEach(() => {
  requireNatsServer();
  directory = mkdtempSync(join(tmpdir(), 'isochron-server-'));
  servers = [];
  children = [];
});
afterEach(async () => {
  for (const child of children) child.kill('SIGKILL');
  await Promise.all(servers.map((server) => server.stop()));
  rmSync(directory, { recursive: true, force: true });
});

const options = (
  config: Partial<ServerConfig> = {},
  more: Partial<ManagedServerOptions> = {},
): ManagedServerOptions => ({
  directory,
  clock: createClock(),
  config: {
    cluster: 'test',
    users: clusterLogins(),
    storeDirectory: join(directory, 'jetstream'),
    port: -1,
    ...config,
  },
  ...more,
});

const start = async (
  config: Partial<ServerConfig> = {},
  more: Partial<ManagedServerOptions> = {},
): Promise<ManagedServer> => {
  const server = await startNatsServer(options(config, more));
  servers.push(server);
  return server;
};

/** Opens a connection to the server. The connection closes when the server exits. */
const watch = (port: number): Promise<{ readonly socket: Socket; readonly ended: Promise<void> }> =>
  new Promise((resolve, reject) => {
    const socket = connectSocket(port, '127.0.0.1');
    const ended = new Promise<void>((end) => socket.once('close', () => end()));
    socket.once('data', () => resolve({ socket, ended }));
    socket.once('error', reject);
    socket.resume();
  });

const parentOf = (pid: number): number =>
  Number(execFileSync('ps', ['-o', 'ppid=', '-p', String(pid)], { encoding: 'utf8' }));

describe('the managed nats-server', () => {
  it('starts on free ports with a store directory of any name, stops on request, and restarts on the same port', async () => {
    const storeDirectory = join(directory, 'tab\t, "quote", \\, \u0001 and \u007f in one näme');
    const log: string[] = [];
    const server = await start({ storeDirectory, websocketPort: -1 }, { onLog: (line) => log.push(line) });
    expect(server.url).toBe(`nats://127.0.0.1:${server.port}`);
    expect(server.websocketPort).toBeGreaterThan(0);
    expect(existsSync(storeDirectory)).toBe(true);
    // Only its owner may read the configuration.
    expect(statSync(server.configFile).mode & 0o777).toBe(0o600);
    expect(readFileSync(server.configFile, 'utf8')).toContain('allow_responses: { max: 1, expires: "1m" }');
    const { ended } = await watch(server.port);
    await server.stop();
    await ended;
    expect(await server.exited).toEqual({ type: 'shutdown' });
    expect(log.join('\n')).toContain('Server is ready');
    await server.stop();
    expect((await start({ port: server.port })).url).toBe(server.url);
  });

  it('admits a new member without disconnecting the others', async () => {
    const port = await reservePort();
    const [old, joining] = clusterLogins();
    const of = (...logins: readonly (TestLogin | undefined)[]) => ({
      ...(options({ port }).config as ServerConfig),
      users: logins.flatMap((login) => login ?? []),
    });
    const server = await start(of(old));
    const common = { servers: server.url, cluster: 'test', clock: createClock(), random: createRandom(), verbs };
    const logIn = ({ name = '', role = 'validator', seed }: Partial<TestLogin> = {}) =>
      connectNats({ ...common, node: name, role, ...(seed === undefined ? {} : { seed }) });
    const first = await logIn(old);
    const statuses: string[] = [];
    first.onStatus(({ type }) => statuses.push(type));
    await expect(logIn(joining)).rejects.toMatchObject({ code: 'BUS_DENIED' });
    server.reload(of(old, joining));
    const second = await until('the new member to be let in', () => logIn(joining).catch(() => undefined));
    await first.flush();
    expect(statuses).toEqual([]);
    await Promise.all([first.drain(), second.drain()]);
  });

  it('disconnects a removed member, which is reachable through every server after it is readmitted', async () => {
    const [portA = 0, portB = 0, routeA = 0, routeB = 0] = await reservePorts(4);
    const [staying, leaving] = clusterLogins() as [TestLogin, TestLogin];
    const of = (port: number, route: number, other: number, users: readonly TestLogin[]): ServerConfig => ({
      cluster: 'test',
      users,
      port,
      routes: {
        server: `validator-${port === portA ? 1 : 2}`,
        port: route,
        secret: '0'.repeat(64),
        others: [`127.0.0.1:${other}`],
      },
    });
    const both = (users: readonly TestLogin[]) =>
      [of(portA, routeA, routeB, users), of(portB, routeB, routeA, users)] as const;
    const [configA, configB] = both([staying, leaving]);
    let reloads = 0;
    const onLog = (line: string): void => {
      if (line.includes('Reloaded server configuration')) reloads++;
    };
    const a = await start(configA, { directory: join(directory, String(portA)), config: configA, onLog });
    const b = await start(configB, { directory: join(directory, String(portB)), config: configB, onLog });
    const link = await relayTo(b.url);
    onTestFinished(() => link.close());
    const common = { cluster: 'test', clock: createClock(), random: createRandom(), verbs };
    const first = await connectNats({ ...common, ...staying, node: staying.name, servers: a.url });
    const second = await connectNats({ ...common, ...leaving, node: leaving.name, servers: link.url });
    second.answer('membership.get', () => ({ envelope: 'here' }));
    const asked = () => first.ask(second.node, 'membership.get').catch(() => undefined);
    await until('an answer', asked);
    const reload = async (users: readonly TestLogin[]): Promise<void> => {
      const [nextA, nextB] = both(users);
      reloads = 0;
      a.reload(nextA);
      b.reload(nextB);
      await expect.poll(() => reloads).toBe(2);
    };
    await reload([staying]);
    await expect.poll(() => second.status().type).not.toBe('connected');
    // Before 2.9.17, nats-server may lose the subscriptions of a client that connects during a reload (nats-server#4130).
    const restoreLink = link.cut();
    await reload([staying, leaving]);
    restoreLink();
    expect(await until('an answer again', asked)).toEqual({ envelope: 'here' });
    await Promise.all([first.drain(), second.drain()]);
  });

  it('opens the streams that version 0.1 stored in another account', async () => {
    const store = join(directory, 'jetstream');
    const before = await startNatsServer({
      ...options(),
      config: `host: 127.0.0.1\nport: -1\njetstream { store_dir: "${store}" }`,
    });
    servers.push(before);
    const open = await connect({ servers: before.url.replace('nats://', '') });
    await (await new Kvm(jetstream(open)).create('kept')).put('key', 'value');
    await open.close();
    await before.stop();
    const [user] = clusterLogins() as [TestLogin];
    const { url } = await start({ users: [user] });
    const connection = await connectJetStream({ servers: url, node: user.name, seed: user.storeSeed });
    expect((await (await new Kvm(jetstream(connection)).open('kept')).get('key'))?.string()).toBe('value');
    await connection.close();
  });

  it("keeps a stream's first messages if a power cut leaves zeros after them", async () => {
    const [user] = clusterLogins() as [TestLogin];
    const open = async () => {
      const server = await start({ users: [user] });
      const connection = await connectJetStream({ servers: server.url, node: user.name, seed: user.storeSeed });
      onTestFinished(() => connection.close());
      return { server, bucket: await new Kvm(jetstream(connection)).create('kept') };
    };
    // A graceful stop indexes the empty stream.
    await (await open()).server.stop();
    const { server, bucket } = await open();
    await bucket.put('key', 'value');
    process.kill(server.pid, 'SIGKILL');
    await server.exited;
    const file = join(directory, 'jetstream/jetstream', storeAccount, 'streams/KV_kept/msgs/1.blk');
    appendFileSync(file, Buffer.alloc(300));
    expect((await (await open()).bucket.get('key'))?.string()).toBe('value');
  });

  it('accepts WebSocket connections only from the configured origins', async () => {
    const server = await start({ websocketPort: -1, websocketOrigins: ['http://127.0.0.1:8080'] });
    const upgrade = (origin: string): Promise<number> =>
      new Promise((resolve, reject) => {
        const headers = {
          Connection: 'Upgrade',
          Upgrade: 'websocket',
          'Sec-WebSocket-Key': 'dGhlIHNhbXBsZSBub25jZQ==',
          'Sec-WebSocket-Version': '13',
          Origin: origin,
        };
        const asked = request({ host: '127.0.0.1', port: server.websocketPort, headers });
        asked.once('upgrade', (response, socket) => {
          socket.destroy();
          resolve(response.statusCode ?? 0);
        });
        asked.once('response', (response) => {
          response.resume();
          resolve(response.statusCode ?? 0);
        });
        asked.once('error', reject);
        asked.end();
      });
    expect(await upgrade('http://127.0.0.1:8080')).toBe(101);
    expect(await upgrade('http://evil.example')).not.toBe(101);
  });

  it('reports a port that is in use in one line', async () => {
    const taken = createServer();
    await new Promise<void>((resolve) => taken.listen(0, '127.0.0.1', resolve));
    const address = taken.address();
    const port = address !== null && typeof address === 'object' ? address.port : 0;
    await expect(startNatsServer(options({ port }))).rejects.toMatchObject({
      code: 'PORT_IN_USE',
      message: `port in use: 127.0.0.1:${port}`,
      details: { address: `127.0.0.1:${port}` },
    });
    await new Promise((resolve) => taken.close(resolve));
  });

  it('reports why a server cannot start', async () => {
    writeFileSync(join(directory, 'file'), '');
    await expect(startNatsServer(options({ storeDirectory: join(directory, 'file') }))).rejects.toMatchObject({
      code: 'NATS_SERVER_FAILED',
      message: expect.stringContaining('storage directory'),
    });
    const nowhere = join(directory, 'missing', 'below');
    await expect(startNatsServer(options({}, { directory: nowhere }))).rejects.toMatchObject({
      code: 'BUS_OPTION_INVALID',
      message: expect.stringContaining(nowhere),
    });
    await expect(startNatsServer(options({}, { directory: join(directory, 'file', 'below') }))).rejects.toMatchObject({
      code: 'BUS_OPTION_INVALID',
    });
    await expect(startNatsServer(options({}, { binary: join(directory, 'missing') }))).rejects.toMatchObject({
      code: 'NATS_SERVER_FAILED',
    });
    expect(() => findNatsServer({ NATS_SERVER_BIN: join(directory, 'missing') })).toThrow(
      expect.objectContaining({ code: 'BUS_OPTION_INVALID', details: { field: 'NATS_SERVER_BIN' } }),
    );
    expect(findNatsServer({ NATS_SERVER_BIN: requireNatsServer() })).toBe(requireNatsServer());
    expect(findNatsServer({ PATH: `${directory}:${requireNatsServer().replace(/\/[^/]+$/, '')}` })).toBe(
      requireNatsServer(),
    );
  });

  it('reports that the server was killed', async () => {
    const server = await start();
    process.kill(server.pid, 'SIGKILL');
    expect(await server.exited).toEqual({ type: 'killed', signal: 'SIGKILL' });
  });

  it('exits when its wrapper shell is killed', async () => {
    const server = await start();
    const { ended } = await watch(server.port);
    process.kill(parentOf(server.pid), 'SIGKILL');
    await ended;
    await server.exited;
  });

  it('exits with its parent, even if the parent is killed with SIGKILL', async () => {
    const serverModule = new URL('../../../../dist/cluster/host/servers/natsServer.js', import.meta.url).href;
    const clock = new URL('../../../../dist/runtime/clock/clock.js', import.meta.url).href;
    const config = { cluster: 'test', users: [], storeDirectory: join(directory, 'jetstream'), port: -1 };
    const program = `
      const { startNatsServer } = await import(${JSON.stringify(serverModule)});
      const { createClock } = await import(${JSON.stringify(clock)});
      const server = await startNatsServer({ directory: ${JSON.stringify(directory)}, clock: createClock(), config: ${JSON.stringify(config)} });
      console.log(JSON.stringify({ port: server.port, pid: server.pid }));
      setInterval(() => {}, 1000);`;
    const parent = spawn(process.execPath, ['--input-type=module', '-e', program], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    children.push(parent);
    const line = await new Promise<string>((resolve, reject) => {
      createInterface({ input: parent.stdout }).once('line', resolve);
      parent.once('exit', (code) => reject(new Error(`the parent ended with ${code}`)));
    });
    const { port } = JSON.parse(line) as { port: number };
    const { ended } = await watch(port);
    parent.kill('SIGKILL');
    await ended;
  });
});

it('a server that has exited no longer writes its configuration file, which belongs to its successor', async () => {
  const clock = createVirtualClock();
  const users = clusterLogins();
  const server = await start({ users }, { clock });
  process.kill(server.pid, 'SIGKILL');
  await server.exited;
  writeFileSync(server.configFile, 'that of the next one');
  server.reload({ cluster: 'test', users: users.slice(1), port: -1 });
  await clock.advance(60_000);
  expect(readFileSync(server.configFile, 'utf8')).toBe('that of the next one');
});

it.each([
  ['stop', { type: 'shutdown' }],
  ['kill', { type: 'killed', signal: 'SIGKILL' }],
] as const)('a server that is ended during startup exits as soon as it is ready: %s', async (how, reason) => {
  const clock = createClock();
  const common = { cluster: 'test', node: 'host', role: 'host', clock, random: createRandom(), verbs } as const;
  const bus = new MemoryHub({ clock }).connect(common);
  const exits: unknown[] = [];
  const hooks = { started: () => undefined, exited: (one: unknown) => void exits.push(one) } as unknown as ChildHooks;
  const more = { isLastServer: () => false, onHung: () => undefined, restart: () => start() };
  defineNatsProcess({ id: 'nats-server', firstIncarnation: start(), bus, clock, ...more })
    .start(hooks, 1)
    [how]();
  await until('its end', () => exits.length > 0 || undefined);
  expect(exits).toEqual([reason]);
});
