/** Tests the NATS bus with servers that go down, restart, change or misbehave. */
// @module-tag slow
import { connect, createServer, type Server } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import type { Bus, BusMessage, BusStatus } from '../../../bus/bus.ts';
import { checkServers } from '../../../bus/nats/servers.ts';
import { connectNats, type NatsOptions } from '../../../bus/nats/transport.ts';
import { createClock } from '../../../index.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { contractVerbs, inbox, waitForStatus } from '../../support/contracts/busContract.ts';
import { startClosingServer } from '../../support/servers/closingServer.ts';
import { clusterLogins, startTestServer, type TestServer } from '../../support/servers/natsServer.ts';

const common = { cluster: 'test', clock: createClock(), random: createRandom(), verbs: contractVerbs };
let buses: Bus[] = [];
let servers: TestServer[] = [];
let fakes: Server[] = [];

afterEach(async () => {
  await Promise.all(buses.map((bus) => bus.drain()));
  await Promise.all(servers.map((server) => server.close()));
  await Promise.all(fakes.map((fake) => new Promise((resolve) => fake.close(resolve))));
  buses = [];
  servers = [];
  fakes = [];
});

const startServer = async (logins = clusterLogins()): Promise<TestServer> => {
  const server = await startTestServer({ verbs: contractVerbs }, logins);
  servers.push(server);
  return server;
};

const start = async (server: TestServer, node: string, more: Partial<NatsOptions> = {}): Promise<Bus> => {
  const role = node.startsWith('validator') ? 'validator' : 'operator';
  const bus = await connectNats({ ...common, servers: server.url, node, role, seed: server.seed(node), ...more });
  buses.push(bus);
  return bus;
};

/** Starts a fake server that sends the given INFO and records what it receives. */
const fakeServer = async (info: object): Promise<{ url: string; told: () => string }> => {
  let told = '';
  const fake = createServer((socket) => {
    socket.on('error', () => undefined);
    socket.on('data', (chunk) => {
      told += chunk.toString();
      if (told.includes('CONNECT')) socket.end("-ERR 'Authorization Violation'\r\n");
    });
    socket.write(
      `INFO ${JSON.stringify({ proto: 1, version: '2.9.10', max_payload: 1024, headers: true, auth_required: true, ...info })}\r\n`,
    );
  });
  await new Promise<void>((resolve) => fake.listen(0, '127.0.0.1', resolve));
  fakes.push(fake);
  const address = fake.address();
  if (address === null || typeof address === 'string') throw new Error('no port');
  return { url: `nats://127.0.0.1:${address.port}`, told: () => told };
};

