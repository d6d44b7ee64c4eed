/** Tests the REST and gRPC delivery ports: request validation, forwarding, error mapping, timeouts and TLS. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:http';
import { connect as connectHttp2, constants, createServer } from 'node:http2';
import { type AddressInfo, connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { Client, credentials, type ServiceDefinition, status } from '@grpc/grpc-js';
import { fromJSON } from '@grpc/proto-loader';
import { expect, onTestFinished, test, vi } from 'vitest';
import { UnknownVerbError } from '../../../bus/errors.ts';
import { grpcTarget } from '../../../client/delivery/httpTransports.ts';
import { type DeliveryTransport, overGrpc, overRest, pinOf } from '../../../client/delivery/index.ts';
import { badSignaturesPerWindowMax } from '../../../cluster/delivery/badSignatures.ts';
import { createForwarder, type ForwardingContext } from '../../../cluster/delivery/forward.ts';
import { nodeConfigSchema } from '../../../cluster/files/configSchema.ts';
import { DeliveryError } from '../../../protocol/delivery/limits.ts';
import { grpcHealthDescriptor, grpcHealthService, grpcServingStatus } from '../../../protocol/delivery/proto.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { writeCertificate } from '../../support/cluster/certificate.ts';
import { serve } from '../../support/delivery/deliveryPorts.ts';
import { relayTo } from '../../support/faults/relay.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { until } from '../../support/until.ts';
import { verdictOf } from '../../support/verdict.ts';

const root = '/api/v1/backup/delivery';

/** The reply to a delivery status request, followed by the request itself. */
const record = {
  delivery_id: '00'.repeat(16),
  client_id: 'alice',
  backup_id: '11'.repeat(16),
  status: 'PENDING',
  created_at: 1_700_000_000_000,
  retry_count: 0,
  last_error: '',
} as const;
const query = {
  delivery_id: record.delivery_id,
  client_id: 'alice',
  nonce: 'AAAA',
  timestamp: 1,
  signature: 'AAAA',
};
const limits = { timeoutMs: 5_000 };
const overBoth = (rest: string, grpc: string) =>
  [
    [overRest, rest],
    [overGrpc, grpc],
  ] as const;

test('every path, method and body gets the appropriate status', async () => {
  const { rest } = await serve(async (verb) => ({ verb }));
  const ask = (method: string, path: string, body: string): Promise<string> =>
    new Promise((resolve, reject) => {
      const to = { host: '127.0.0.1', port: new URL(rest).port, method, path, agent: false };
      const asked = request(to, (response) =>
        response.once('data', (text: Buffer) => {
          const { error, verb, status } = JSON.parse(text.toString());
          resolve(`${response.statusCode} ${error?.code ?? verb ?? status}`);
        }),
      );
      asked.once('error', reject).end(body);
    });
  const answers = [
    ['GET', '/health', '', '200 SERVING'],
    ['POST', `${root}/request`, '{}', '200 delivery.request'],
    ['GET', `${root}/status/x?timestamp=1`, '', '200 delivery.status'],
    ['GET', '//', '', '400 BAD_REQUEST'],
    ['GET', 'http://[', '', '400 BAD_REQUEST'],
    ['POST', `${root}/request`, '{', '400 BAD_REQUEST'],
    ['GET', '/', '', '404 NOT_FOUND'],
    ['GET', `${root}/confirm`, '', '405 METHOD_NOT_ALLOWED'],
    ['POST', `${root}/status/x`, '', '405 METHOD_NOT_ALLOWED'],
    ['POST', `${root}/batch`, ' '.repeat(65_537), '413 BODY_TOO_LARGE'],
  ] as const;
  for (const [method, path, body, expected] of answers)
    expect(await ask(method, path, body), `${method} ${path}`).toBe(expected);
});

test('a validator is healthy only while the validator that stores the deliveries can serve them', async () => {
  const elsewhere = new DeliveryError('DELIVERY_AWAY', 'validator-2 keeps them', { keeper: 'validator-2' });
  const answers = [
    [async () => ({}), 200],
    [() => Promise.reject(new DeliveryError('DELIVERY_AWAY', 'it is drained')), 503],
    [() => Promise.reject(new UnknownVerbError('delivery.ready')), 503],
    [() => Promise.reject(new Error('it does not answer')), 503],
  ] as const;
  for (const [answer, expected] of answers) {
    const asked: string[] = [];
    const { rest } = await serve(
      () => Promise.reject(elsewhere),
      (to) => {
        asked.push(to);
        return answer();
      },
    );
    const found = await Promise.all([fetch(`${rest}/health`), fetch(`${rest}/health`)]);
    expect([asked, ...found.map(({ status }) => status)]).toEqual([['validator-2 delivery.ready'], expected, expected]);
  }
});

