/** Durable actors, synced folders and the CLI in accounts with limits, with restricted users and behind a leaf node. */
// @module-tag slow
import { randomBytes } from 'node:crypto';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from 'nats';
import { expect, onTestFinished, test } from 'vitest';
import { assign, createMachine } from 'xstate';
import {
  type CreateSystemOptions,
  createClock,
  createSystem,
  defineActor,
  defineSupervisor,
  keyed,
  singleton,
} from '../../../index.ts';
import { generateNkey } from '../../../protocol/identity/identity.ts';
import { JetStreamBroker } from '../../../storage/jetstream/broker.ts';
import { inspectStreams } from '../../../storage/jetstream/streamHealth.ts';
import { type Cli, createCli } from '../../support/cli.ts';
import { writeCertificate } from '../../support/cluster/certificate.ts';
import { testWorld } from '../../support/runtime/runtime.ts';
import { startConfigured } from '../../support/servers/jetStreamServer.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';
import { openTab } from '../../support/web/tab.ts';

type Nats = NonNullable<CreateSystemOptions['nats']>;

const machine = createMachine({
  context: { count: 0, text: '' },
  on: { add: { actions: assign(({ context, event }) => ({ count: context.count + 1, text: event.text ?? '' })) } },
});
const order = defineActor({ name: 'order', machine, durable: { version: 1 } });
const billing = defineActor({ name: 'billing', machine, durable: { version: 1 } });
const children = [keyed(order, { historyMs: 3_600_000 }), singleton(billing)];
const tree = defineSupervisor({ name: 'shop', strategy: 'one_for_one', children });

const serverWith = async (config: string, jetStream?: string): Promise<string> => {
  const server = await startConfigured(temporaryDirectory(), config, jetStream);
  onTestFinished(() => server.down('SIGKILL'));
  return server.url;
};

const account = (limits: string): string =>
  `accounts { SHOP { jetstream { ${limits} }, users: [{ user: shop, password: shop }] } }\nno_auth_user: shop`;

const start = async (nats: Nats, name = 'one') => {
  const logs = testWorld();
  const system = await createSystem({ tree, name, nats, namespace: '', log: logs.world.log });
  onTestFinished(() => system.stop().then(() => undefined));
  return { system, logged: logs.logged };
};

/** Writes, lists, reads the history of and deletes actors. */
const exercise = async (nats: Nats) => {
  const { system, logged } = await start(nats);
  for (const key of ['a', 'b']) expect(await system.actor(order, key).send({ type: 'add' })).toBe(true);
  expect(await system.actor(billing).send({ type: 'add' })).toBe(true);
  await until('the singleton', async () => (await system.actor(billing).snapshot()).context.count === 1 || undefined);
  for (const history of await Promise.all([1, 2, 3].map(() => system.history(order, 'a'))))
    expect(history).not.toEqual([]);
  await system.forget(order, 'b');
  expect(await system.keys(order)).toMatchObject({ total: 1, actors: [{ key: 'a' }] });
  return { system, logged };
};

/** Syncs a large file and many small ones from one folder to another. */
const syncFolders = async (cli: Cli, ...options: readonly string[]): Promise<void> => {
  const [eu, us, content] = [join(cli.root, 'eu'), join(cli.root, 'us'), randomBytes(300_000)];
  for (const folder of [eu, us]) mkdirSync(folder);
  writeFileSync(join(eu, 'large'), content);
  for (let i = 0; i < 30; i++) writeFileSync(join(eu, `small-${i}`), randomBytes(4_000));
  for (const region of ['eu', 'us']) {
    const { code, stderr } = await cli.run('replicate', region, '--region', region, '--once', ...options);
    expect(code, stderr).toBe(0);
  }
  expect(readFileSync(join(us, 'large')).equals(content)).toBe(true);
  expect(readFileSync(join(us, 'small-29'))).toEqual(readFileSync(join(eu, 'small-29')));
};

const brokerAt = async (servers: string, maxBytes?: number) => {
  const connection = await connect({ servers });
  onTestFinished(() => connection.close());
  const { streams } = await jetstreamManager(connection, { checkAPI: false });
  const configs = async () => (await streams.list().next()).map(({ config }) => config);
  return { broker: new JetStreamBroker(connection, { replicas: 1, maxBytes }, createClock()), configs };
};

