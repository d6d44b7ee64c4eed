/**
 * Share delivery on a real cluster: every method and status over NATS, HTTP and gRPC, and a server that is killed
 * midway.
 */
// @module-tag slow
import { execFile } from 'node:child_process';
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { Client, credentials, type ServiceDefinition } from '@grpc/grpc-js';
import { fromJSON } from '@grpc/proto-loader';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Bus } from '../../../bus/bus.ts';
import {
  DeliveryClient,
  type DeliveryKey,
  type DeliveryTransport,
  keyFromText,
  overGrpc,
  overRest,
} from '../../../client/delivery/index.ts';
import { keyToText } from '../../../client/delivery/key.ts';
import { createBusTransport } from '../../../client/delivery/transport.ts';
import { fromBase64, toBase64 } from '../../../protocol/bytes.ts';
import { openCurve } from '../../../protocol/delivery/curve.ts';
import type { Share } from '../../../protocol/delivery/limits.ts';
import { grpcHealthDescriptor, grpcHealthService, grpcServingStatus } from '../../../protocol/delivery/proto.ts';
import { requestSigningInput, type SignedRequestKind } from '../../../protocol/delivery/seal.ts';
import { combineShares } from '../../../protocol/delivery/share.ts';
import type { IsochronError } from '../../../protocol/errors.ts';
import { nkeyOf } from '../../../protocol/identity/identity.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { connectAsOperator, createSharedCli, mainFile } from '../../support/cli.ts';
import { initCluster } from '../../support/commandContext.ts';
import { requireNatsServer } from '../../support/servers/natsServer.ts';
import { reservePorts } from '../../support/servers/ports.ts';
import { until } from '../../support/until.ts';

const names = ['alice', 'bob', 'carol', 'dave', 'erin'] as const;
const interfaces = ['NATS', 'REST', 'gRPC'] as const;
type Interface = (typeof interfaces)[number];
const limits = { timeoutMs: 10_000 };
const random = createRandom();
const curve = openCurve();

const cli = createSharedCli();
const dir = join(cli.root, 'lab');
let url: string;
let grpcHost: string;
let operator: Bus;
let transports: Record<Interface, DeliveryTransport>;
const keys = new Map<string, DeliveryKey>();

const run = async (...args: readonly string[]) => {
  const { code, stdout, stderr } = await cli.call('--dir', dir, '--json', 'delivery', ...args);
  if (code !== 0) throw new Error(stderr);
  return JSON.parse(stdout);
};
const share = async (): Promise<{ backup: string; deliveries: string[] }> => {
  const { backup_id, deliveries } = await run('create', 'secret', '--threshold', '3', '--to', names.join());
  return { backup: backup_id, deliveries: deliveries.map((one: { delivery_id: string }) => one.delivery_id) };
};

beforeAll(async () => {
  requireNatsServer();
  await initCluster(dir, { validators: 1, devices: 0 });
  const [port, grpcPort] = await reservePorts(2);
  const file = join(dir, 'nodes', 'validator-1', 'isochron.json');
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), delivery: { port, grpcPort } }));
  const { nats } = await cli.start(['up', dir, '--json']).line('ready');
  operator = await connectAsOperator(dir, String(nats));
  url = `http://127.0.0.1:${port}`;
  grpcHost = `127.0.0.1:${grpcPort}`;
  transports = {
    NATS: createBusTransport(operator, 'validator-1'),
    REST: overRest(url),
    gRPC: overGrpc(`http://127.0.0.1:${grpcPort}`),
  };
  writeFileSync(join(cli.root, 'secret'), 'the secret');
  for (const name of names) {
    await run('register', name, '-o', `${name}.key`);
    keys.set(name, keyFromText(readFileSync(join(cli.root, `${name}.key`), 'utf8')));
  }
});
afterAll(async () => {
  await Promise.all(Object.values(transports).map((transport) => transport.close()));
  await operator.drain();
});

const keyOf = (name: string): DeliveryKey => keys.get(name)!;

/** Builds the signed fields of a request, optionally with one field changed. */
const signed = (key: DeliveryKey, kind: SignedRequestKind, about: readonly (string | Uint8Array)[], change = {}) => {
  const fields = { client_id: key.clientId, nonce: toBase64(random.bytes(16)), timestamp: Date.now(), ...change };
  return {
    ...fields,
    signature: toBase64(curve.sign(key.secret, requestSigningInput(key.cluster, kind, fields, about))),
  };
};
const requestOf = (key: DeliveryKey, backup: string, change = {}) => {
  const publicKey = curve.publicKey(key.secret);
  const fields = signed(key, 'request', [backup, publicKey], change);
  return { ...fields, backup_id: backup, client_public_key: toBase64(publicKey) };
};
const confirmationOf = (key: DeliveryKey, delivery: string, proof?: string, reason?: string) => ({
  ...signed(key, 'confirm', [
    delivery,
    Uint8Array.of(proof === undefined ? 0 : 1),
    fromBase64(proof ?? ''),
    reason ?? '',
  ]),
  delivery_id: delivery,
  received_successfully: proof !== undefined,
  ...(proof === undefined ? {} : { proof }),
  ...(reason === undefined ? {} : { reason }),
});