test('the reply to an invalid signature is delayed without blocking other requests', async () => {
  const clock = createVirtualClock();
  const wrong = new DeliveryError('SIGNATURE_INVALID', 'another key signed it');
  const ask = async (verb: string) => {
    if (verb === 'delivery.request') throw wrong;
    return record;
  };
  const { rest } = await serve(ask, undefined, { port: 0 }, clock);
  let isAnswered = false;
  const forged = fetch(`${rest}${root}/request`, { method: 'POST', body: '{}' }).then(({ status }) => {
    isAnswered = true;
    return status;
  });
  expect((await fetch(`${rest}${root}/status/x?timestamp=1`)).status).toBe(200);
  expect(isAnswered).toBe(false);
  await until('the refusal', async () => {
    await clock.advance(1_000);
    return isAnswered || undefined;
  });
  expect(await forged).toBe(401);
});

test('requests are forwarded to the validator that stores the deliveries, and its errors keep their code and status', {
  tags: 'slow',
}, async () => {
  let refusal: DeliveryError | undefined;
  const asked = new Set<string>();
  const elsewhere = new DeliveryError('DELIVERY_AWAY', 'validator-2 keeps them', { keeper: 'validator-2' });
  const { rest, grpc } = await serve(
    () => Promise.reject(elsewhere),
    async (to) => {
      asked.add(to);
      if (refusal !== undefined) throw refusal;
      return record;
    },
  );
  for (const transport of [overRest(rest), overGrpc(grpc)]) {
    refusal = undefined;
    expect(await transport.status(query, limits)).toEqual(record);
    for (const code of [
      'SIGNATURE_INVALID',
      'KEY_MISMATCH',
      'DELIVERY_UNKNOWN',
      'WRONG_STATE',
      'RATE_LIMITED',
    ] as const) {
      refusal = new DeliveryError(code, 'because', { field: 'ß' });
      const { status, details } = refusal;
      await expect(transport.status(query, limits)).rejects.toMatchObject({
        code,
        status,
        details,
        message: 'because',
      });
    }
    await transport.close();
  }
  expect([...asked]).toEqual(['validator-2 delivery.status']);
});

test('REST and gRPC clients recover from a silently dropped connection and ignore http_proxy', {
  tags: 'slow',
}, async () => {
  const { rest, grpc } = await serve(async () => record);
  // This server does not support CONNECT, so using it as a proxy would fail.
  vi.stubEnv('http_proxy', rest);
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const [over, url] of overBoth(rest, grpc)) {
    const router = await relayTo(url);
    onTestFinished(() => router.close());
    const transport = over(`http://127.0.0.1:${router.port}`);
    expect(await transport.status(query, limits)).toEqual(record);
    router.forget();
    await expect(transport.status(query, { timeoutMs: 200 })).rejects.toMatchObject({ code: 'SERVER_UNREACHABLE' });
    expect(await transport.status(query, limits)).toEqual(record);
    await transport.close();
  }
});

test.each([
  ['http://v1.example.com', 'dns:v1.example.com:80'],
  ['https://v1.example.com', 'dns:v1.example.com:443'],
  ['http://[::1]:7411', 'dns:[::1]:7411'],
])('%s maps to the gRPC target %s', (url, target) => {
  expect(grpcTarget(url)).toBe(target);
});

test('gRPC rejects an oversized message, and treats an overloaded proxy as a temporary error', async () => {
  const { grpc } = await serve(async () => record);
  const transport = overGrpc(grpc);
  const long = { ...query, delivery_id: 'x'.repeat(70_000) };
  await expect(transport.status(long, limits)).rejects.toMatchObject({ code: 'BODY_TOO_LARGE', status: 413 });
  await transport.close();
  const busy = createServer();
  busy.on('stream', (stream) => stream.on('error', () => undefined).close(constants.NGHTTP2_ENHANCE_YOUR_CALM));
  await new Promise<void>((listening) => busy.listen(0, '127.0.0.1', listening));
  const { port } = busy.address() as AddressInfo;
  const over = overGrpc(`http://127.0.0.1:${port}`);
  await expect(over.status(query, limits)).rejects.toMatchObject({ code: 'RATE_LIMITED', status: 429 });
  await over.close();
  busy.close();
});

test('an invalid signature gets HTTP 401 with the expected authentication scheme', { tags: 'slow' }, async () => {
  const { rest } = await serve(() => Promise.reject(new DeliveryError('SIGNATURE_INVALID', 'another key signed it')));
  const { status, headers } = await fetch(`${rest}${root}/request`, { method: 'POST', body: '{}' });
  expect([status, headers.get('www-authenticate')]).toEqual([401, 'Isochron']);
});

