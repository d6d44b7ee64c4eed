/** Tests `/livez`, `/readyz` and `/metrics` on real processes: `up`, a node under it, and a standalone node. */
// @module-tag slow
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { beforeAll, beforeEach, describe, expect, it } from 'vitest';
import {
  type Cli,
  connectAsOperator,
  createCli,
  createSharedCli,
  type RunningCommand,
  unitOf,
} from '../../support/cli.ts';
import { initCluster } from '../../support/commandContext.ts';
import { type ExpositionFamily, parseExposition } from '../../support/exposition.ts';
import { reservePort } from '../../support/servers/ports.ts';
import { until } from '../../support/until.ts';

interface Readiness {
  readonly ready: boolean;
  readonly node: string;
  readonly checks: readonly { readonly name: string; readonly ready: boolean; readonly reason?: string }[];
}

const readiness = async (url: string): Promise<{ status: number; body: Readiness }> => {
  const response = await fetch(`${url}/readyz`);
  return { status: response.status, body: (await response.json()) as Readiness };
};
const becomes = (url: string, status: number): Promise<Readiness> =>
  until(`${url}/readyz to be ${status}`, async () => {
    const found = await readiness(url);
    return found.status === status ? found.body : undefined;
  });
const scrape = async (url: string): Promise<readonly ExpositionFamily[]> =>
  parseExposition(await (await fetch(`${url}/metrics`)).text());
const figure = (families: readonly ExpositionFamily[], name: string, labels: Readonly<Record<string, string>> = {}) =>
  families
    .find((family) => family.name === `isochron_${name}`)
    ?.samples.find((sample) => Object.entries(labels).every(([label, value]) => sample.labels[label] === value))?.value;

/** Sets a free health port in an isochron.json, and returns the URL. */
const configure = async (file: string): Promise<string> => {
  const port = await reservePort();
  const config = JSON.parse(readFileSync(file, 'utf8')) as object;
  writeFileSync(file, JSON.stringify({ ...config, health: { port } }));
  return `http://127.0.0.1:${port}`;
};

const healthServed = async (node: RunningCommand): Promise<string> => {
  const found = await until('the node to serve health', () =>
    node.lines().find(({ action }) => action === 'health_served'),
  );
  return String(found.url);
};

describe('up', () => {
  const cli = createSharedCli();
  const dir = join(cli.root, 'lab');
  let url: string;
  let nodeUrl: string;
  let nats: string;

  beforeAll(async () => {
    await initCluster(dir, { validators: 1, devices: 1 });
    url = await configure(join(dir, 'isochron.json'));
    nodeUrl = await configure(join(dir, 'nodes', 'device-1', 'isochron.json'));
    nats = String((await cli.start(['up', dir, '--json']).line('ready')).nats);
  });

  it('serves health at the address shown by `status`, and is ready when its nodes agree', async () => {
    expect((await cli.call('status')).stdout).toContain(`probes        ${url}/readyz, /livez, /metrics`);
    expect(await readiness(url)).toEqual({
      status: 200,
      body: {
        ready: true,
        node: 'host',
        checks: [
          { name: 'tree', ready: true },
          { name: 'agreement', ready: true },
          { name: 'nodes', ready: true },
        ],
      },
    });
    expect((await fetch(`${url}/livez`)).status).toBe(200);
    const families = await scrape(url);
    expect(figure(families, 'units', { status: 'running' })).toBe(3);
    expect(figure(families, 'bus_connected')).toBe(1);
    expect(figure(families, 'info', { cluster: 'lab', node: 'host' })).toBe(1);
    // A node serves health only if it is configured to.
    const log = readFileSync(join(dir, 'logs', 'validator-1.ndjson'), 'utf8');
    expect([log.includes('"started"'), log.includes('health_served')]).toEqual([true, false]);
  });

  it('is not ready while a node is down, and names it', async () => {
    await using operator = Object.assign(await connectAsOperator(dir, nats), {
      [Symbol.asyncDispose]: () => operator.drain(),
    });
    expect((await becomes(nodeUrl, 200)).node).toBe('device-1');
    const { pid } = await unitOf(operator, 'device-1');
    // Kill the node repeatedly, so that its backoff grows long enough to be observed.
    const unready = await until('up to notice', async () => {
      const unit = await unitOf(operator, 'device-1');
      if (unit.pid) process.kill(unit.pid, 'SIGKILL');
      const { status, body } = await readiness(url);
      return status === 503 ? body : undefined;
    });
    expect(unready.checks.find((check) => !check.ready)?.reason).toContain('device-1');
    await becomes(url, 200);
    expect((await becomes(nodeUrl, 200)).node).toBe('device-1');
    expect((await unitOf(operator, 'device-1')).pid).not.toBe(pid);
    const families = await scrape(url);
    expect(figure(families, 'unit_restarts', { unit: 'device-1' })).toBeGreaterThan(0);
    expect(figure(families, 'restarts_total', { unit: 'device-1' })).toBeGreaterThan(0);
  });
});

describe('a standalone node', () => {
  let cli: Cli;
  let dir: string;

  beforeEach(async () => {
    cli = createCli();
    dir = join(cli.root, 'lab');
    await initCluster(dir, { validators: 1, devices: 1 });
  });

  it('is live without its server, is not ready until it is synchronised, and uses --health-port', async () => {
    const directory = join(dir, 'nodes', 'device-1');
    await configure(join(directory, 'isochron.json'));
    const node = cli.start(['node', directory, '--health-port', '0']);
    const url = await healthServed(node);
    expect((await fetch(`${url}/livez`)).status).toBe(200);
    await until('its tree', async () => ((await readiness(url)).body.checks[0]?.ready ? true : undefined));
    const { status, body } = await readiness(url);
    expect([status, body]).toEqual([
      503,
      {
        ready: false,
        node: 'device-1',
        checks: [
          { name: 'tree', ready: true },
          { name: 'member', ready: true, version: expect.any(String) },
          { name: 'disk', ready: true },
          { name: 'epoch', ready: false, reason: 'not synchronized' },
        ],
      },
    ]);
    expect(figure(await scrape(url), 'bus_connected')).toBe(0);
    node.signal('SIGTERM');
    expect((await node.ended).code).toBe(0);
    await expect(fetch(`${url}/livez`)).rejects.toThrow();
  });

  it('is not ready when it is the leader but has no server', async () => {
    const directory = join(dir, 'nodes', 'validator-1');
    await configure(join(directory, 'isochron.json'));
    const url = await healthServed(cli.start(['node', directory, '--health-port', '0']));
    const { status, body } = await until('it to lead', async () => {
      const found = await readiness(url);
      return found.body.checks.some(({ name, ready }) => name === 'epoch' && ready) ? found : undefined;
    });
    expect([status, body.checks.find(({ ready }) => !ready)?.name]).toEqual([503, 'server']);
  });

  it('exits with code 6 and a one-line error if its health port is taken', async () => {
    const taken = createServer();
    const port = await new Promise<number>((resolve) =>
      taken.listen(0, '127.0.0.1', () => resolve((taken.address() as { port: number }).port)),
    );
    const { code, stderr } = await cli.run('node', join(dir, 'nodes', 'device-1'), '--health-port', String(port));
    taken.close();
    expect(code).toBe(6);
    expect(stderr).toMatch(new RegExp(`^isochron: cannot serve health checks on 127\\.0\\.0\\.1:${port}: .*\n$`));
  });
});
