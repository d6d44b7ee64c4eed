/** Each rule by which a client of a replacement CA accepts or rejects a server, in a real TLS handshake. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { TLSSocket } from 'node:tls';
import { expect, onTestFinished, test } from 'vitest';
import { endorsementUri } from '../../../bus/nats/clusterTrust.ts';
import { createConnector } from '../../../bus/nats/credentials.ts';
import {
  createAuthority,
  openAuthority,
  replaceAuthority,
  type TlsCertificate,
} from '../../../cluster/files/servers/certificates.ts';
import { toHex } from '../../../protocol/bytes.ts';
import { createSigner } from '../../../protocol/crypto.ts';

const host = '127.0.0.1';
const system = createSigner(new Uint8Array(32).fill(1));
const stranger = createSigner(new Uint8Array(32).fill(2));
const former = createAuthority('site');
const { authority } = replaceAuthority('site', former, { createdAtNs: 100n, systemKey: toHex(system.publicKey) });
const lagging = former.issue(host);
const elsewhere = former.issue('192.0.2.1');
const ca = [authority.cert, ...[lagging, elsewhere].map(({ cert }) => authority.recertify(cert, {}))].join('');

const endorsed = (atNs: bigint, { signer = system, server = former.issue(host), isCopied = false } = {}) => {
  const uri = endorsementUri((isCopied ? lagging : server).cert, atNs, signer.sign);
  return { ...server, cert: former.recertify(server.cert, { uris: [uri] }) };
};

/** Returns whether the client sends its login to a server with this certificate. */
const logsIn = async ({ cert, key }: TlsCertificate, name = host): Promise<boolean> => {
  let hasLogin = false;
  const server = createServer((socket) => {
    socket.write('INFO {"version":"2.10.0","proto":1,"tls_required":true}\r\n');
    const secureSocket = new TLSSocket(socket, { isServer: true, cert, key });
    secureSocket.on('error', () => socket.destroy());
    secureSocket.on('data', (data) => {
      hasLogin = true;
      if (data.includes('PING')) secureSocket.write('PONG\r\n');
    });
  });
  await once(server.listen(0, host), 'listening');
  onTestFinished(() => void server.close());
  const servers = `tls://${host}:${(server.address() as AddressInfo).port}`;
  const connect = createConnector({ servers, tls: { ca, name }, node: 'test', echo: false }, () => 100);
  await connect().then(
    (connection) => connection.close(),
    (error: Error) => expect(error.message).toContain('certificate'),
  );
  return hasLogin;
};

test.each<[string, boolean, () => TlsCertificate]>([
  ['a certificate from the current CA', true, () => authority.issue(host)],
  ['such a certificate for another address', false, () => authority.issue('192.0.2.1')],
  ['a revoked certificate', false, () => former.issue(host)],
  ['the old certificate of a listed key', true, () => lagging],
  ['a key that is listed for another address', false, () => elsewhere],
  ['a key that was endorsed after the CA change', true, () => endorsed(101n)],
  ['a key that was endorsed until then', false, () => endorsed(100n)],
  ["a stranger's endorsement", false, () => endorsed(101n, { signer: stranger })],
  ["another key's endorsement", false, () => endorsed(101n, { isCopied: true })],
  ['a name that the endorsement omits', false, () => endorsed(101n, { server: former.issue('192.0.2.1', host) })],
])('%s is accepted: %s', async (_, isAccepted, createServerKey) => {
  expect(await logsIn(createServerKey())).toBe(isAccepted);
});

test('a listed key cannot claim further names', async () => {
  const cert = former.recertify(lagging.cert, { allHosts: ['v2.example.com'] });
  expect(await logsIn({ ...lagging, cert }, 'v2.example.com')).toBe(false);
});

test('a certificate that its own CA would reject is never issued', () => {
  expect(() => openAuthority({ cert: authority.cert, key: former.key }).issue(host)).toThrow('does not verify');
});
