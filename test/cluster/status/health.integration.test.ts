/**
 * Breaks each component of a real cluster, and expects `status`, `doctor`, the metrics and an alert to report it. The
 * nodes run from copies of their directories, as on separate machines, and their servers are joined through relays.
 */
// @module-tag slow
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { CheckResult } from '../../../cli/doctor/checkResult.ts';
import { readServerFile, serverFilePath } from '../../../cluster/files/servers/serverFile.ts';
import type { ComponentName, HealthReport } from '../../../protocol/health.ts';
import { createSharedCli, type RunningCommand } from '../../support/cli.ts';
import { firingAlerts } from '../../support/cluster/alerts.ts';
import { initCluster } from '../../support/commandContext.ts';
import { type ExpositionSample, parseExposition } from '../../support/exposition.ts';
import { type Relay, relayTo } from '../../support/faults/relay.ts';
import { requireNatsServer } from '../../support/servers/natsServer.ts';
import { until } from '../../support/until.ts';

const cli = createSharedCli();
const names = ['validator-1', 'validator-2'];
const relays: Relay[] = [];
const nodes = new Map<string, RunningCommand>();
afterAll(() => Promise.all(relays.map((relay) => relay.close())));

const status = async (dir: string) => {
  const { code, stdout } = await cli.call('status', '--check', '--json', '--dir', dir);
  return { code, ...(JSON.parse(stdout) as HealthReport) };
};
const doctor = async (dir: string) => {
  const { code, stdout } = await cli.call('doctor', '--json', '--dir', dir);
  return { code, ...(JSON.parse(stdout) as { checks: readonly CheckResult[] }) };
};
const operate = async (...words: readonly string[]): Promise<void> => {
  expect(await cli.call(...words, '--yes', '--dir', 'site')).toMatchObject({ code: 0 });
};
const allOk = () =>
  until('every component to be ok', async () => {
    const report = await status('site');
    return report.components.every((one) => one.status === 'ok') ? report : undefined;
  });

/** Scrapes only the health metrics, because load metrics would fire alerts on a busy machine. */
const scrape = async (): Promise<Record<string, readonly ExpositionSample[]>> => {
  const entries = [...nodes].map(async ([name, node]) => {
    const url = node.lines().find(({ action }) => action === 'health_served')?.url;
    const families = parseExposition(await (await fetch(`${url}/metrics`)).text());
    const wanted = families.filter((family) => /^isochron_(health|ready|synchronized|leads)$/.test(family.name));
    return [name, wanted.flatMap(({ samples }) => samples)] as const;
  });
  return Object.fromEntries(await Promise.all(entries));
};

beforeAll(async () => {
  requireNatsServer();
  await initCluster(join(cli.root, 'site'), { validators: 2, devices: 0 });
  for (const name of names) {
    const dir = join(cli.root, name);
    cpSync(join(cli.root, 'site', 'nodes', name), dir, { recursive: true });
    const [other = ''] = readServerFile(dir)?.routes.others ?? [];
    const relay = await relayTo(Number(other.split(':')[1]));
    relays.push(relay);
    const file = serverFilePath(dir);
    writeFileSync(file, readFileSync(file, 'utf8').replace(other, `127.0.0.1:${relay.port}`));
    nodes.set(name, cli.start(['node', dir, '--health-port', '0']));
  }
  await allOk();
});

interface Fault {
  readonly component: ComponentName;
  readonly alert: string;
  readonly cause: RegExp;
  /** Arguments of the command that the report recommends. */
  readonly fix: string;
  /** Returns the function that ends the fault. */
  readonly begin: () => Promise<() => unknown>;
}

const stopping = (actor: string) => async () => {
  const ids = names.map((name) => `${name}/${actor}`);
  await operate('stop', ...ids);
  return () => operate('start', ...ids);
};

const faults: readonly Fault[] = [
  {
    component: 'ledger',
    alert: 'IsochronLedgerStalled',
    fix: 'ledger start validator-1',
    cause: /^validator-1: not voting, so the ledger cannot commit blocks/,
    begin: async () => {
      await operate('ledger', 'stop', 'validator-1');
      return () => operate('ledger', 'start');
    },
  },
  {
    component: 'tokens',
    alert: 'IsochronNoTokens',
    fix: 'start validator-1/mat',
    cause: /cannot sign tokens: validator-1\/mat is stopped/,
    begin: stopping('mat'),
  },
  {
    component: 'deliveries',
    alert: 'IsochronDeliveriesUnavailable',
    fix: 'start validator-1/deliveries',
    cause: /cannot deliver shares: validator-1\/deliveries is stopped/,
    begin: stopping('deliveries'),
  },
  {
    component: 'time',
    alert: 'IsochronNotSynchronized',
    fix: 'start validator-2/beacon',
    cause: /validator-2\/beacon is stopped/,
    begin: stopping('beacon'),
  },
  {
    component: 'routes',
    alert: 'IsochronRouteMissing',
    fix: 'servers',
    cause: /^validator-1: no NATS route to validator-2/,
    begin: async () => {
      const lifts = relays.map((relay) => relay.cut());
      return () => lifts.map((lift) => lift());
    },
  },
];

