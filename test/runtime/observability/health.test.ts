/** Tests `/livez`, `/readyz` and `/metrics` over real HTTP, including the limits on misbehaving clients. */
import { once } from 'node:events';
import { request } from 'node:http';
import { connect, type Socket } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { nodeMetrics } from '../../../actors/metricsTable.ts';
import {
  type Check,
  checkTree,
  createClock,
  createMetrics,
  type HealthOptions,
  type HealthServer,
  type Metrics,
  serveHealth,
  type TreeNode,
} from '../../../index.ts';
import { createVirtualClock } from '../../../runtime/clock/virtualClock.ts';
import { checkEpoch } from '../../../runtime/observability/health.ts';
import { type ExpositionFamily, parseExposition } from '../../support/exposition.ts';
import { until } from '../../support/until.ts';

const opened: HealthServer[] = [];
const sockets: Socket[] = [];
afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await Promise.all(opened.splice(0).map((server) => server.close()));
});

const serve = async (more: Partial<HealthOptions> = {}): Promise<HealthServer> => {
  const server = await serveHealth({
    port: 0,
    clock: createClock(),
    metrics: createMetrics(nodeMetrics),
    checks: () => [],
    about: { cluster: 'lab', node: 'validator-1', version: '1.2.3' },
    ...more,
  });
  opened.push(server);
  return server;
};

/** Opens a connection that stays open until the test ends. */
const dial = async ({ url }: HealthServer): Promise<Socket> => {
  const { hostname, port } = new URL(url);
  const socket = connect(Number(port), hostname);
  socket.on('error', () => undefined);
  sockets.push(socket);
  await once(socket, 'connect');
  return socket;
};

const scrape = async ({ url }: HealthServer): Promise<readonly ExpositionFamily[]> => {
  const response = await fetch(`${url}/metrics`);
  expect(response.status).toBe(200);
  expect(response.headers.get('content-type')).toBe('text/plain; version=0.0.4; charset=utf-8');
  return parseExposition(await response.text());
};

describe('/livez', () => {
  it('returns 200 with the event loop lag, whatever the state of the tree', async () => {
    const { url } = await serve({ checks: () => [{ name: 'tree', ready: false, reason: 'starting' }] });
    const response = await fetch(`${url}/livez`);
    expect(response.status).toBe(200);
    expect(response.headers.get('cache-control')).toBe('no-store');
    expect(await response.json()).toEqual({
      alive: true,
      node: 'validator-1',
      uptimeMs: expect.any(Number),
      loopLagMs: {
        mean: expect.any(Number),
        p50: expect.any(Number),
        p99: expect.any(Number),
        max: expect.any(Number),
      },
    });
  });

  it('reports a blocked event loop', { tags: 'slow' }, async () => {
    const clock = createClock();
    const startMs = clock.elapsed();
    const { url } = await serve({ clock });
    const lag = async (): Promise<number> => {
      const body = (await (await fetch(`${url}/livez`)).json()) as { loopLagMs: { max: number } };
      return body.loopLagMs.max;
    };
    const blockLoop = (): void => {
      const endMs = clock.elapsed() + 200;
      while (clock.elapsed() < endMs);
    };
    // Block repeatedly, because a block before the first sample is not measured.
    const seen = await until('the lag to show', async () => {
      blockLoop();
      const max = await lag();
      return max > 100 ? max : undefined;
    });
    expect(seen).toBeLessThanOrEqual(clock.elapsed() - startMs);
  });
});

describe('/readyz', () => {
  it('returns 503 with the failing checks, and 200 once they pass', async () => {
    let checks: readonly Check[] = [
      { name: 'tree', ready: true },
      { name: 'epoch', ready: false, reason: 'not synchronized' },
    ];
    const { url } = await serve({ checks: () => checks });
    const before = await fetch(`${url}/readyz`);
    expect([before.status, await before.json()]).toEqual([503, { ready: false, node: 'validator-1', checks }]);
    checks = [{ name: 'epoch', ready: true }];
    const after = await fetch(`${url}/readyz?verbose`);
    expect([after.status, await after.json()]).toEqual([200, { ready: true, node: 'validator-1', checks }]);
  });

  it('returns 500 when a check throws, and the server keeps running', async () => {
    let isBroken = true;
    const { url } = await serve({
      checks: () => {
        if (isBroken) throw new Error('boom');
        return [];
      },
    });
    const response = await fetch(`${url}/readyz`);
    expect([response.status, await response.json()]).toEqual([
      500,
      { error: { code: 'INTERNAL', message: 'boom', details: {} } },
    ]);
    isBroken = false;
    expect((await fetch(`${url}/readyz`)).status).toBe(200);
  });
});

