/** A node's local service for applications: its replies, its access control, and what works without a NATS server. */

import { chmodSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { type IncomingHttpHeaders, request } from 'node:http';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { createServiceMethods, type ServedNode } from '../../../actors/service/methods.ts';
import type { BusCore } from '../../../bus/core.ts';
import { askService } from '../../../client/index.ts';
import type { NodeConfigJson } from '../../../cluster/files/configSchema.ts';
import { createServiceServer } from '../../../cluster/service/http.ts';
import { serveNode } from '../../../cluster/service/serve.ts';
import { createClock } from '../../../index.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { x25519Public } from '../../../protocol/crypto.ts';
import { macText } from '../../../protocol/identity/identity.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import type { LogFields } from '../../../runtime/world/world.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { settled, startSimulatedCluster } from '../../support/cluster/tokens.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const epochMs = 5_000;

const started = async (): Promise<SimulatedCluster> => {
  const cluster = await startSimulatedCluster({}, 2 * epochMs + 500);
  return cluster;
};

/** One cluster that is shared by the tests that do not modify it. */
let sharedCluster: Promise<SimulatedCluster> | undefined;
const shared = (): Promise<SimulatedCluster> => {
  sharedCluster ??= started();
  return sharedCluster;
};

const served = (cluster: SimulatedCluster, name: string): ServedNode => {
  const world = cluster.world(name);
  return { ...world, askOwnNode: (verb, wanted) => (world.bus as BusCore).askOwnNode(verb, wanted) };
};
const macOf = (cluster: SimulatedCluster, name: string): Uint8Array => cluster.world(name).identity.mac;

describe('the service of a node', () => {
  it('returns the keys that the device shares with the leader, even while the server is down', async () => {
    const cluster = await started();
    const validator = createServiceMethods(served(cluster, 'validator-1'));
    const device = createServiceMethods(served(cluster, 'device-1'));
    const wanted = { deviceMac: toHex(macOf(cluster, 'device-1')), epoch: cluster.epochNow('validator-1') };
    const keys = await settled(cluster, validator.get_key_material(wanted));
    expect(keys).toMatchObject({ validator: 'validator-2', ...wanted });
    cluster.stopServer();
    expect(await settled(cluster, validator.get_key_material(wanted))).toEqual(keys);
    expect(await settled(cluster, device.get_key_material(wanted))).toEqual(keys);
    const { token, mat } = await settled(cluster, validator.issue_mat_token(keys));
    expect(await validator.verify_mat_token({ token })).toEqual({ valid: true, reason: 'ok' });
    expect(await validator.revoke_mat_token({ matId: mat.matId })).toEqual({ revoked: true });
    expect(await validator.verify_mat_token({ token })).toEqual({ valid: false, reason: 'revoked' });
  });

  it('issues a token for keys whose copy has not arrived from the leader', async () => {
    const cluster = await started();
    cluster.onStep(({ name }) => name === 'keys.replicate');
    const follower = createServiceMethods(served(cluster, 'validator-1'));
    const leader = createServiceMethods(served(cluster, 'validator-2'));
    const devices = [{ deviceMac: '060000000001', kexKey: toHex(x25519Public(new Uint8Array(32).fill(9))) }];
    await settled(cluster, cluster.ask('validator-2', 'keys.enrol', { devices }));
    const wanted = { deviceMac: '060000000001', epoch: cluster.epochNow('validator-2') };
    const keys = await settled(cluster, leader.generate_or_get_key_material(wanted));
    const { mat } = await settled(cluster, follower.issue_mat_token(keys));
    expect(mat.devicePseudonym).toBe(keys.pseudonym);
  });

  it('returns the same keys at both ends of a link, and rejects the same invalid vectors', async () => {
    const cluster = await started();
    const ends = ['device-1', 'validator-1', 'validator-2'].map((name) => createServiceMethods(served(cluster, name)));
    const deviceMac = toHex(macOf(cluster, 'device-1'));
    const featureVector = Array.from({ length: 64 }, (_, at) => Math.sin(at));
    for (const epoch of [2, 3]) {
      const keys = new Set<string>();
      for (const end of [...ends, ...ends]) {
        const wanted = { deviceMac, epoch, featureVector, nonce: `0${epoch}`.repeat(16) };
        keys.add((await settled(cluster, end.generate_or_get_key_material(wanted))).featureKey);
        const short = end.generate_or_get_key_material({ ...wanted, featureVector: [1, 2, 3] });
        await expect(settled(cluster, short)).rejects.toMatchObject({ code: 'FEATURE_VECTOR_INVALID' });
      }
      expect(keys.size, `epoch ${epoch}`).toBe(1);
    }
  });

  it.each(['validator-1', 'validator-2'])(
    'keeps serving tokens while %s is stalled',
    { tags: 'slow' },
    async (silent) => {
      const cluster = await started();
      const device = createServiceMethods(served(cluster, 'device-1'));
      const deviceMac = toHex(macOf(cluster, 'device-1'));
      const keys = await settled(cluster, device.get_key_material({ deviceMac, epoch: 2 }));
      cluster.clockOf(silent)?.stall(60_000);
      // The server keeps routing requests to the stalled validator.
      for (let options = 0; options < 20; options++) {
        const beganMs = cluster.clock.now();
        const { token } = await settled(cluster, device.issue_mat_token(keys));
        expect(await settled(cluster, device.verify_mat_token({ token }))).toEqual({ valid: true, reason: 'ok' });
        expect(cluster.clock.now() - beganMs).toBeLessThan(1_100);
      }
    },
  );

  it('derives keys without a server for epochs that began during the outage', { tags: 'slow' }, async () => {
    const cluster = await started();
    cluster.stopServer();
    await cluster.clock.advance(2 * epochMs);
    const { epoch, toleratedEpochs } = await createServiceMethods(served(cluster, 'device-1')).get_current_epoch({});
    expect([epoch, toleratedEpochs]).toEqual([4, [3, 4, 5]]);
    const deviceMac = toHex(macOf(cluster, 'device-1'));
    const validator = createServiceMethods(served(cluster, 'validator-1'));
    const keys = await settled(cluster, validator.generate_or_get_key_material({ deviceMac, epoch }));
    expect(keys).toMatchObject({ validator: 'validator-1', epoch });
  });

  it('reports what a device may not do, or cannot do without a server', async () => {
    const cluster = await started();
    const device = createServiceMethods(served(cluster, 'device-1'));
    await expect(device.revoke_mat_token({ matId: '00'.repeat(16) })).rejects.toMatchObject({ code: 'ROLE_DENIED' });
    cluster.stopServer();
    await expect(device.verify_mat_token({ token: '' })).rejects.toMatchObject({ code: 'BUS_UNAVAILABLE' });
  });

  it('rejects a token request whose session key does not belong to the pseudonym', async () => {
    const cluster = await shared();
    const head = createServiceMethods(served(cluster, 'validator-2'));
    const wanted = { deviceMac: toHex(macOf(cluster, 'device-1')), epoch: cluster.epochNow('validator-2') };
    const keys = await head.get_key_material(wanted);
    const other = { ...keys, sessionKey: keys.featureKey };
    await expect(head.issue_mat_token(other)).rejects.toMatchObject({ details: { field: 'sessionKey' } });
  });
});

// ── Over HTTP ───────────────────────────────────────────────────────────────

interface HttpResponse {
  readonly status: number | undefined;
  readonly headers: IncomingHttpHeaders;
  readonly body: Record<string, unknown>;
}
interface HttpRequest {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly method?: string;
}

const httpRequest = (
  where: { socketPath: string } | { port: string },
  path: string,
  options: HttpRequest = {},
): Promise<HttpResponse> =>
  new Promise((resolve, reject) => {
    const { body, headers, method = body === undefined ? 'GET' : 'POST' } = options;
    const sent = request({ ...where, path, method, headers: { host: 'localhost', ...headers } }, async (response) => {
      const parts: string[] = [];
      for await (const part of response.setEncoding('utf8')) parts.push(part);
      resolve({ status: response.statusCode, headers: response.headers, body: JSON.parse(parts.join('')) });
    });
    sent.once('error', reject);
    sent.end(body);
  });

const open = async (service?: NodeConfigJson['service'], dir = temporaryDirectory(), name = 'validator-2') => {
  const cluster = await shared();
  const logged: [string, LogFields][] = [];
  const write = (action: string, fields: LogFields = {}): void => void logged.push([action, fields]);
  const log = { ...cluster.world(name).log, info: write, warn: write };
  const world = { ...cluster.world(name), clock: createClock(), log };
  const config = { service } as NodeConfigJson;
  const system = cluster.system(name);
  const { askOwnNode } = served(cluster, name);
  const close = await serveNode({ files: { dir, config }, world, system, askOwnNode });
  onTestFinished(close);
  const socketPath = join(dir, 'service.sock');
  const tokenFile = join(dir, 'service.token');
  const ask = (path: string, options?: HttpRequest) => httpRequest({ socketPath }, path, options);
  return { cluster, logged, close, ask, tokenFile, dir };
};

const bearer = (file: string) => ({ Authorization: `Bearer ${readFileSync(file, 'utf8').trim()}` });

describe('the service over HTTP', () => {
  it("serves the time to any caller, and keys only with the node's token", async () => {
    const { cluster, ask, tokenFile } = await open();
    expect(await ask('/v1/get_current_epoch')).toMatchObject({ status: 200, body: { epoch: 2, synchronized: true } });
    expect(await ask('/v1/is_epoch_valid', { body: '{"epoch":9}' })).toMatchObject({ body: { valid: false } });
    expect(await ask('/v1/get_feature_config')).toMatchObject({ status: 200, body: { version: 1 } });
    const body = JSON.stringify({ deviceMac: macText(macOf(cluster, 'device-1')).toUpperCase(), epoch: 2 });
    const message = `expected the header 'Authorization: Bearer <token>' with the token in ${tokenFile}`;
    for (const headers of [{}, { Authorization: 'Bearer ' }, { Authorization: `Bearer ${'0'.repeat(64)}` }]) {
      expect(await ask('/v1/get_key_material', { body, headers })).toMatchObject({
        status: 401,
        headers: { 'www-authenticate': 'Bearer' },
        body: { error: { code: 'TOKEN_REQUIRED', message } },
      });
    }
    const keys = await ask('/v1/get_key_material', { body, headers: bearer(tokenFile) });
    expect(keys).toMatchObject({ status: 200, body: { validator: 'validator-2', epoch: 2 } });
  });

  const refusals: readonly (readonly [path: string, asked: HttpRequest, status: number, message: string])[] = [
    ['/v1/is_epoch_valid', {}, 405, '/v1/is_epoch_valid: expected POST'],
    ['/v1/is_epoch_valid', { body: '{epoch}' }, 400, 'body: expected JSON'],
    ['/v1/is_epoch_valid', { body: '7' }, 400, 'body: expected object, got number'],
    ['/v1/is_epoch_valid', { body: '{"epoch":"7"}' }, 400, 'epoch: expected number, got string'],
    ['/v1/is_epoch_valid', { body: '{}' }, 400, 'epoch: expected number, found nothing'],
    ['/v1/is_epoch_valid', { body: ' '.repeat(65_537) }, 413, 'expected a body of at most 65536'],
    ['/v1/get_current_epoch', { headers: { origin: 'http://page.test' } }, 403, 'Origin: expected none'],
    ['/v1/get_current_epoch', { headers: { origin: 'null' } }, 403, 'Origin: expected none'],
    ['/v1/get_current_epoch', { headers: { host: 'page.test' } }, 403, 'Host: expected localhost'],
  ];

  it('rejects bad requests with a one-line message that says what was expected', async () => {
    const { ask } = await open();
    for (const [path, options, status, message] of refusals) {
      const response = await ask(path, options);
      expect(response).toMatchObject({ status, body: { error: { message: expect.stringContaining(message) } } });
    }
  });

  it('keeps its token file across restarts, readable only by its owner, and replaces a corrupt one', async () => {
    const first = await open();
    const text = readFileSync(first.tokenFile, 'utf8');
    expect([text, statSync(first.tokenFile).mode & 0o777]).toEqual([expect.stringMatching(/^[0-9a-f]{64}\n$/), 0o600]);
    await first.close();
    await (await open(undefined, first.dir)).close();
    expect(readFileSync(first.tokenFile, 'utf8')).toBe(text);
    writeFileSync(first.tokenFile, '');
    chmodSync(first.tokenFile, 0o644);
    await open(undefined, first.dir);
    expect(readFileSync(first.tokenFile, 'utf8')).toMatch(/^[0-9a-f]{64}\n$/);
    expect(statSync(first.tokenFile).mode & 0o777).toBe(0o600);
  });

  it('lets any user connect who can enter its directory', async () => {
    const { dir } = await open();
    expect(statSync(join(dir, 'service.sock')).mode & 0o222).toBe(0o222);
  });

  it('serves the JavaScript client and passes errors through unchanged', async () => {
    const { cluster, dir, close } = await open();
    const { epoch } = await askService(dir, 'get_current_epoch', {});
    const deviceMac = toHex(macOf(cluster, 'device-1'));
    const keys = await askService(dir, 'generate_or_get_key_material', { deviceMac, epoch });
    const { token } = await askService(dir, 'issue_mat_token', keys);
    expect(await askService(dir, 'verify_mat_token', { token })).toEqual({ valid: true, reason: 'ok' });
    const early = askService(dir, 'get_key_material', { deviceMac, epoch: epoch + 9 });
    await expect(early).rejects.toMatchObject({ code: 'EPOCH_NOT_TOLERATED', status: 409 });
    await close();
    await expect(askService(dir, 'get_current_epoch', {})).rejects.toMatchObject({ code: 'NO_SERVICE' });
  });

  it('also listens on the port in isochron.json, and keeps working if that port is in use', async () => {
    const { logged } = await open({ port: 0 });
    const url = new URL(String(logged[1]?.[1].url));
    expect(
      await httpRequest({ port: url.port }, '/v1/get_current_epoch', { headers: { host: url.host } }),
    ).toMatchObject({
      status: 200,
    });
    const second = await open({ port: Number(url.port) });
    expect(second.logged[1]).toEqual([
      'service_unavailable',
      { url: url.origin, reason: expect.stringContaining('EADDRINUSE') },
    ]);
    expect(await second.ask('/v1/get_current_epoch')).toMatchObject({ status: 200 });
  });

  it('reports a socket path that is too long', async () => {
    const dir = join(temporaryDirectory(), 'a'.repeat(108));
    mkdirSync(dir);
    const { logged } = await open(undefined, dir);
    const reason = expect.stringMatching(
      /^expected a path of at most 10\d bytes, got \d+; move the directory, or set /,
    );
    expect(logged).toEqual([['service_unavailable', { url: join(dir, 'service.sock'), reason }]]);
  });

  it('times out if an actor hangs', async () => {
    const cluster = await shared();
    const clock = createVirtualClock();
    let reached = (): void => undefined;
    const isAsked = new Promise<void>((resolve) => {
      reached = resolve;
    });
    const hung = (): Promise<never> => {
      reached();
      return new Promise(() => undefined);
    };
    const node = { ...served(cluster, 'validator-2'), askOwnNode: hung };
    const { log } = cluster.world('validator-2');
    const http = createServiceServer({ node, clock, log, token: { file: '', text: '' } });
    const server = createServer((socket) => http.emit('connection', socket));
    const socketPath = join(temporaryDirectory(), 'service.sock');
    await new Promise<void>((resolve) => server.listen(socketPath, resolve));
    onTestFinished(() => void server.close());
    const answer = httpRequest({ socketPath }, '/v1/get_current_epoch');
    await isAsked;
    await clock.advance(10_000);
    expect(await answer).toMatchObject({ status: 504, body: { error: { code: 'DEADLINE_EXCEEDED' } } });
  });
});