const scraped = new Map<ComponentName | 'healthy', Awaited<ReturnType<typeof scrape>>>();

describe('a cluster on several machines', () => {
  it('is healthy, seen from the cluster directory and from a node directory', async () => {
    await expect
      .poll(async () => {
        const metrics = await scrape();
        scraped.set('healthy', metrics);
        return Object.values(metrics).flatMap((all) =>
          all.filter(({ name, value }) => name === 'isochron_health' && value > 0),
        );
      })
      .toEqual([]);
    for (const dir of ['site', 'validator-1']) {
      await expect.poll(() => status(dir)).toMatchObject({ code: 0, health: 'healthy', answering: 2 });
      await expect.poll(async () => (await doctor(dir)).checks.filter((one) => one.status !== 'ok')).toEqual([]);
    }
    const { stdout } = await cli.with({ cwd: join(cli.root, 'validator-2') }).call('status');
    expect(stdout).toMatch(/^site {2}\w+ {2}as seen by validator-2\n/);
    const storageOf = async (dir: string) =>
      (await doctor(dir)).checks.filter(({ name }) => /storage|fsync/.test(name));
    expect(await storageOf('site')).toEqual([]);
    const copiesCheck = (await doctor('site')).checks.find(({ name }) => name === 'copies');
    expect(copiesCheck?.detail).toMatch(/only one running machine.*storage 0/);
    await expect
      .poll(() => storageOf('validator-1'))
      .toMatchObject([{ status: 'ok' }, { detail: expect.stringMatching(/^(yes|not supported by nats-server 2\.9)/) }]);
  });

  it.each(faults)('reports a fault of $component with its cause and fix', async ({ component, cause, fix, begin }) => {
    const end = await begin();
    // Without routes, the cluster directory sees only the nodes that happen to be connected to the first server.
    for (const dir of component === 'routes' ? ['validator-1'] : ['site', 'validator-1']) {
      const { report, finding } = await until(`status of ${dir} to report ${cause}`, async () => {
        const found = await status(dir);
        const one = found.components.find(({ name }) => name === component)?.findings.find((f) => cause.test(f.cause));
        return one && { report: found, finding: one };
      });
      expect([report.code, finding.fix.command?.join(' ')]).toEqual([3, fix]);
      expect(report.health).not.toBe('healthy');
      const check = await until(`doctor of ${dir} to report ${cause}`, async () => {
        const { checks } = await doctor(dir);
        const found = checks.find(({ name, detail }) => name === component && cause.test(detail));
        if (found === undefined) throw new Error(JSON.stringify(checks));
        return found;
      });
      expect(check).toMatchObject({
        status: expect.stringMatching(/warn|fail/),
        detail: expect.stringContaining(`isochron ${fix}`),
      });
    }
    const isBad = ({ name, labels, value }: ExpositionSample) =>
      name === 'isochron_health' && labels.component === component && value >= 2;
    const metrics = await until('the metric', async () => {
      const found = await scrape();
      return Object.values(found).flat().some(isBad) ? found : undefined;
    });
    scraped.set(component, metrics);
    await end();
    await allOk();
  });

  it('fires an alert for each of these faults, and none without a fault', { tags: 'promtool' }, () => {
    expect(firingAlerts(scraped.get('healthy') ?? {})).toEqual([]);
    for (const { component, alert } of faults) expect(firingAlerts(scraped.get(component) ?? {})).toContain(alert);
  });

  it('makes doctor warn or fail once every node is off', async () => {
    for (const node of nodes.values()) node.signal('SIGTERM');
    await Promise.all([...nodes.values()].map(({ ended }) => ended));
    expect((await doctor('site')).checks).toContainEqual(expect.objectContaining({ name: 'cluster', status: 'warn' }));
    const onNode = await doctor('validator-1');
    expect(onNode.code).toBe(1);
    expect(onNode.checks.at(-1)?.detail).toContain('validator-1 is not running; start it with: sudo systemctl start');
    expect(await status('validator-1')).toMatchObject({ code: 3, health: 'stopped' });
  });
});

it('a device without any NATS connection still reports its health', async () => {
  await initCluster(join(cli.root, 'lab'), { validators: 1, devices: 1 });
  const dir = join(cli.root, 'lab', 'nodes', 'device-1');
  const node = cli.start(['node', dir]);
  // Polling begins before the node is up, as a monitor's would.
  await expect
    .poll(async () => {
      if (node.child.exitCode !== null) throw new Error(`the node exited: ${(await node.ended).stderr}`);
      return status(dir);
    })
    .toMatchObject({
      code: 3,
      health: 'down',
      problems: expect.arrayContaining([
        'validator-1 is unreachable while this node has no NATS connection',
        'device-1 is not synchronized',
      ]),
      components: expect.arrayContaining([expect.objectContaining({ name: 'ledger', status: 'unknown' })]),
    });
  expect((await doctor(dir)).code).toBe(1);
});
