/** Tests connections with wrong clocks, slow links and silent network loss. */
// @module-tag nats
import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as connectAlone, type NatsConnection } from 'nats';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Bus } from '../../../bus/bus.ts';
import type { ServerConfig } from '../../../bus/nats/serverConfig.ts';
import { connectNats, type NatsBus, type NatsOptions } from '../../../bus/nats/transport.ts';
import { createClock } from '../../../index.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { connectJetStream, type JetStreamOptions } from '../../../storage/jetstream/connection.ts';
import { writeCertificate } from '../../support/cluster/certificate.ts';
import { waitForStatus } from '../../support/contracts/busContractSupport.ts';
import { relayTo } from '../../support/faults/relay.ts';
import { startTestServer, type TestServer } from '../../support/servers/natsServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';

let closers: (() => Promise<unknown>)[];
beforeEach(() => {
  closers = [];
});
afterEach(async () => {
  for (const close of closers.reverse()) await close();
});

const startServer = async (config: Partial<ServerConfig> = {}): Promise<TestServer> => {
  const server = await startTestServer(config);
  closers.push(() => server.close());
  return server;
};

const connect = async (server: TestServer, options: Partial<NatsOptions> = {}, name = 'validator-1'): Promise<Bus> => {
  const bus = await connectNats({
    cluster: 'test',
    node: name,
    role: 'validator',
    verbs,
    clock: createClock(),
    random: createRandom(),
    servers: server.url.replace('127.0.0.1', 'localhost'),
    seed: server.seed(name),
    ...options,
  });
  closers.push(() => bus.drain());
  return bus;
};

const connectStore = async (server: TestServer, options: Partial<JetStreamOptions> = {}): Promise<NatsConnection> => {
  const { storeSeed: seed } = server.logins.find(({ name }) => name === 'validator-1')!;
  const connection = await connectJetStream({ servers: server.url, node: 'validator-1', seed, ...options });
  closers.push(() => connection.close());
  return connection;
};

/** Waits until both the bus and the JetStream connection have reconnected. */
const areBack = async (bus: Bus, store: NatsConnection): Promise<void> => {
  await until('the bus', () => (bus.status().type === 'connected' ? true : undefined));
  await until('JetStream', () => store.flush().then(() => true));
};

describe('a clock that is years behind the server certificate', () => {
  const later = new Date(Date.UTC(new Date().getUTCFullYear() + 10, 0));
  const certificate = (from = later) => {
    const directory = temporaryDirectory();
    return writeCertificate(directory, from);
  };

  it('does not prevent a connection and is reported', async () => {
    const tls = certificate();
    const server = await startServer({ tls });
    const seen: Date[] = [];
    const bus = await connect(server, { tls: { caFile: tls.caFile }, onClockBehind: (from) => seen.push(from) });
    await bus.flush();
    expect(seen).toEqual([later]);
  });

  it('does not prevent a reconnect, even if the application opens its own connections', async () => {
    const tls = certificate();
    const server = await startServer({ tls });
    const servers = server.url.replace('127.0.0.1', 'localhost');
    const login = { servers, tls: { caFile: tls.caFile } };
    const bus = await connect(server, login);
    const store = await connectStore(server, login);
    await expect(connectAlone(login)).rejects.toThrow('not yet valid');
    await server.down();
    await waitForStatus(bus, 'reconnecting');
    await server.up();
    await areBack(bus, store);
  });

  it('does not disable the other certificate checks', async () => {
    const server = await startServer({ tls: certificate() });
    const others = { tls: { caFile: certificate().caFile } };
    await expect(connect(server, others)).rejects.toThrow('not signed by a certificate authority');
  });
});