test('actors work in an account that requires max_bytes and allows nine streams and one consumer', async () => {
  const limits = 'max_file: 2GB, max_mem: 0, max_streams: 9, max_consumers: 1, max_bytes_required: true';
  const servers = await serverWith(account(limits));
  const { logged } = await exercise({ servers });
  expect(logged('storage_failed')).toEqual([]);
  const { broker, configs } = await brokerAt(servers);
  for (const config of await configs()) expect(config).toMatchObject({ discard: 'new' });
  const records = (await configs()).filter(({ name }) => name.includes('-records-'));
  expect(records.map(({ max_bytes }) => Math.round((100 * max_bytes) / 2 ** 31))).toEqual([10, 10]);
  const isOld = broker.connection.info?.version.startsWith('2.9.');
  expect(logged('server_outdated').map(({ fields }) => fields.needs)).toEqual(isOld ? ['2.10.14'] : []);
  // The first process holds the only consumers that the account allows.
  const second = await start({ servers }, 'two');
  await second.system.actor(billing).send({ type: 'add' });
  const count = async () => (await second.system.actor(billing).snapshot()).context.count;
  await until('the second event', async () => (await count()) === 2 || undefined);
});

test('folders sync in an account that requires max_bytes, on a server with a small max_payload', async () => {
  const limits = 'max_file: 1GB, max_streams: 3, max_bytes_required: true';
  await syncFolders(createCli(), '--nats', await serverWith(`max_payload: 64KB\n${account(limits)}`));
});

test('a state that exceeds a small max_payload fails only its own event', async () => {
  const { system } = await start({ servers: await serverWith('max_payload: 64KB') });
  const actor = system.actor(order, 'a');
  await expect(actor.send({ type: 'add', text: 'x'.repeat(100_000) })).rejects.toThrow('crashed');
  const text = 'x'.repeat(5_000);
  // The history of these events does not fit into one record.
  const results = await Promise.all(Array.from({ length: 40 }, () => actor.send({ type: 'add', text })));
  expect(results).not.toContain(false);
  expect((await actor.snapshot()).context.count).toBe(40);
});

test.for([
  ['max_streams: 2', undefined, /allows 2 streams and has 0, but needs 3 more; .*max_streams/],
  ['max_file: 5MB', 2_000_000, /insufficient storage .* needs 6000000 more; .*nats\.maxBytes/],
] as const)(
  'an account with %s gets none of three streams, and the real reason',
  async ([limits, maxBytes, reason]) => {
    const { broker, configs } = await brokerAt(await serverWith(account(limits)), maxBytes);
    await expect(Promise.all(['a', 'b', 'c'].map((name) => broker.createBucket(name)))).rejects.toThrow(reason);
    expect(await configs()).toEqual([]);
    await Promise.all(['a', 'b'].map((name) => broker.createBucket(name)));
    // Existing streams open although the account is now full.
    await Promise.all(['a', 'b'].map((name) => broker.createBucket(name)));
  },
);

test('a start in an account that is too small does not claim that JetStream is off', async () => {
  const servers = await serverWith(account('max_streams: 2'));
  await expect(start({ servers })).rejects.toThrow(/maximum number of streams reached.*max_streams/);
});

test('a full stream refuses writes and keeps its data, until a higher maxBytes enlarges it', async () => {
  const servers = await serverWith('');
  const config = { name: 'orders', subject: 'orders.*', maxPerSubject: 1 };
  const { broker } = await brokerAt(servers, 1_000_000);
  await broker.createStream(config);
  const write = (key: string) =>
    broker.stream('orders').append({ subject: `orders.${key}`, data: new Uint8Array(600_000) });
  await write('a');
  await expect(write('b')).rejects.toMatchObject({ kind: 'full', message: expect.stringContaining('nats.maxBytes') });
  await (await brokerAt(servers, 2_000_000)).broker.createStream(config);
  await write('b');
  await (await brokerAt(servers, 1_000_000)).broker.createStream(config);
  expect((await broker.stream('orders').state()).messages).toBe(2);
});

