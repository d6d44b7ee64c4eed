import { describe, expect, it } from 'vitest';
import type { BusMessage } from '../../bus/bus.ts';
import { type Link, MemoryHub, type MemoryHubOptions } from '../../bus/memory.ts';
import { natsConfig, type ServerConfig } from '../../bus/nats/serverConfig.ts';
import { checkServers, isLoopback } from '../../bus/nats/servers.ts';
import type { Role } from '../../protocol/roles.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createVirtualClock } from '../../runtime/clock/virtualClock.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { leaderlessTimeoutFor } from '../../storage/jetstream/jetStream.ts';

const code = (expected: string) => expect.objectContaining({ code: expected });

describe('the virtual network', () => {
  const network = (link: Link, more: Partial<MemoryHubOptions> = {}) => {
    const clock = createVirtualClock();
    const hub = new MemoryHub({ clock, link, ...more });
    const random = createSeededRandom(1);
    const bus = (node: string, role: Role = 'validator') =>
      hub.connect({ cluster: 'c', node, role, clock, random, verbs });
    const collect = (node: ReturnType<typeof bus>) => {
      const messages: (BusMessage & { atMs: number })[] = [];
      node.hear('a.b', (message) => messages.push({ ...message, atMs: clock.elapsed() }));
      return messages;
    };
    return { clock, hub, bus, heard: collect };
  };

  it('delays, loses and duplicates messages per receiver as its link specifies', async () => {
    const links: string[] = [];
    const {
      clock,
      bus,
      heard: collect,
    } = network((from, to, bytes) => {
      links.push(`${from} ${to} ${bytes}`);
      return to === 'v2' ? [] : to === 'v3' ? [5, 9] : [0];
    });
    const [one, two, three, four] = [bus('v1'), bus('v2'), bus('v3'), bus('v4')];
    const [h2, h3, h4] = [collect(two), collect(three), collect(four)];
    const start = clock.elapsed();
    one.say('a.b', { n: 1 });
    await clock.advance(100);
    expect([h2.length, h3.map(({ atMs }) => atMs - start), h4.map(({ atMs }) => atMs - start)]).toEqual([
      0,
      [5, 9],
      [0],
    ]);
    expect(links.sort()).toEqual(['v1 v2 7', 'v1 v3 7', 'v1 v4 7']);
  });

  it('times out a request at the exact deadline when the request or the reply is lost', async () => {
    for (const lost of ['v1 v2', 'v2 v1']) {
      const { clock, bus } = network((from, to) => (`${from} ${to}` === lost ? [] : [1]));
      const [one, two] = [bus('v1'), bus('v2')];
      two.answer('epoch.valid', () => ({ valid: true }));
      const start = clock.elapsed();
      const outcomes = [250, 90, 250].map((timeoutMs) =>
        one
          .ask('v2', 'epoch.valid', { epoch: 1 }, { timeoutMs })
          .catch((error: { code: string }) => [error.code, clock.elapsed() - start]),
      );
      await clock.advance(1_000);
      expect(await Promise.all(outcomes)).toEqual([250, 90, 250].map((ms) => ['ASK_TIMEOUT', ms]));
    }
  });

  it('resolves a duplicated request only once', async () => {
    const { clock, bus } = network(() => [1, 2]);
    const [one, two] = [bus('v1'), bus('v2')];
    let asked = 0;
    two.answer('epoch.valid', () => ({ valid: ++asked > 0 }));
    const reply = one.ask('v2', 'epoch.valid', { epoch: 1 });
    await clock.advance(100);
    expect(await reply).toEqual({ valid: true });
    expect(asked).toBe(2);
  });

  it('delivers the original bytes even if the sender reuses its buffer', async () => {
    const { clock, bus, heard: collect } = network(() => [10]);
    const [one, two] = [bus('v1'), bus('v2')];
    const messages = collect(two);
    const bytes = Uint8Array.of(1, 2, 3);
    one.say('a.b', bytes);
    bytes.fill(9);
    await clock.advance(10);
    expect(messages.map(({ payload }) => payload)).toEqual([Uint8Array.of(1, 2, 3)]);
  });

  it('delivers nothing to or from a killed node, whose name can then be reused', async () => {
    const { clock, hub, bus, heard: collect } = network(() => [10]);
    const [one, two] = [bus('v1'), bus('v2')];
    const [h1, h2] = [collect(one), collect(two)];
    one.say('a.b', { n: 1 });
    hub.kill('v2');
    two.say('a.b', { n: 2 });
    await clock.advance(50);
    expect([h1.length, h2.length]).toEqual([0, 0]);
    const again = collect(bus('v2'));
    one.say('a.b', { n: 3 });
    await clock.advance(50);
    expect([h2.length, again.map(({ payload }) => payload)]).toEqual([0, [{ n: 3 }]]);
  });

  it('is deterministic', async () => {
    const run = async (): Promise<string> => {
      const random = createSeededRandom(7);
      const { clock, bus, heard: collect } = network(() => (random.fraction() < 0.2 ? [] : [random.fraction() * 30]));
      const nodes = ['v1', 'v2', 'v3'].map((name) => bus(name));
      const all = nodes.map(collect);
      for (let n = 0; n < 200; n++) {
        nodes[n % 3]?.say('a.b', { n });
        await clock.advance(1);
      }
      await clock.advance(100);
      return JSON.stringify(all);
    };
    expect(await run()).toBe(await run());
  });
});

