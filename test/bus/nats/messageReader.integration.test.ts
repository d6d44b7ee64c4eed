/** Tests that the fast message reader agrees with the nats.js parser, and that TLS certificates are verified. */
// @module-tag slow
import { hash, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { connect, type NatsConnection, nkeyAuthenticator } from 'nats';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { Frame } from '../../../bus/bus.ts';
import { type Handlers, MessageReader, type Parser } from '../../../bus/nats/messageReader.ts';
import { connectNats } from '../../../bus/nats/transport.ts';
import { createClock } from '../../../index.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { writeCertificate } from '../../support/cluster/certificate.ts';
import { startTestServer, type TestServer } from '../../support/servers/natsServer.ts';

let server: TestServer;
let directory: string;
let clients: NatsConnection[] = [];

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'isochron-tls-'));
  server = await startTestServer();
});
afterAll(async () => {
  await server?.close();
  rmSync(directory, { recursive: true, force: true });
});
afterEach(async () => {
  await Promise.all(clients.map((client) => client.close()));
  clients = [];
});

const login = async (name: string): Promise<NatsConnection> => {
  const authenticator = nkeyAuthenticator(new TextEncoder().encode(server.seed(name)));
  const client = await connect({ servers: server.url.replace('nats://', ''), authenticator });
  clients.push(client);
  return client;
};

/**
 * The private parts of nats.js that bus/nats/natsPrivate.ts uses. That file must be adapted if a new version lacks one.
 */
it.each([
  ['protocol.sendCommand', 'function'],
  ['protocol.flushPending', 'function'],
  ['protocol.parser.parse', 'function'],
  ['protocol.parser.state', 'number'],
  ['protocol.servers.getServers', 'function'],
  ['protocol.servers.addServer', 'function'],
  ['protocol.transport.dial', 'function'],
  ['protocol.transport.startTLS', 'function'],
  ['protocol.transport.loadFile', 'function'],
])('nats.js still has %s', async (path, type) => {
  const part = path
    .split('.')
    .reduce((holder: unknown, key) => Reflect.get(Object(holder), key), await login('viewer'));
  expect(typeof part).toBe(type);
});

/** The receiver of the nats.js parser's events. The parser class is only reachable through a connection. */
type Dispatcher = {
  push: (event: {
    kind: number;
    msg?: { subject: Uint8Array; sid: number; reply?: Uint8Array; hdr: number };
    data?: Uint8Array;
  }) => void;
};
const parserClass = async (): Promise<new (dispatcher: Dispatcher) => Parser> => {
  const { protocol } = (await login('validator-1')) as unknown as { protocol: { parser: object } };
  return protocol.parser.constructor as new (
    dispatcher: Dispatcher,
  ) => Parser;
};

const ascii = (bytes: Uint8Array | undefined): string =>
  bytes === undefined ? '' : Buffer.from(bytes).toString('latin1');
const hex = (bytes: Uint8Array): string => Buffer.from(bytes).toString('hex');

/** Records the parser's events, one line each. */
const collector = (events: string[]): Dispatcher => ({
  push: ({ kind, msg, data }) => {
    if (msg === undefined || data === undefined) events.push(`${kind} ${ascii(data)}`);
    else events.push(`MSG ${ascii(msg.subject)} ${msg.sid} ${ascii(msg.reply)} ${msg.hdr} ${hex(data)}`);
  },
});

const token = fc.stringMatching(/^[A-Za-z0-9_$.-]{1,40}$/);
const plainMessage = fc
  .tuple(token, fc.constantFrom(1, 2, 77), fc.option(token, { nil: undefined }), fc.uint8Array({ maxLength: 300 }))
  .map(([subject, sid, reply, data]) => {
    const line =
      reply === undefined ? `MSG ${subject} ${sid} ${data.length}` : `MSG ${subject} ${sid} ${reply} ${data.length}`;
    return Buffer.concat([Buffer.from(`${line}\r\n`), data, Buffer.from('\r\n')]);
  });
const headerMessage = fc
  .tuple(token, fc.constantFrom(1, 9), fc.uint8Array({ maxLength: 50 }))
  .map(([subject, sid, data]) => {
    const headers = Buffer.from('NATS/1.0\r\nA: b\r\n\r\n');
    return Buffer.concat([
      Buffer.from(`HMSG ${subject} ${sid} ${headers.length} ${headers.length + data.length}\r\n`),
      headers,
      data,
      Buffer.from('\r\n'),
    ]);
  });