describe('a NATS bus and its server', () => {
  it('subscriptions, queue groups and handlers are restored after a server restart', async () => {
    const server = await startServer();
    const [one, other, person] = [
      await start(server, 'validator-1'),
      await start(server, 'validator-2'),
      await start(server, 'operator'),
    ];
    const heard = inbox<BusMessage>();
    const statuses: BusStatus['type'][] = [];
    one.onStatus((status) => statuses.push(status.type));
    other.hear('test.news', heard.push);
    other.answer('test.echo', ({ payload }) => payload);
    other.setReady(true);
    await other.flush();
    for (let restart = 0; restart < 2; restart++) {
      const away = [one, other, person].map((bus) => waitForStatus(bus, 'reconnecting'));
      await server.down();
      await Promise.all(away);
      one.say('test.news', { lost: true });
      // A subscription made during the outage must be restored too.
      if (restart === 0) other.answer('test.other', () => ({ late: true }));
      const back = [one, other, person].map((bus) => waitForStatus(bus, 'connected'));
      await server.up();
      await Promise.all(back);
      await other.flush();
      one.say('test.news', { restart });
      expect((await heard.next()).payload).toEqual({ restart });
      expect(await person.ask('any', 'test.echo', { restart })).toEqual({ restart });
      expect(await person.ask('validator-2', 'test.other')).toEqual({ late: true });
    }
    expect(statuses).toEqual(['reconnecting', 'connected', 'reconnecting', 'connected']);
  });

  it('a node fails over to a server that was down when it first connected', async () => {
    const logins = clusterLogins();
    const [own, other] = await Promise.all([startServer(logins), startServer(logins)]);
    await own.down();
    const node = await start(other, 'validator-1', { servers: `${own.url},${other.url}` });
    await own.up();
    const away = waitForStatus(node, 'reconnecting');
    await other.down();
    await away;
    expect(await waitForStatus(node, 'connected')).toEqual({
      type: 'connected',
      server: own.url.replace('nats://', ''),
    });
  });

  it('a node that switches servers serves requests only on the new one', async () => {
    const logins = clusterLogins();
    const [before, after] = await Promise.all([startServer(logins), startServer(logins)]);
    const [here, there] = [await start(before, 'operator'), await start(after, 'operator')];
    const login = { node: 'validator-1', role: 'validator', seed: before.seed('validator-1') } as const;
    const node = await connectNats({ ...common, ...login, servers: before.url });
    buses.push(node);
    node.hear('test.news', () => undefined)();
    node.answer('test.echo', ({ payload }) => payload);
    const remote = await startClosingServer();
    expect(() => node.reconnect([`nats://${remote}`])).toThrow(expect.objectContaining({ code: 'TLS_REQUIRED' }));
    // The last call wins.
    node.reconnect([before.url]);
    node.reconnect([after.url]);
    expect(await waitForStatus(node, 'connected')).toEqual({
      type: 'connected',
      server: after.url.replace('nats://', ''),
    });
    await node.flush();
    expect(await there.ask('validator-1', 'test.echo', { n: 1 })).toEqual({ n: 1 });
    await expect(here.ask('validator-1', 'test.echo')).rejects.toMatchObject({ code: 'NO_RESPONDERS' });
  });

  it('a node starts while its server is down and connects when it is up', async () => {
    const server = await startServer();
    const person = await start(server, 'operator');
    await server.down();
    const node = await start(server, 'validator-1', { whenAway: 'wait' });
    expect(node.status()).toEqual({ type: 'reconnecting', reason: expect.stringContaining('connection refused') });
    await expect(node.ask('operator', 'test.echo')).rejects.toMatchObject({ code: 'BUS_UNAVAILABLE' });
    node.answer('test.echo', ({ payload }) => payload);
    const back = [waitForStatus(node, 'connected'), waitForStatus(person, 'connected')];
    await server.up();
    expect(await Promise.all(back)).toContainEqual({ type: 'connected', server: server.url.replace('nats://', '') });
    await node.flush();
    expect(await person.ask('validator-1', 'test.echo', { n: 1 })).toEqual({ n: 1 });
  });

  it('a node that waits for its server can be drained', async () => {
    const server = await startServer();
    await server.down();
    const node = await start(server, 'validator-1', { whenAway: 'wait' });
    await node.drain();
    expect(node.status()).toEqual({ type: 'closed' });
    await server.up();
  });

  it('a client that does not wait fails immediately if the server is down', async () => {
    const server = await startServer();
    await server.down();
    await expect(start(server, 'operator')).rejects.toMatchObject({
      code: 'BUS_UNAVAILABLE',
      message: expect.stringContaining(server.url),
      details: { server: server.url },
    });
    await server.up();
  });

  it('a node retries a server that rejects its key and connects once the key is added', async () => {
    const server = await startServer();
    const stranger = await startServer();
    const refused = await start(server, 'validator-1', { seed: stranger.seed('validator-1'), whenAway: 'wait' });
    const reason = expect.stringContaining('does not accept this key');
    expect(refused.status()).toEqual({ type: 'reconnecting', reason });
    await server.down();
    const known = waitForStatus(refused, 'connected');
    await server.up({ users: stranger.logins });
    await known;
  });

  it('a login that is rejected by a configuration reload is retried', async () => {
    const server = await startServer();
    let attempts = 0;
    const relay = createServer((socket) => {
      const onward = connect(server.server.port, '127.0.0.1');
      for (const end of [socket, onward]) end.on('error', () => undefined).on('close', () => onward.destroy());
      onward.pipe(socket);
      // The server reloads while the first login is in progress, and closes that connection.
      if (attempts++ > 0) socket.pipe(onward);
      else socket.once('data', () => process.kill(server.server.pid, 'SIGHUP'));
    });
    await new Promise<void>((resolve) => relay.listen(0, '127.0.0.1', resolve));
    fakes.push(relay);
    const { port } = relay.address() as { port: number };
    const bus = await start(server, 'operator', { servers: `nats://127.0.0.1:${port}` });
    expect(bus.status().type).toBe('connected');
  });

  it('a client signs only well-formed nonces', async () => {
    const server = await startServer();
    for (const nonce of ['short', 'x'.repeat(65), 'isochron/beacon/v1\u0000test', '{"type":"join"}']) {
      const { url, told } = await fakeServer({ nonce });
      await expect(
        connectNats({
          ...common,
          servers: url,
          node: 'validator-1',
          role: 'validator',
          seed: server.seed('validator-1'),
        }),
      ).rejects.toMatchObject({
        code: 'BUS_DENIED',
      });
      expect(told()).toBe('');
    }
    const { url, told } = await fakeServer({ nonce: 'abcdefghijk' });
    const bus = connectNats({
      ...common,
      servers: url,
      node: 'validator-1',
      role: 'validator',
      seed: server.seed('validator-1'),
    });
    await expect(bus).rejects.toMatchObject({ code: 'BUS_DENIED' });
    expect(told()).toContain('"sig":');
  });

  it('a non-loopback server without TLS and a malformed URL are rejected', async () => {
    const node = { ...common, node: 'validator-1', role: 'validator' } as const;
    const remote = await startClosingServer();
    const local = remote.replace('0.0.0.0', '127.0.0.1');
    for (const servers of [`nats://${remote}`, remote, [`nats://${local}`, `nats://${remote}`]]) {
      await expect(connectNats({ ...node, servers })).rejects.toMatchObject({ code: 'TLS_REQUIRED' });
    }
    for (const servers of [`ws://${local}`, `nats://us/er@${local}`]) {
      await expect(connectNats({ ...node, servers })).rejects.toMatchObject({ code: 'BUS_OPTION_INVALID' });
    }
    // These are only validated, because a client would fall back to a default address if they were accepted.
    for (const servers of ['nats://', 'nats://a b', []]) {
      expect(() => checkServers({ servers })).toThrow(expect.objectContaining({ code: 'BUS_OPTION_INVALID' }));
    }
  });

  it('a tls:// URL never falls back to plain text', async () => {
    const server = await startServer();
    const tls = start(server, 'operator', { servers: server.url.replace('nats://', 'tls://') });
    await expect(tls).rejects.toMatchObject({ code: 'BUS_UNAVAILABLE', message: expect.stringContaining('tls') });
  });
});

it('a device connects to a server whose routes are pinged more often than its clients', async () => {
  const routes = { server: 'validator-1', port: -1, secret: 'secret', others: [] };
  const server = await startTestServer({
    verbs: contractVerbs,
    keepAliveMs: 30_000,
    routes,
    isJetStreamDisabled: true,
  });
  servers.push(server);
  const bus = await start(server, 'device-1', { role: 'device', keepAliveMs: 30_000, whenRefused: 'backOff' });
  expect(bus.status().type).toBe('connected');
});
