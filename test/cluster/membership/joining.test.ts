/** Tests server addresses and their discovery, using a real DNS server on loopback. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readClusterFiles, readClusterMembership } from '../../../cluster/files/clusterFiles.ts';
import { makeCluster } from '../../../cluster/files/makeCluster.ts';
import { planLocalServers, publicAddress } from '../../../cluster/host/servers/ports.ts';
import { findServers } from '../../../cluster/membership/discovery.ts';
import { createClock } from '../../../index.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import { startDnsServer } from '../../support/servers/dnsServer.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const long = `dnsaddr=/dns4/${'a'.repeat(60)}.${'b'.repeat(60)}.${'c'.repeat(60)}.${'d'.repeat(60)}.example/tcp/4222`;

test('_dnsaddr records take precedence, all records are used, and addresses are grouped by node', async () => {
  const dns = await startDnsServer({
    'TXT _dnsaddr.site.test': [
      'dnsaddr=/dns4/v1.site.test/tcp/4222/p2p/UONE',
      'unrelated text',
      '/dns4/v2.site.test/tcp/4222',
      'dnsaddr=/ip4/192.0.2.1/tcp/5222/tls/ws/p2p/UONE',
      long,
    ],
    'TXT site.test': ['dnsaddr=/dns4/old.site.test/tcp/4222'],
  });
  const { nodes, problems } = await findServers({ from: ['site.test'], dnsServers: [dns] });
  expect(problems).toEqual([]);
  expect(nodes.slice(0, 2)).toEqual([
    { id: 'UONE', servers: ['tls://v1.site.test:4222'], websockets: ['wss://192.0.2.1:5222'] },
    { id: 'v2.site.test', servers: ['tls://v2.site.test:4222'], websockets: [] },
  ]);
  expect(nodes[2]?.servers[0]).toHaveLength(`tls://:4222`.length + 251);
});

test('discovery falls back to the domain itself and follows referrals, even circular ones', async () => {
  const dns = await startDnsServer({
    'TXT site.test': ['dnsaddr=/dnsaddr/eu.site.test/p2p/UONE'],
    'TXT _dnsaddr.eu.site.test': [
      'dnsaddr=/dnsaddr/site.test',
      'dnsaddr=/dns4/v1.site.test/tcp/4222/p2p/UONE',
      'dnsaddr=/dns4/v2.site.test/tcp/4222/p2p/UTWO',
    ],
  });
  const { nodes } = await findServers({ from: ['site.test'], dnsServers: [dns] });
  expect(nodes.map(({ id }) => id)).toEqual(['UONE']);
});

test('failed lookups are reported without hiding the other results', async () => {
  const dns = await startDnsServer({ 'TXT _dnsaddr.site.test': ['dnsaddr=/ip4/192.0.2.1/udp/4001/quic-v1'] });
  const from = ['site.test', 'none.test', '/ip4/127.0.0.1/tcp/4222'];
  const { nodes, problems } = await findServers({ from, dnsServers: [dns] });
  expect(nodes.map(({ servers }) => servers)).toEqual([['nats://127.0.0.1:4222']]);
  expect(problems).toEqual([
    expect.stringContaining('/ip4/192.0.2.1/udp/4001/quic-v1: expected /tcp/'),
    'site.test: no address found in the TXT records of _dnsaddr.site.test or site.test',
    'none.test: no address found in the TXT records of _dnsaddr.none.test or none.test',
  ]);
});

const ipv4 = (address: string) => ({ address, family: 'IPv4' as const });

test('only a globally routable IPv4 address counts as public', () => {
  const inside = ['127.0.0.1', '10.1.2.3', '172.31.0.1', '192.168.1.1', '169.254.9.9', '100.100.0.1', '203.0.113.7'];
  expect(publicAddress({ lo: inside.map(ipv4), tun: [{ address: '2001:4860::1', family: 'IPv6' }] })).toBeUndefined();
  expect(publicAddress({ lo: inside.map(ipv4), eth0: [ipv4('172.32.0.1')] })).toBe('172.32.0.1');
});

test('servers on a public address use TLS and are published in the membership', async () => {
  const random = createSeededRandom(1);
  const nats = await planLocalServers(1, random, '172.32.0.1');
  const { url, servers } = nats;
  const dir = join(temporaryDirectory(), 'site');
  await makeCluster({ dir, validators: 1, devices: 1, preset: 'lab', nats }, createClock(), random);
  const { snapshot } = readClusterMembership(readClusterFiles(dir));
  const { nodes } = await findServers({ from: snapshot.members.flatMap(({ addresses }) => addresses) });
  expect(nodes.flatMap((node) => node.servers)).toEqual([url]);
  expect(url).toMatch(/^tls:\/\/172\.32\.0\.1:\d+$/);
  expect(servers).toHaveLength(1);
  expect((await planLocalServers(1, createSeededRandom(1))).url).toMatch(/^nats:\/\/127\.0\.0\.1:/);
});