describe('the server configuration', () => {
  const config: ServerConfig = {
    cluster: 'c',
    users: [{ name: 'v1', role: 'validator', natsKey: `U${'A'.repeat(55)}` }],
    storeDirectory: '/data/with "quotes" and \\',
  };

  it('escapes quotes and backslashes in values', () => {
    expect(natsConfig(config)).toContain('store_dir: "/data/with \\"quotes\\" and \\\\"');
  });

  it('rejects invalid or insecure settings', () => {
    const broken: readonly (readonly [Partial<ServerConfig>, string])[] = [
      [{ cluster: 'c }' }, 'NAME_INVALID'],
      [{ users: [{ name: 'v 1', role: 'validator', natsKey: `U${'A'.repeat(55)}` }] }, 'NAME_INVALID'],
      [{ users: [{ name: 'v1', role: 'validator', natsKey: `S${'A'.repeat(55)}` }] }, 'BUS_OPTION_INVALID'],
      [{ port: 0 }, 'BUS_OPTION_INVALID'],
      [{ port: 65_536 }, 'BUS_OPTION_INVALID'],
      [{ websocketPort: 1.5 }, 'BUS_OPTION_INVALID'],
      [{ host: '0.0.0.0' }, 'TLS_REQUIRED'],
    ];
    for (const [change, expected] of broken) expect(() => natsConfig({ ...config, ...change })).toThrow(code(expected));
  });

  it('uses TLS for clients and WebSocket on a non-loopback address', () => {
    const text = natsConfig({
      ...config,
      host: '0.0.0.0',
      websocketPort: 8443,
      tls: { certFile: 'c.pem', keyFile: 'k.pem', caFile: 'a.pem' },
    });
    expect(text.match(/cert_file: "c.pem"/g)).toHaveLength(2);
    expect(text).not.toContain('no_tls');
  });
});

describe('server addresses', () => {
  it('remote addresses require TLS or `insecure`, but loopback addresses do not', () => {
    for (const host of ['localhost', '127.0.0.1', '127.255.0.3', '[::1]', '::1']) expect(isLoopback(host)).toBe(true);
    for (const host of ['10.0.0.1', 'example.org', '0.0.0.0', '[::]', '127.0.0.1.example.org', '1270.0.0.1'])
      expect(isLoopback(host)).toBe(false);
    expect(checkServers({ servers: 'nats://10.0.0.1', insecure: true })).toMatchObject({
      servers: ['10.0.0.1:4222'],
      tls: undefined,
    });
    expect(checkServers({ servers: ['tls://example.org:1', '127.0.0.1'] })).toMatchObject({
      servers: ['example.org:1', '127.0.0.1:4222'],
      tls: { checkServerIdentity: expect.any(Function) },
    });
    expect(checkServers({ servers: 'tls://eu:s3cret@example.org' })).toMatchObject({
      shown: 'tls://example.org',
      login: { user: 'eu', pass: 's3cret' },
      tls: {},
    });
    expect(checkServers({ servers: '[::1]:7', tls: { caFile: 'ca.pem' } })).toMatchObject({
      servers: ['[::1]:7'],
      tls: { caFile: 'ca.pem', checkServerIdentity: expect.any(Function) },
    });
  });

  it('a malformed address or an invalid port is rejected', () => {
    for (const servers of ['nats://127.0.0.1:0', 'nats://127.0.0.1:65536', 'nats://a:b:c', 'nats://'])
      expect(() => checkServers({ servers })).toThrow(code('BUS_OPTION_INVALID'));
  });
});

it('the wait for a stream leader is much longer while replicas are offline', () => {
  const cluster = (...offline: boolean[]) => ({
    cluster: { replicas: offline.map((one, i) => ({ name: `${i}`, current: false, active: 0, lag: 0, offline: one })) },
  });
  expect(leaderlessTimeoutFor(cluster(false, true, true))).toBeGreaterThan(
    10 * leaderlessTimeoutFor(cluster(false, false, false)),
  );
});