describe("the expiry of a server's certificate", { tags: 'openssl' }, () => {
  /** Starts a server whose self-signed certificate ends with this year. */
  const startExpiring = async (year: number, firstYear = 2000) => {
    const cwd = temporaryDirectory();
    const openssl = (args: string) => execFileSync('openssl', args.split(' '), { cwd, stdio: 'pipe' });
    const authority = 'database = index\nserial = serial\nnew_certs_dir = .\ndefault_md = sha256\npolicy = names';
    const names = '[req]\ndistinguished_name = names\n[names]\ncommonName = supplied';
    const extensions = '[extensions]\nbasicConstraints=CA:TRUE\nsubjectAltName=DNS:localhost';
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    const files = {
      config: `${names}\n[authority]\n${authority}\n${extensions}\n`,
      index: '',
      serial: '01\n',
      key: privateKey.export({ type: 'pkcs8', format: 'pem' }),
    };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(cwd, name), text);
    openssl('req -new -config config -key key -subj /CN=localhost -out request');
    const signer = '-config config -name authority -extensions extensions -keyfile key -in request -selfsign';
    openssl(`ca -batch -notext ${signer} -startdate ${firstYear}0101000000Z -enddate ${year}1231000000Z -out cert`);
    const caFile = join(cwd, 'cert');
    return { server: await startServer({ tls: { certFile: caFile, keyFile: join(cwd, 'key') } }), tls: { caFile } };
  };

  it.each([false, true])(
    'is not checked against a cluster time (synchronised: %s) if the system clock accepts it',
    async (isSynchronized) => {
      const { server, tls } = await startExpiring(2500);
      let time = { atMs: Date.UTC(2501, 0), isSynchronized };
      const bus = (await connect(server, { tls, knownTime: () => time })) as NatsBus;
      time = { ...time, isSynchronized: true };
      bus.recheckCertificate();
      await bus.flush();
      expect(bus.status().type).toBe('connected');
    },
  );

  it.each([
    ['ahead', 2010, 2000],
    ['behind', 2500, 2400],
  ])(
    'is checked against the cluster time if the system clock is %s, and again after synchronising',
    async (_, year, firstYear) => {
      const { server, tls } = await startExpiring(year, firstYear);
      let time = { atMs: Date.UTC(year + 1, 0), isSynchronized: false };
      const options = { tls, knownTime: () => time };
      await expect(connect(server, options)).rejects.toThrow(/expired/i);
      time = { atMs: Date.UTC(year, 0), isSynchronized: false };
      const bus = (await connect(server, options)) as NatsBus;
      bus.recheckCertificate();
      await bus.flush();
      time = { atMs: Date.UTC(year + 1, 0), isSynchronized: true };
      const disconnected = waitForStatus(bus, 'reconnecting');
      bus.recheckCertificate();
      await disconnected;
    },
  );
});

it.each([-3_600_000, 3_600_000])('a wall clock step of %s ms does not prevent a reconnect', async (stepMs) => {
  const { now } = Date;
  let shiftMs = 0;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + shiftMs);
  closers.push(async () => clock.mockRestore());
  const server = await startServer();
  const bus = await connect(server);
  const store = await connectStore(server);
  // Step the clock once while connected and once between two attempts.
  shiftMs += stepMs;
  await server.down();
  await waitForStatus(bus, 'reconnecting');
  shiftMs += stepMs;
  await server.up();
  await areBack(bus, store);
});

it('a login succeeds over a link with 0.8 s of latency', { tags: 'slow' }, async () => {
  const tls = writeCertificate(temporaryDirectory());
  const server = await startServer({ tls });
  const link = await relayTo(server.url);
  closers.push(() => link.close());
  link.slow(800);
  const bus = await connect(server, { tls: { caFile: tls.caFile }, servers: `tls://localhost:${link.port}` });
  expect(bus.status().type).toBe('connected');
});

it('requests bypass a validator that silently lost its network, and it notices the loss', {
  tags: 'slow',
}, async () => {
  const server = await startServer();
  const link = await relayTo(server.url);
  closers.push(() => link.close());
  const lost = await connect(server, { servers: link.url });
  const other = await connect(server, {}, 'validator-2');
  for (const bus of [lost, other]) {
    bus.answer('epoch.valid', () => ({ valid: true, by: bus.node }));
    bus.setReady(true);
    await bus.flush();
  }
  // Without the names, the server picks a validator at random for every retry, and may always pick the lost one.
  const client = await connect(server, { role: 'client', validators: [lost.node, other.node] }, 'client-1');
  link.hold();
  const answers = Array.from({ length: 20 }, () => client.ask('any', 'epoch.valid', { epoch: 1 }));
  expect(await Promise.all(answers)).toEqual(answers.map(() => ({ valid: true, by: 'validator-2' })));
  await waitForStatus(lost, 'reconnecting');
});

it('the ping settings detect a silent connection within 10 s', async () => {
  const connection = await connectStore(await startServer());
  const { pingInterval, maxPingOut } = Reflect.get(connection, 'options');
  expect(pingInterval * (maxPingOut + 1)).toBeLessThan(10_000);
});
