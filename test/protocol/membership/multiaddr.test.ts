/** Tests parsing multiaddrs and hand-written TXT records. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { checkServers } from '../../../bus/nats/servers.ts';
import { AddressError, parseMultiaddr, parseTxtRecord } from '../../../protocol/membership/multiaddr.ts';

/** `npm run test:long` raises this to thousands of runs. */
const numRuns = Number(process.env.RUNS ?? 200);

test.each([
  ['/dns4/v1.example.com/tcp/4222', 'tls://v1.example.com:4222'],
  ['/dns4/V1.Example.com./tcp/4222/', 'tls://v1.example.com:4222'],
  ['/dns/v1.example.com/tcp/4222/tls', 'tls://v1.example.com:4222'],
  ['/dns6/v1.example.com/tcp/5222/tls/ws', 'wss://v1.example.com:5222'],
  ['/dns4/v1.example.com/tcp/5222/tls/sni/v1.example.com/ws', 'wss://v1.example.com:5222'],
  ['/dns4/v1.example.com/tcp/5222/wss', 'wss://v1.example.com:5222'],
  ['/ip4/127.0.0.1/tcp/4222', 'nats://127.0.0.1:4222'],
  ['/ip4/127.0.0.1/tcp/5222/ws', 'ws://127.0.0.1:5222'],
  ['/dns4/127.example.com/tcp/4222', 'tls://127.example.com:4222'],
  ['/dns4/127.0.0.1.example.com/tcp/4222', 'tls://127.0.0.1.example.com:4222'],
  ['/dns4/127.0.0.1/tcp/4222', 'nats://127.0.0.1:4222'],
  ['/ip6/2001:db8::1/tcp/4222', 'tls://[2001:db8::1]:4222'],
  ['/ip6/::1/tcp/4222', 'nats://[::1]:4222'],
])('%s maps to the server %s', (text, url) => {
  expect(parseMultiaddr(text)).toEqual({ url, node: undefined });
  // The bus must accept the URL, because one invalid server would invalidate the whole list.
  expect(() => checkServers({ servers: url.replace('wss:', 'tls:').replace('ws:', 'nats:') })).not.toThrow();
  expect(parseMultiaddr(`${text.replace(/\/$/, '')}/p2p/UABC`)).toEqual({ url, node: 'UABC' });
});

test.each([
  '',
  'v1.example.com:4222',
  '/ip4/300.0.0.1/tcp/4222',
  '/ip4/1.2.3/tcp/4222',
  '/ip6/v1/tcp/4222',
  '/ip6/::::/tcp/4222',
  '/dns4/v1.example.com',
  '/dns4/v1.example.com/tcp/0',
  '/dns4/v1.example.com/tcp/70000',
  '/dns4/v1.example.com/tcp/4222/p2p',
  '/dns4/v1.example.com/tcp/4222/p2p/U/p2p-circuit',
  '/dns4/user@v1.example.com/tcp/4222',
  '/ip4/192.0.2.1/udp/4001/quic-v1',
  '/unix/tmp/socket',
])('%j is rejected', (text) => {
  expect(() => parseMultiaddr(text)).toThrow(AddressError);
});

const one = { url: 'tls://v1.example.com:4222', node: undefined };
test.each([
  ['dnsaddr=/dns4/v1.example.com/tcp/4222', [one]],
  ['/dns4/v1.example.com/tcp/4222', [one]],
  [' DNSADDR = /dns4/v1.example.com/tcp/4222 ', [one]],
  ['"dnsaddr=/dns4/v1.example.com/tcp/4222"', [one]],
  ['\\"dnsaddr=/dns4/v1.example.com/tcp/4222\\"', [one]],
  ['dnsaddr=/dns4/v1.example.com/tcp/4222, dnsaddr=/dns4/v1.example.com/tcp/4222', [one, one]],
  ['dnsaddr=/dnsaddr/eu.example.com/p2p/UABC', [{ domain: 'eu.example.com', node: 'UABC' }]],
  ['v=spf1 include:_spf.example.com ~all', []],
  ['google-site-verification=abc/def', []],
  ['', []],
])('the record %j lists %j', (record, found) => {
  expect(parseTxtRecord(record)).toEqual({ addresses: found, errors: [] });
});

test('an invalid address in a record is reported without hiding the valid ones', () => {
  const { addresses, errors } = parseTxtRecord(
    'dnsaddr=dns4/v1.example.com/tcp/4222 dnsaddr=/dns4/v1.example.com/tcp/4222',
  );
  expect(addresses).toEqual([one]);
  expect(errors.map(({ message }) => message)).toEqual([
    expect.stringContaining('dns4/v1.example.com/tcp/4222: expected'),
  ]);
});

test('any text yields only valid URLs and never throws', () => {
  fc.assert(
    fc.property(
      fc.oneof(
        fc.string(),
        fc
          .array(fc.constantFrom('/', 'dns4', 'ip6', 'tcp', '1', 'a.b', '::', 'p2p', '=', 'dnsaddr'))
          .map((parts) => parts.join('')),
      ),
      (text) => {
        for (const address of parseTxtRecord(text).addresses)
          if ('url' in address) expect(URL.canParse(address.url)).toBe(true);
      },
    ),
    { numRuns },
  );
});