test('a port that is in use does not affect the other port or the node', async () => {
  const first = await serve(async () => record);
  const second = await serve(async () => record, undefined, { port: Number(new URL(first.rest).port), grpcPort: 0 });
  expect(second.lines).toMatchObject([
    { action: 'delivery_unavailable', protocol: 'rest', reason: expect.stringContaining('EADDRINUSE') },
    { action: 'delivery_served', protocol: 'grpc' },
  ]);
});

test('the gRPC health service knows only the delivery service', async () => {
  const { grpc } = await serve(async () => record);
  const client = new Client(new URL(grpc).host, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  onTestFinished(() => client.close());
  const { Check } = fromJSON(grpcHealthDescriptor())[grpcHealthService] as ServiceDefinition;
  const check = (service: string): Promise<number | undefined> =>
    new Promise((resolve) => {
      const { path, requestSerialize, responseDeserialize } = Check!;
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, { service }, (error, reply) =>
        resolve(error?.code ?? (reply as { status: number }).status),
      );
    });
  expect(await check('BackupDeliveryService')).toBe(grpcServingStatus.SERVING);
  expect(await check('another')).toBe(status.NOT_FOUND);
});

const half = `POST ${root}/request HTTP/1.1\r\nHost: x\r\nContent-Length: 100\r\n`;
const whole = 'GET /health HTTP/1.1\r\nHost: x\r\n\r\n';
const preface = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0';
/** The start of a TLS record that declares 255 bytes. */
const handshake = '\x16\x03\x01\0\xff\x01';

test.each([
  ['rest', false, 'nothing', '', '\r\n'],
  ['rest', false, 'half a header, a line at a time', half, 'X: y\r\n'],
  ['rest', false, 'half a body, a letter at a time', `${half}\r\n{`, ' '],
  ['rest', false, 'one request, and then nothing', whole, '\r\n'],
  ['rest', true, 'half a handshake', handshake, '\0'],
  ['grpc', false, 'nothing', '', ''],
  ['grpc', false, 'a session without a call', preface, '\0\0\0\x04\x01\0\0\0\0'],
  ['grpc', true, 'half a handshake', handshake, '\0'],
] as const)(
  'a connection to %s (TLS: %s) that sends %s is closed after 30 s',
  async (protocol, isTls, _, first, then) => {
    const dir = temporaryDirectory();
    const clock = createVirtualClock();
    const files = isTls ? writeCertificate(dir) : {};
    const served = await serve(async () => record, undefined, { port: 0, grpcPort: 0, ...files }, clock);
    const socket = connect(Number(new URL(served[protocol]).port), '127.0.0.1').resume();
    const closed = once(
      socket.on('error', () => undefined),
      'close',
    );
    await until('the server to see it', () => (clock.pending() > 0 ? true : undefined));
    if (first === whole) {
      await clock.advance(20_000);
      socket.write(first, 'latin1');
      await once(socket, 'data');
    } else socket.write(first, 'latin1');
    for (let i = 0; i < 2; i++) {
      await clock.advance(10_000);
      expect(socket.closed).toBe(false);
      socket.write(then, 'latin1');
    }
    await clock.advance(10_000);
    await closed;
    await until('its timer to go', () => (clock.pending() === 0 ? true : undefined));
  },
);

test('an active client keeps its TLS connection, and an idle one loses it', async () => {
  const clock = createVirtualClock();
  const files = writeCertificate(temporaryDirectory());
  const { rest, grpc } = await serve(async () => record, undefined, { port: 0, grpcPort: 0, ...files }, clock);
  const ca = readFileSync(files.caFile);
  const socket = connectTls({ host: '127.0.0.1', port: Number(new URL(rest).port), ca });
  const session = connectHttp2(grpc, { ca });
  await Promise.all([once(socket, 'secureConnect'), once(session, 'connect')]);
  for (let i = 0; i < 4; i++) {
    await clock.advance(20_000);
    socket.write(whole);
    await once(socket, 'data');
    const path = '/BackupDeliveryService/QueryShareStatus';
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc', te: 'trailers' };
    const stream = session.request(headers).end(Buffer.alloc(5)).resume();
    await once(stream, 'end');
  }
  expect([socket.closed, session.closed]).toEqual([false, false]);
  const closed = [once(socket, 'close'), once(session, 'close')];
  await clock.advance(30_000);
  await Promise.all(closed);
});