describe('readiness checks', () => {
  const unit = (id: string, status: TreeNode['status'], children: readonly TreeNode[] = []): TreeNode => ({
    id,
    actor: 'x',
    state: status,
    status,
    restarts: 0,
    incarnation: 1,
    mailbox: 0,
    uptimeMs: 0,
    isolation: 'inline',
    pid: null,
    children,
  });

  it('the tree check passes when every child is running or permanently down', () => {
    const units = [unit('n/a', 'running'), unit('n/b', 'stopped'), unit('n/c', 'failed')];
    expect(checkTree(unit('n', 'running', units))).toEqual({
      name: 'tree',
      ready: true,
      problems: ['n/c has failed and will not be restarted'],
    });
  });

  it.each(['starting', 'restarting', 'stopping'] as const)('the tree check fails while a child is %s', (status) => {
    const tree = unit('n', 'restarting', [unit('n/a', 'running', [unit('n/b', status)])]);
    expect(checkTree(tree)).toMatchObject({ name: 'tree', ready: false, reason: `n/b ${status}` });
  });

  it('the tree check fails when the tree has stopped or is starting', () => {
    expect(checkTree(unit('n', 'stopped', [unit('n/a', 'running')]))).toMatchObject({ reason: 'stopped' });
    expect(checkTree(unit('n', 'starting'))).toMatchObject({ reason: 'n starting' });
  });

  it('the tree check lists ten children and counts the rest', () => {
    const units = Array.from({ length: 10_000 }, (_, i) => unit(`n/a${i}`, 'starting'));
    const { reason = '' } = checkTree(unit('n', 'starting', units));
    expect(reason).toMatch(/^n\/a0 starting, .*n\/a9 starting and 9990 more$/);
  });

  it('the epoch check passes only when the node is synchronised', () => {
    expect(checkEpoch(true)).toEqual({ name: 'epoch', ready: true });
    expect(checkEpoch(false)).toEqual({ name: 'epoch', ready: false, reason: 'not synchronized' });
    expect(checkEpoch(undefined)).toEqual({ name: 'epoch', ready: false, reason: 'not started' });
  });
});

describe('/metrics', () => {
  const filled = (): Metrics => {
    const metrics = createMetrics(nodeMetrics);
    metrics.count('dead_letters_total', { actor: 'a "b" \\ c\nd', reason: 'crashed' }, 3);
    for (const value of [0, 0.002, 5, 99]) metrics.histogram('mailbox_age_seconds', { actor: 'epoch' }).observe(value);
    metrics.histogram('mailbox_age_seconds', { actor: 'beacon' }).observe(0);
    metrics.gauge('units', 2, { status: 'running' });
    metrics.count('made_here_total');
    return metrics;
  };

  it('returns valid Prometheus text with runtime and process metrics', async () => {
    const families = await scrape(await serve({ metrics: filled() }));
    const names = families.map(({ name, type }) => `${name} ${type}`);
    expect(names).toEqual(
      expect.arrayContaining([
        'isochron_dead_letters_total counter',
        'isochron_mailbox_age_seconds histogram',
        'isochron_units gauge',
        'isochron_info gauge',
        'isochron_loop_lag_seconds gauge',
        'isochron_made_here_total counter',
        'process_resident_memory_bytes gauge',
        'nodejs_heap_size_used_bytes gauge',
      ]),
    );
    const of = (name: string) => families.find((family) => family.name === name);
    expect(of('isochron_dead_letters_total')?.samples).toEqual([
      { name: 'isochron_dead_letters_total', labels: { actor: 'a "b" \\ c\nd', reason: 'crashed' }, value: 3 },
    ]);
    expect(of('isochron_info')?.samples[0]?.labels).toEqual({ cluster: 'lab', node: 'validator-1', version: '1.2.3' });
    const age = of('isochron_mailbox_age_seconds')?.samples.filter(({ labels }) => labels.actor === 'epoch') ?? [];
    expect(age.find(({ labels }) => labels.le === '0.003')?.value).toBe(2);
    expect(age.find(({ labels }) => labels.le === '+Inf')?.value).toBe(4);
    expect(age.find(({ name }) => name.endsWith('_sum'))?.value).toBe(104.002);
  });

  it('gives each metric the type and help text from the table', async () => {
    for (const { name, type, help } of await scrape(await serve({ metrics: filled() }))) {
      if (!name.startsWith('isochron_') || name === 'isochron_made_here_total') continue;
      const spec = nodeMetrics[name.slice('isochron_'.length) as keyof typeof nodeMetrics];
      expect([name, type, help]).toEqual([name, spec.kind, spec.help]);
    }
  });

  it('serves concurrent scrapes, and two servers in one process', async () => {
    const [one, two] = [await serve({ metrics: filled() }), await serve()];
    const scraped = await Promise.all([one, one, one, two, two].map(scrape));
    expect(scraped.map((families) => families.some(({ name }) => name === 'isochron_dead_letters_total'))).toEqual([
      true,
      true,
      true,
      false,
      false,
    ]);
  });
});