test('the documented permissions are enough for actors, folders and the CLI, with an nkey and TLS', async () => {
  const manual = readFileSync(new URL('../../../docs/nats-reference.md', import.meta.url), 'utf8');
  const [permissions] = /^permissions \{[^}]+\}/m.exec(manual) ?? [];
  const plain = createCli();
  const { caFile, certFile, keyFile } = writeCertificate(plain.root);
  const { publicKey, seed } = generateNkey(randomBytes);
  writeFileSync(join(plain.root, 'shop.nk'), seed);
  const tls = `tls { cert_file: "${certFile}", key_file: "${keyFile}" }`;
  const servers = await serverWith(`${tls}\nauthorization { users: [{ nkey: ${publicKey}\n${permissions} }] }`);
  await expect(start({ servers, seed, tls: { caFile } })).rejects.toThrow(/_INBOX.*inboxPrefix/);
  const { system, logged } = await exercise({ servers, seed, tls: { caFile }, inboxPrefix: '_INBOX_shop' });
  expect([...logged('storage_failed'), ...logged('bus_denied')]).toEqual([]);

  const cli = plain.with({ env: { NATS_URL: servers, NATS_CA: caFile } });
  expect((await cli.call('ps')).stderr).toMatch(/requires authentication.*--creds/);
  const login = ['--creds', 'shop.nk', '--inbox-prefix', '_INBOX_shop'];
  expect((await cli.call('ps', '--keyed', 'order', ...login)).stdout).toBe('a\n');
  const status = JSON.parse((await cli.call('status', '--json', ...login)).stdout);
  expect(status).toMatchObject({ programs: ['one'], storage: { replicas: 1, underReplicated: [], error: null } });
  const viz = cli.start(['viz', '--operator', '--port', '0', '--json', ...login]);
  const tab = await openTab(String((await viz.line('console')).console));
  expect(await tab.request({ type: 'applications' })).toEqual(['one']);
  expect(await tab.ask('one', 'supervisor.tree')).toMatchObject({ id: 'one' });
  await system.stop();
  expect((await cli.call('backup', 'shop.backup', '--from', servers, ...login)).stdout).toContain('2 actors');
  expect((await cli.call('restore', 'shop.backup', servers, '--replace')).stderr).toMatch(
    /requires authentication.*--creds/,
  );
  expect((await cli.call('restore', 'shop.backup', servers, '--replace', ...login)).stdout).toContain('2 actors');
  expect((await cli.call('accept-loss', servers, ...login)).stdout).toContain('No lost data');
  expect((await cli.call('migrate', servers, ...login)).stdout).toContain('nothing to migrate');
  const misspelt = await cli.call('migrate', servers, '--shards', '8', '--actor', 'ordr', ...login);
  expect(misspelt.stderr).toContain("no keyed actors or durable jobs named 'ordr'");
  await syncFolders(cli, ...login);
});

test('actors and folders reach the JetStream domain of a hub through a leaf node', { tags: 'nats-2-10' }, async () => {
  const port = await reservePort();
  const hub = await serverWith(`server_name: hub\nleafnodes { listen: "127.0.0.1:${port}" }`, 'domain: hub');
  const remotes = `leafnodes { remotes: [{ url: "nats://127.0.0.1:${port}" }] }`;
  const servers = await serverWith(`server_name: leaf\n${remotes}`, 'domain: leaf');
  const leaf = await brokerAt(servers);
  await until('the hub', () => leaf.broker.request('$JS.hub.API.INFO', new Uint8Array(), 1_000));
  await exercise({ servers, domain: 'hub' });
  await syncFolders(createCli(), '--nats', servers, '--js-domain', 'hub');
  expect(await leaf.configs()).toEqual([]);
  const counts = (await (await brokerAt(hub)).configs()).map(({ num_replicas }) => num_replicas);
  expect(new Set(counts)).toEqual(new Set([1]));
});

test('the storage report shows that an account is nearly full', async () => {
  const connection = await connect({ servers: await serverWith(account('max_file: 1MB')) });
  onTestFinished(() => connection.close());
  await (await jetstreamManager(connection)).streams.add({ name: 'other', subjects: ['other'] });
  await connection.request('other', new Uint8Array(500_000));
  expect(await inspectStreams(connection, { replicas: 1 })).not.toHaveProperty('isAccountNearlyFull');
  await connection.request('other', new Uint8Array(430_000));
  await expect.poll(() => inspectStreams(connection, { replicas: 1 })).toHaveProperty('isAccountNearlyFull', true);
});

test('the storage report says so if the account cannot be inspected, and still lists the streams', async () => {
  const user = '{ user: shop, password: shop, permissions: { publish: { deny: "$JS.API.INFO" } } }';
  const servers = await serverWith(`accounts { SHOP { jetstream: enabled, users: [${user}] } }\nno_auth_user: shop`);
  const connection = await connect({ servers });
  onTestFinished(() => connection.close());
  await (await jetstreamManager(connection, { checkAPI: false })).streams.add({ name: 'isochron-shop' });
  expect(await inspectStreams(connection, { replicas: 1 })).toMatchObject({
    streams: 1,
    accountError: expect.stringMatching(/permission/i),
  });
});