const wrongProof = toBase64(new Uint8Array(32));
const unknownId = '00'.repeat(16);
const unknownKey: DeliveryKey = { clientId: 'mallory', cluster: 'lab', secret: random.bytes(32), validators: [] };

interface Site {
  readonly via: DeliveryTransport;
  readonly backup: string;
  readonly deliveries: readonly string[];
}
const statusOf = ({ via, deliveries }: Site, at: number) =>
  via
    .status({ ...signed(keyOf(names[at]!), 'status', [deliveries[at]!]), delivery_id: deliveries[at]! }, limits)
    .then(({ status }) => status);
const clientOf = ({ via }: Site, name: string) => new DeliveryClient({ key: keyOf(name), transport: via, retries: 0 });

/** A sequence of requests, each with the state or error code that it must return. */
const rows: readonly (readonly [string, (site: Site) => Promise<unknown>, unknown])[] = [
  ['status before a request', (site) => statusOf(site, 0), 'PENDING'],
  [
    'a confirmation before a request',
    ({ via, deliveries: [id] }) => via.confirm(confirmationOf(keyOf('alice'), id!, wrongProof), limits),
    'WRONG_STATE',
  ],
  [
    'a request',
    ({ via, backup }) => via.request(requestOf(keyOf('alice'), backup), limits).then((reply) => reply.share),
    1,
  ],
  ['status after it', (site) => statusOf(site, 0), 'DELIVERED'],
  [
    'a request dated in the future',
    ({ via, backup }) => via.request(requestOf(keyOf('alice'), backup, { timestamp: Date.now() + 60_000 }), limits),
    'REQUEST_EXPIRED',
  ],
  [
    'a request signed for another backup',
    ({ via, backup }) => via.request({ ...requestOf(keyOf('alice'), unknownId), backup_id: backup }, limits),
    'SIGNATURE_INVALID',
  ],
  ['an unknown client', ({ via, backup }) => via.request(requestOf(unknownKey, backup), limits), 'CLIENT_UNKNOWN'],
  [
    'another key',
    ({ via, backup }) => via.request(requestOf({ ...unknownKey, clientId: 'alice' }, backup), limits),
    'KEY_MISMATCH',
  ],
  ['an unknown backup', ({ via }) => via.request(requestOf(keyOf('alice'), unknownId), limits), 'BACKUP_UNKNOWN'],
  ['a malformed ID', ({ via }) => via.request(requestOf(keyOf('alice'), 'x'), limits), 'BAD_REQUEST'],
  [
    'a reason that is too long',
    ({ via, deliveries: [id] }) => via.confirm(confirmationOf(keyOf('alice'), id!, undefined, 'x'.repeat(300)), limits),
    'BAD_REQUEST',
  ],
  [
    'the delivery of another client',
    ({ via, deliveries }) => via.confirm(confirmationOf(keyOf('alice'), deliveries[1]!), limits),
    'DELIVERY_UNKNOWN',
  ],
  [
    'a confirmation with a proof',
    (site) =>
      clientOf(site, 'alice')
        .receive(site.backup, () => undefined)
        .then(({ share }) => share.threshold),
    3,
  ],
  ['status after it', (site) => statusOf(site, 0), 'CONFIRMED'],
  ['a request after it', ({ via, backup }) => via.request(requestOf(keyOf('alice'), backup), limits), 'WRONG_STATE'],
  [
    'a failure after it',
    ({ via, deliveries: [id] }) => via.confirm(confirmationOf(keyOf('alice'), id!), limits),
    'WRONG_STATE',
  ],
  [
    'a wrong proof',
    async ({ via, backup, deliveries }) => {
      await via.request(requestOf(keyOf('bob'), backup), limits);
      return via.confirm(confirmationOf(keyOf('bob'), deliveries[1]!, wrongProof), limits);
    },
    'PROOF_INVALID',
  ],
  ['status after it', (site) => statusOf(site, 1), 'FAILED'],
  [
    'a share that was not received',
    async ({ via, backup, deliveries }) => {
      await via.request(requestOf(keyOf('carol'), backup), limits);
      return (await via.confirm(confirmationOf(keyOf('carol'), deliveries[2]!, undefined, 'no space'), limits))
        .confirmed;
    },
    false,
  ],
  [
    'another attempt',
    (site) =>
      clientOf(site, 'carol')
        .receive(site.backup, () => undefined)
        .then(({ share }) => share.index),
    3,
  ],
];

