/**
 * Runs `doctor --bootstrap` against a real TLS server that is discovered through a real DNS server, both on loopback.
 */
// @module-tag slow
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { bootstrapChecks } from '../../../cli/doctor/bootstrap.ts';
import { createAuthority } from '../../../cluster/files/servers/certificates.ts';
import { createClock } from '../../../index.ts';
import { startDnsServer } from '../../support/servers/dnsServer.ts';
import { startTestServer } from '../../support/servers/natsServer.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

test('doctor reports the DNS, port and certificate problems that would keep new nodes from joining', async () => {
  const dir = temporaryDirectory();
  const authority = createAuthority('lab');
  const { cert, key } = authority.issue('127.0.0.1');
  const [certFile, keyFile] = [join(dir, 'cert.pem'), join(dir, 'cert.key')];
  writeFileSync(certFile, cert);
  writeFileSync(keyFile, key);
  const server = await startTestServer({ cluster: 'lab', tls: { certFile, keyFile }, websocketPort: -1 }, []);
  onTestFinished(() => server.close());
  const other = createServer((socket) => socket.end('220 mail\r\n')).listen(0, '127.0.0.1');
  onTestFinished(() => void other.close());
  await once(other, 'listening');
  const mail = (other.address() as { readonly port: number }).port;
  const closed = await reservePort();
  const { port } = new URL(server.url);
  const dns = await startDnsServer({
    'TXT _dnsaddr.good.test': [`dnsaddr=/ip4/127.0.0.1/tcp/${port}/tls`],
    'TXT _dnsaddr.bad.test': [`/ip4/127.0.0.1/tcp/${closed}/tls`, `/ip4/127.0.0.1/tcp/${mail}`, '/ip4/127.0.0.1/udp/1'],
  });
  const check = async (from: string, ca: string | undefined = authority.cert): Promise<readonly string[]> => {
    const checks = await bootstrapChecks({ from, dnsServers: [dns], ca, clock: createClock() });
    return checks.map(({ detail, status }) => `${status}: ${detail}`);
  };
  expect(await check('good.test')).toEqual([
    `ok: good.test resolves to tls://127.0.0.1:${port}`,
    expect.stringMatching(/^ok: reachable; its certificate is/),
  ]);
  const stranger = createAuthority('other').cert;
  expect((await check('good.test', stranger))[1]).toMatch(/^fail: reachable, but its certificate was rejected/);
  expect((await check('bad.test')).slice(1)).toEqual([
    expect.stringMatching(/^warn: .*udp.* expected \/tcp/),
    expect.stringMatching(/^fail: .*ECONNREFUSED.*; is the server running/),
    'fail: the port is open, but it is not a nats-server; correct the port in the DNS record',
  ]);
  expect((await check('none.test'))[0]).toMatch(/^fail: none.test does not resolve to any server/);
});