const control = fc
  .constantFrom(
    'PING\r\n',
    'PONG\r\n',
    '+OK\r\n',
    '-ERR \'Permissions Violation for Publish to "a.b"\'\r\n',
    'INFO {"a":1}\r\n',
  )
  .map((text) => Buffer.from(text));
const large = fc
  .constantFrom(70_000, 200_000)
  .map((size) =>
    Buffer.concat([Buffer.from(`MSG big 1 ${size}\r\n`), Buffer.alloc(size, 'MSG a 1 1\r\n'), Buffer.from('\r\n')]),
  );
const run = fc
  .tuple(plainMessage, fc.integer({ min: 1, max: 5 }))
  .map(([message, times]) => Buffer.concat(Array.from({ length: times }, () => message)));
const stream = fc
  .array(
    fc.oneof(
      { weight: 8, arbitrary: run },
      { weight: 2, arbitrary: headerMessage },
      { weight: 2, arbitrary: control },
      { weight: 1, arbitrary: large },
    ),
    { maxLength: 12 },
  )
  .map((parts) => Buffer.concat(parts));

const split = (bytes: Buffer, cuts: readonly number[]): readonly Buffer[] => {
  const at = [...new Set([0, ...cuts.map((cut) => cut % (bytes.length + 1)), bytes.length])].sort((a, b) => a - b);
  return at.slice(1).map((end, i) => bytes.subarray(at[i], end));
};

it('the fast reader yields the same messages as nats.js, however the stream is split', async () => {
  const NatsParser = await parserClass();
  fc.assert(
    fc.property(stream, fc.array(fc.nat(), { maxLength: 30 }), (bytes, cuts) => {
      const [expected, seen]: [string[], string[]] = [[], []];
      const reference = new NatsParser(collector(expected));
      const handlers = new Map(
        [1, 77].map(
          (sid) =>
            [
              sid,
              ({ subject, reply = '', data }: Frame) => seen.push(`MSG ${subject} ${sid} ${reply} -1 ${hex(data)}`),
            ] as const,
        ),
      );
      const reader = new MessageReader(new NatsParser(collector(seen)), handlers as unknown as Handlers);
      for (const chunk of split(bytes, cuts)) {
        // Pass copies, because both parsers may retain their input.
        reference.parse(Buffer.from(chunk));
        reader.parse(Buffer.from(chunk));
      }
      expect(seen).toEqual(expected);
    }),
    { numRuns: 200 },
  );
});

it('large CBOR messages, which are sent without a copy, arrive intact and in order among small ones', async () => {
  const common = { cluster: 'test', clock: createClock(), random: createRandom(), servers: server.url, verbs };
  const open = (node: string) => connectNats({ ...common, node, role: 'validator', seed: server.seed(node) });
  const sender = await open('validator-1');
  const receiver = await open('validator-2');
  const received: string[] = [];
  const digest = (bytes: Uint8Array): string => hash('sha256', bytes);
  receiver.receive('test.bytes', ({ payload }) => void received.push(digest((payload as { bytes: Uint8Array }).bytes)));
  await receiver.flush();
  const sent = [10, 900_000, 65_520, 65_540, 10, ...Array(10).fill(700_000), 10].map((length) => {
    const bytes = randomBytes(length);
    const expected = digest(bytes);
    sender.tell('validator-2', 'test.bytes', { bytes }, { format: 'cbor' });
    bytes.fill(0);
    return expected;
  });
  await sender.drain();
  await receiver.drain();
  expect(received).toEqual(sent);
});

it('a bus connects over TLS only to a server whose certificate it trusts', async () => {
  const files = writeCertificate(directory);
  const secure = await startTestServer({ tls: files });
  try {
    expect(secure.url).toMatch(/^tls:/);
    const common = { cluster: 'test', clock: createClock(), random: createRandom(), servers: secure.url, verbs };
    const trusted = { ...common, tls: { caFile: files.caFile } };
    const node = await connectNats({
      ...trusted,
      node: 'validator-1',
      role: 'validator',
      seed: secure.seed('validator-1'),
    });
    const person = await connectNats({ ...trusted, node: 'operator', role: 'operator', seed: secure.seed('operator') });
    node.answer('epoch.valid', () => ({ valid: true }));
    await node.flush();
    expect(await person.ask('validator-1', 'epoch.valid', { epoch: 1 })).toEqual({ valid: true });
    await Promise.all([node.drain(), person.drain()]);
    const stranger = { ...common, node: 'viewer', role: 'viewer', seed: secure.seed('viewer') } as const;
    await expect(connectNats(stranger)).rejects.toMatchObject({ code: 'BUS_UNAVAILABLE' });
  } finally {
    await secure.close();
  }
});