test('hundreds of idle connections neither lock out holders nor interrupt active streams', {
  tags: 'slow',
}, async () => {
  const clock = createVirtualClock();
  const { rest, grpc } = await serve(async () => record, undefined, undefined, clock);
  const client = new Client(new URL(grpc).host, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
  const { Watch } = fromJSON(grpcHealthDescriptor())[grpcHealthService] as ServiceDefinition;
  const { path, requestSerialize, responseDeserialize } = Watch!;
  const watching = client.makeServerStreamRequest(path, requestSerialize, responseDeserialize, { service: '' });
  const ended = vi.fn();
  watching.on('error', ended);
  await once(watching, 'data');
  for (const [over, url] of overBoth(rest, grpc)) {
    const transport = over(url);
    const sockets: Socket[] = [];
    while (sockets.length < 520) {
      const some = Array.from({ length: 130 }, () => connect(Number(new URL(url).port), '127.0.0.1').resume());
      await Promise.all(some.map((socket) => once(socket, 'connect')));
      sockets.push(...some);
    }
    expect(await transport.status(query, limits)).toEqual(record);
    await until('them to be closed', async () => {
      await clock.advance(30_000);
      return sockets.every(({ closed }) => closed) ? true : undefined;
    });
    await transport.close();
  }
  expect(ended).not.toHaveBeenCalled();
  client.close();
});

// ── TLS ─────────────────────────────────────────────────────────────────────

test('clients connect to both ports only if the server key is pinned', { tags: 'slow' }, async () => {
  const { certFile, keyFile, caFile } = writeCertificate(temporaryDirectory());
  const { rest, grpc } = await serve(async () => record, undefined, { port: 0, grpcPort: 0, certFile, keyFile });
  const [ca, pin] = [readFileSync(caFile, 'utf8'), pinOf(readFileSync(certFile, 'utf8'))];
  const ask = async (transport: DeliveryTransport) => {
    const answer = await transport.status(query, limits).catch((error: Error) => error.message);
    await transport.close();
    return answer;
  };
  for (const [over, url] of overBoth(rest, grpc)) {
    expect(url).toMatch(/^https:/);
    expect(await ask(over(url, { ca, pins: ['another', pin] }))).toEqual(record);
    expect(await ask(over(url, { ca, pins: ['another'] }))).toContain('does not match any pinned key');
    expect(await ask(over(url))).toContain('is not trusted');
    const other = await serve(async () => record);
    expect(await ask(over([url, over === overRest ? other.rest : other.grpc]))).toEqual(record);
  }
  // Offer both protocols, as curl and browsers do, which prefer HTTP/2.
  const negotiatedProtocol = (url: string) =>
    new Promise((resolve, reject) => {
      const to = { port: Number(new URL(url).port), host: '127.0.0.1', ca, ALPNProtocols: ['h2', 'http/1.1'] };
      const socket = connectTls(to, () => resolve(socket.destroy().alpnProtocol)).once('error', reject);
    });
  expect([await negotiatedProtocol(rest), await negotiatedProtocol(grpc)]).toEqual(['http/1.1', 'h2']);
  const old = new Promise((resolve) => {
    const socket = connectTls({ port: Number(new URL(rest).port), host: '127.0.0.1', ca, maxVersion: 'TLSv1.2' });
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code));
    socket.once('secureConnect', () => resolve('connected'));
  });
  expect(await old).toBe('ERR_SSL_TLSV1_ALERT_PROTOCOL_VERSION');
});

test('a non-loopback port requires a certificate', () => {
  const { delivery } = nodeConfigSchema.shape;
  const messageOf = (given: object) => delivery.safeParse(given).error?.issues[0]?.message;
  expect(messageOf({ host: '0.0.0.0', port: 7410 })).toContain('connections from other machines require TLS');
  expect(messageOf({ port: 7410, certFile: 'cert.pem' })).toContain('expected both certFile and keyFile');
  expect(messageOf({ host: '0.0.0.0', port: 7410, certFile: 'cert.pem', keyFile: 'cert.key' })).toBeUndefined();
});

test('after too many invalid signatures, only the connections that sent one are refused, for a minute', async () => {
  const clock = createVirtualClock();
  let verifications = 0;
  const askOwnNode = async (_verb: string, { isForged }: { readonly isForged: boolean }) => {
    verifications++;
    if (isForged) throw new DeliveryError('SIGNATURE_INVALID', 'another key signed it');
    return record;
  };
  const forward = createForwarder({ world: { clock }, askOwnNode } as unknown as ForwardingContext);
  const send = async (connection: string, isForged: boolean) => {
    const verdict = verdictOf(() => forward('delivery.request', { isForged }, connection));
    await clock.advance(2_000);
    return verdict;
  };
  for (let sent = 0; sent < badSignaturesPerWindowMax; sent++)
    expect(await send('attacker', true)).toBe('SIGNATURE_INVALID');
  expect([await send('attacker', true), await send('attacker', true)]).toEqual(['RATE_LIMITED', 'RATE_LIMITED']);
  expect(verifications).toBe(badSignaturesPerWindowMax + 1);
  expect(await send('holder', false)).toBe('accepted');
  await clock.advance(20_000);
  expect(await send('attacker', false)).toBe('accepted');
});