describe('an unsupported request', () => {
  it.each(['/', '/livez/', '/metrics2', '/../livez', '//livez', '/healthz'])('gets 404 for %s', async (path) => {
    const { url } = await serve();
    const { hostname, port } = new URL(url);
    // `fetch` would normalise the path.
    const asking = request({ hostname, port, path }).end();
    const [response] = (await once(asking, 'response')) as [{ statusCode: number; resume(): void }];
    response.resume();
    expect(response.statusCode).toBe(404);
  });

  it.each(['POST', 'PUT', 'DELETE', 'PATCH', 'OPTIONS'])('gets 405 and an Allow header for %s', async (method) => {
    const { url } = await serve();
    const response = await fetch(`${url}/livez`, { method });
    expect([response.status, response.headers.get('allow')]).toEqual([405, 'GET, HEAD']);
    expect(await response.json()).toMatchObject({ error: { code: 'METHOD_NOT_ALLOWED' } });
  });

  it('gets only the headers for HEAD', async () => {
    const { url } = await serve();
    const response = await fetch(`${url}/metrics`, { method: 'HEAD' });
    expect([response.status, await response.text()]).toEqual([200, '']);
    expect(Number(response.headers.get('content-length'))).toBeGreaterThan(100);
  });

  it('gets 400 for invalid HTTP and 431 for an oversized header', async () => {
    const server = await serve();
    const saying = async (text: string): Promise<string> => {
      const socket = await dial(server);
      socket.write(text);
      const [data] = (await once(socket, 'data')) as [Buffer];
      return data.toString().split('\r\n', 1)[0] ?? '';
    };
    expect(await saying('hello\r\n\r\n')).toBe('HTTP/1.1 400 Bad Request');
    expect(await saying(`GET /livez HTTP/1.1\r\nHost: x\r\nX: ${'x'.repeat(10_000)}\r\n\r\n`)).toMatch(/ 431 /);
  });
});

describe('a misbehaving client', () => {
  /** Starts a server whose timeouts use virtual time. */
  const virtual = async (metrics = createMetrics(nodeMetrics)) => {
    const clock = createVirtualClock();
    return { clock, metrics, server: await serve({ clock, metrics }) };
  };

  it.each([
    ['that never sends', ''],
    ['that never ends its header', 'GET /livez HTTP/1.1\r\nHost: x\r\n'],
    ['that never ends its body', 'POST /livez HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\nx'],
  ])('%s is disconnected after ten seconds', async (_, text) => {
    const { clock, server } = await virtual();
    const socket = await dial(server);
    const closed = once(socket, 'close');
    socket.write(text);
    socket.resume();
    await until('the server to see it', () => (clock.pending() > 0 ? true : undefined));
    await clock.advance(9_999);
    await clock.advance(1);
    await closed;
    await until('its timer to go', () => (clock.pending() === 0 ? true : undefined));
  });

  it('that never reads is disconnected, and other clients are served in the meantime', { tags: 'slow' }, async () => {
    const metrics = createMetrics(nodeMetrics);
    // Make the response larger than the socket buffers.
    const long = 'x'.repeat(10_000);
    for (let i = 0; i < 1_000; i++)
      metrics.count('made_here_total', { a: `${i % 60}${long}`, b: `${Math.trunc(i / 60)}${long}` });
    const { clock, server } = await virtual(metrics);
    const socket = await dial(server);
    socket.pause();
    socket.write('GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n');
    await once(socket, 'readable');
    expect((await fetch(`${server.url}/livez`)).status).toBe(200);
    await clock.advance(10_000);
    socket.resume();
    await once(socket, 'close');
    await until('its timer to go', () => (clock.pending() === 0 ? true : undefined));
  });

  it('that opens more than 64 connections loses the oldest ones and cannot lock others out', {
    tags: 'slow',
  }, async () => {
    const { clock, metrics, server } = await virtual();
    await Promise.all(Array.from({ length: 80 }, () => dial(server)));
    const dropped = () => metrics.read().find(({ name }) => name === 'health_dropped_total')?.value;
    await until('16 to be dropped', () => (dropped() === 16 ? true : undefined));
    expect(clock.pending()).toBe(64);
    expect((await fetch(`${server.url}/livez`)).status).toBe(200);
    await clock.advance(10_000);
    await until('their timers to go', () => (clock.pending() === 0 ? true : undefined));
  });

  it('cannot keep a connection alive after a response', async () => {
    const { clock, server } = await virtual();
    const socket = await dial(server);
    socket.write('GET /livez HTTP/1.1\r\nHost: x\r\nConnection: keep-alive\r\n\r\n');
    socket.resume();
    await once(socket, 'close');
    await until('its timer to go', () => (clock.pending() === 0 ? true : undefined));
  });
});

describe('the health server', () => {
  it('fails with a one-line error naming the address if its port is taken', async () => {
    const { url } = await serve();
    const port = Number(new URL(url).port);
    await expect(serve({ port })).rejects.toMatchObject({
      code: 'HEALTH_PORT',
      status: 503,
      message: expect.stringMatching(
        new RegExp(`^cannot serve health checks on 127\\.0\\.0\\.1:${port}: .*EADDRINUSE`),
      ),
    });
  });

  it('listens on loopback by default', async () => {
    expect(new URL((await serve()).url).hostname).toBe('127.0.0.1');
    expect(new URL((await serve({ host: '::1' })).url).hostname).toBe('[::1]');
  });

  it('closes immediately even with open connections', async () => {
    const server = await serve();
    const socket = await dial(server);
    const closed = once(socket, 'close');
    socket.resume();
    await server.close();
    await closed;
  });
});