describe.each(interfaces)('over %s', (name) => {
  test(`${rows.length} requests return the expected state or error code`, async () => {
    const site = { via: transports[name], ...(await share()) };
    const found: unknown[] = [];
    for (const [what, ask] of rows) found.push([what, await ask(site).catch((error: IsochronError) => error.code)]);
    expect(found).toEqual(rows.map(([what, , expected]) => [what, expected]));
  });
});

test.each(interfaces)('a batch request over %s returns several shares and omits the rejected ones', async (name) => {
  const backups = [(await share()).backup, (await share()).backup];
  const client = new DeliveryClient({ key: keyOf('bob'), transport: transports[name] });
  const received = await client.requestAll([...backups, unknownId]);
  expect(received.map((one) => one.share.backupId)).toEqual(backups);
  for (const one of received) await client.confirm(one);
  expect(await client.requestAll(backups)).toEqual([]);
});

test('the HTTP and gRPC health checks report a draining server', async () => {
  const health = fromJSON(grpcHealthDescriptor())[grpcHealthService] as ServiceDefinition;
  const grpc = new Client(grpcHost, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  const { path, requestSerialize, responseDeserialize } = health.Check!;
  const checkHealth = async () => {
    const { status } = await new Promise<{ status: number }>((resolve, reject) =>
      grpc.makeUnaryRequest(path, requestSerialize, responseDeserialize, { service: '' }, (error, reply) =>
        error ? reject(error) : resolve(reply as { status: number }),
      ),
    );
    return [(await fetch(`${url}/health`)).status, status];
  };
  const watched: number[] = [];
  const { Watch } = health;
  const watching = grpc.makeServerStreamRequest(Watch!.path, requestSerialize, responseDeserialize, { service: '' });
  watching.on('data', ({ status }) => watched.push(status)).on('error', () => undefined);
  expect(await checkHealth()).toEqual([200, grpcServingStatus.SERVING]);
  await cli.call('--dir', dir, 'send', 'validator-1/deliveries', 'operator.drain');
  expect(await checkHealth()).toEqual([503, grpcServingStatus.NOT_SERVING]);
  await cli.call('--dir', dir, 'send', 'validator-1/deliveries', 'operator.resume');
  expect(await checkHealth()).toEqual([200, grpcServingStatus.SERVING]);
  expect(watched).toEqual([grpcServingStatus.SERVING, grpcServingStatus.NOT_SERVING, grpcServingStatus.SERVING]);
  watching.cancel();
  grpc.close();
});

test('restoring a backup brings back its deliveries, and their shares can still be decrypted', async () => {
  const { backup } = await share();
  rmSync(join(dir, 'nodes', 'validator-1', 'backups'), { recursive: true });
  // Resuming starts the maintenance task, which writes the next backup.
  for (const event of ['operator.drain', 'operator.resume'])
    await cli.call('--dir', dir, 'send', 'validator-1/deliveries', event);
  const [name] = await until('a backup', async () => {
    const { backups } = await run('restore');
    return backups.length > 0 ? (backups as string[]) : undefined;
  });
  const { backup: later } = await share();
  await expect(run('restore', name!)).rejects.toThrow('it needs --yes');
  expect(await run('restore', name!, '--yes')).toMatchObject({ restored: name, saved: expect.any(String) });
  await expect(run('restore', 'delivery-none.sqlite', '--yes')).rejects.toThrow('there is no delivery backup named');
  const client = new DeliveryClient({ key: keyOf('alice'), transport: transports.NATS });
  await client.receive(backup, () => undefined);
  await expect(client.request(later)).rejects.toMatchObject({ code: 'BACKUP_UNKNOWN' });
  expect((await run('repair', '--check')).found).toEqual([]);
});

test("the CLI trusts a validator that joined after the holder's key was created", async () => {
  const { backup } = await share();
  const gone = nkeyOf(random.bytes(32)).publicKey;
  writeFileSync(join(cli.root, 'old.key'), keyToText({ ...keyOf('bob'), validators: [gone] }));
  expect(await run('request', backup, '--as', 'old.key', '-o', 'old.share')).toMatchObject({ share: 2 });
});

test("the CLI signs a holder's key if an administrator key is available", async () => {
  const workstation = join(cli.root, 'desk');
  for (const file of ['isochron.json', 'membership.json', 'keys/operator.nk'])
    cpSync(join(dir, file), join(workstation, file));
  const register = async (at: string, ...more: string[]) =>
    (await cli.call('--dir', at, 'delivery', 'register', 'frank', ...more)).stderr;
  const create = ['create', 'secret', '--threshold', '2', '--to', 'alice,frank'];
  expect(await register(workstation, '-o', 'frank.key')).toContain('no administrator has signed this key');
  await expect(run(...create)).rejects.toThrow('no administrator has signed the key of frank');
  expect(await register(workstation, '-o', 'taken.key', '--replace')).toContain(
    'an administrator must sign the new key',
  );
  expect(
    await register(workstation, '-o', 'bundle.key', '--replace', '--admin-key', join(dir, 'admin-bundle.txt')),
  ).toBe(`${join(cli.root, 'bundle.key')} contains frank's key: keep it secret and back it up\n`);
  expect(await run(...create)).not.toHaveProperty('unapproved');
});

test('the holder example stores its share', async () => {
  const { backup } = await share();
  const example = fileURLToPath(new URL('../../../examples/holder.mjs', import.meta.url));
  const { stdout } = await promisify(execFile)(process.execPath, [example, 'alice.key', url, backup], {
    cwd: cli.root,
  });
  expect(stdout).toBe('saved share 1 of 5 to alice.share\n');
});

test('five clients on three transports get their shares despite a server crash and a key rotation', async () => {
  const { backup, deliveries } = await share();
  const shares: Share[] = [];
  const receive = (name: string, via: Interface) =>
    new DeliveryClient({ key: keyOf(name), transport: transports[via] }).receive(
      backup,
      (one) => void shares.push(one),
    );
  const lost = new DeliveryClient({ key: keyOf('dave'), transport: transports.REST });
  // Two clients disconnect after the reply, so they have received a share but not confirmed it.
  await lost.request(backup);
  await new DeliveryClient({ key: keyOf('erin'), transport: transports.gRPC }).request(backup);
  await receive('alice', 'NATS');
  await cli.call('--dir', dir, '--yes', 'kill', 'validator-1');
  await Promise.all([receive('bob', 'REST'), receive('carol', 'gRPC')]);
  await cli.call('--dir', dir, 'send', 'validator-1/deliveries', 'operator.rotate');
  await Promise.all([receive('dave', 'REST'), receive('erin', 'gRPC')]);
  for (const id of deliveries) {
    const { history } = await run('status', id);
    const steps = history.map(({ status }: { status: string }) => status);
    expect(steps).toEqual(['PENDING', 'DELIVERED', 'CONFIRMED']);
  }
  expect(Buffer.from(await combineShares(shares.slice(2))).toString()).toBe('the secret');
  await expect(combineShares(shares.slice(0, 2))).rejects.toThrow('expected 3 shares');
  await until('nothing to repair', async () => (await run('repair', '--check')).found.length === 0 || undefined);
});

test('a new cluster refuses unsigned holder keys, even from an operator who passes --yes', async () => {
  const workstation = join(cli.root, 'operator');
  for (const file of ['isochron.json', 'membership.json', 'keys/operator.nk'])
    cpSync(join(dir, file), join(workstation, file));
  await cli.call('--dir', workstation, 'delivery', 'register', 'grace', '-o', 'grace.key');
  const create = ['create', 'secret', '--threshold', '2', '--to', 'alice,grace', '--yes'];
  const { code, stderr } = await cli.call('--dir', workstation, 'delivery', ...create);
  expect([code, stderr]).toEqual([7, expect.stringContaining('no administrator has signed the key of grace')]);
});

test('combine appends the secret to stdout when that is redirected to a file', async () => {
  const { backup } = await share();
  const files = ['alice', 'bob', 'carol'].map((name) => [`${name}.key`, `${name}.part`] as const);
  for (const [key, file] of files) await run('request', backup, '--as', key, '-o', file);
  const command = [process.execPath, mainFile, 'delivery', 'combine', ...files.map(([, file]) => file)];
  const script = 'echo before > out; "$@" -o /dev/stdout >> out; cat out';
  const { stdout } = await promisify(execFile)('sh', ['-c', script, 'sh', ...command], { cwd: cli.root });
  expect(stdout).toBe('before\nthe secret');
});

test('status counts the usable shares, and warns that a reshare is due', async () => {
  const { backup_id: backup } = await run('create', 'secret', '--threshold', '3', '--to', names.join('\r\n'));
  for (const name of names)
    await new DeliveryClient({ key: keyOf(name), transport: transports.NATS }).receive(backup, () => undefined);
  await run('register', 'dave', '-o', 'new-dave.key', '--replace');
  await run('remove', 'erin', '--yes');
  expect(await run('status', backup)).toMatchObject({ usable: 3, reshare_due: [{ backup_id: backup }] });
  const { stderr, stdout } = await cli.call('--dir', dir, 'delivery', 'status', backup);
  expect(stdout.match(/UNUSABLE/g)).toHaveLength(2);
  expect(stderr).toMatch(/3 of 5 shares usable.*dave has a new key.*A reshare is due/);
});
