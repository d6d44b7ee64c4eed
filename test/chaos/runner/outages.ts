/**
 * `npm run chaos -- --hosts` causes a series of outages on five emulated hosts. During each one, it checks that
 * `status`, `doctor`, the probes and the alerts report it correctly (docs/contributing/chaos.md).
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Output } from '../../../cli/output.ts';
import { cliMainFile } from '../../../cluster/commandText.ts';
import { errorText } from '../../../protocol/errors.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { noHosts } from '../../support/cluster/hosts.ts';
import { wrongClockArgs } from '../../support/faults/clocks.ts';
import { fillDisk } from '../../support/faults/disks.ts';
import type { EndFault } from '../../support/faults/lift.ts';
import { freeze } from '../../support/faults/processes.ts';
import { fetchProbe, firingAlerts, healthPort } from './alerts.ts';
import { ChaosError } from './cluster.ts';
import { Machine } from './machine.ts';
import { Site } from './site.ts';

type NodeName = 'validator-1' | 'validator-2' | 'validator-3' | 'device-1';
type EndOutage = EndFault | (() => Promise<void>);

interface Outage {
  readonly what: string;
  /** Causes the outage. Returns a function that ends it, or nothing if it cannot be undone. */
  readonly begin: (site: Site, leader: NodeName) => Promise<EndOutage | undefined> | EndOutage | undefined;
  /** Patterns that the indicators must match. `{head}` is replaced with the leader at the start of the outage. */
  readonly expected: Readonly<Partial<Record<Indicator, string>>>;
  /** A false diagnosis that no output may contain. */
  readonly never?: RegExp;
}

/** An indicator that an operator reads. `readyz <node>` is a probe on the host of that node. */
type Indicator = 'status' | 'doctor' | 'alerts' | `readyz ${NodeName}`;

const noProblems = '^(ready)?$';
const partitioned = /partition/;
const dayMs = 86_400_000;
const first = 'validator-1';
const second = 'validator-2';
const third = 'validator-3';
const outages: readonly Outage[] = [
  {
    what: 'no fault',
    begin: () => undefined,
    expected: { status: noProblems, doctor: noProblems, alerts: noProblems, [`readyz ${first}`]: noProblems },
  },
  {
    what: 'the leader has lost power',
    begin: async (site, leader) => {
      await site.machine(leader).halt();
      return () => site.machine(leader).start();
    },
    expected: { status: '{head} (is not connected|is not responding)', doctor: '{head}', alerts: 'NodeDown {head}' },
    never: partitioned,
  },
  {
    what: `${second} hangs`,
    begin: (site) => freeze(site.machine(second).pid),
    expected: { status: second, doctor: second, alerts: `NodeDown ${second}`, [`readyz ${second}`]: '^no answer$' },
    never: partitioned,
  },
  {
    what: `the link between ${first} and the other validators is cut; the admin workstation reaches both sides`,
    begin: (site) => {
      const repairs = [second, third].map((name) => site.breakLink(site.machine(first), site.machine(name)));
      return () => {
        for (const repair of repairs) repair();
      };
    },
    expected: { status: 'network partition: .*--nats', doctor: 'partition', [`readyz ${first}`]: 'no tokens' },
  },
  {
    what: `${second} and ${third} are partitioned away from the admin workstation`,
    begin: (site) => site.plug('far', second, third),
    expected: {
      status: 'partition, or 2 machines are down.*no tokens',
      doctor: 'partition',
      alerts: `NodeDown ${second}; NodeDown ${third}; NoTokens ${first}`,
      [`readyz ${second}`]: noProblems,
    },
  },
  {
    what: `the disk of ${third} is full`,
    begin: (site) => fillDisk(site.machine(third).dir),
    expected: {
      status: `${third}: .*full`,
      doctor: `${third}: .*full`,
      alerts: `DiskFull ${third}`,
      [`readyz ${third}`]: 'full',
    },
    never: new RegExp(`(${first}|${second}|device-1): [^;]*full`),
  },
  {
    what: `the clock of ${second} is a day ahead`,
    begin: async (site) => {
      await restart(site.machine(second), wrongClockArgs(dayMs));
      return () => restart(site.machine(second));
    },
    expected: { status: `${second}'s clock is 24 hours ahead`, doctor: `${second}'s clock` },
  },
  {
    what: `another process is using the server port of ${second}`,
    begin: async (site) => {
      const machine = site.machine(second);
      await machine.halt();
      machine.host.start(process.execPath, ['-e', "require('net').createServer().listen(4222)"]);
      machine.start();
      return () => restart(machine);
    },
    expected: { status: `${second}: .*port`, doctor: `${second}: .*port`, alerts: `ServerMissing ${second}` },
  },
  {
    what: 'a machine boots from a cloned SD card of device-1',
    begin: (site) => startClone(site, 'device-1'),
    expected: { status: 'two machines are running as device-1', doctor: 'device-1' },
  },
  {
    what: 'device-1 was removed but keeps running',
    begin: async (site) => {
      await isochron(site, 'membership remove device-1 --yes');
      return undefined;
    },
    expected: {
      status: noProblems,
      doctor: noProblems,
      alerts: 'NoMember device-1',
      'readyz device-1': 'unconfigured',
    },
  },
];

const restart = async (machine: Machine, nodeArgs: readonly string[] = []): Promise<void> => {
  await machine.halt();
  machine.start({ nodeArgs });
};

/** Starts a copy of a node's disk on the workstation, as if a cloned machine were switched on. */
const startClone = (site: Site, name: NodeName): EndFault => {
  const folder = join(site.root, 'clone');
  cpSync(site.machine(name).dir, folder, { recursive: true, filter: (path) => !path.endsWith('.sock') });
  const child = site.workstation.start(process.execPath, [cliMainFile, 'node', folder]);
  return () => void child.kill('SIGKILL');
};

/** @throws Error if the command writes only to stderr */
const isochron = async (site: Site, line: string): Promise<string> => {
  const { stdout, text } = await site.admin(...line.split(' '), '--dir', 'site');
  if (stdout === '' && text !== '') throw new Error(text.trim());
  return stdout;
};

/** Just enough space for a validator's store, log and server. */
const smallDiskSize = '96m';

const startNodes = (site: Site): void => {
  mkdirSync(site.machine(third).dir);
  execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${smallDiskSize}`, 'tmpfs', site.machine(third).dir]);
  for (const machine of site.machines) {
    machine.copyDirectory({ health: { host: '0.0.0.0', port: healthPort } });
    machine.start();
  }
};

// ── Reading the indicators ──────────────────────────────────────────────────

interface StatusJson {
  readonly head: NodeName | null;
  readonly problems: readonly string[];
}

const fetchStatus = async (site: Site): Promise<StatusJson> => JSON.parse(await isochron(site, 'status --json'));

const readIndicator = async (site: Site, indicator: Indicator): Promise<string> => {
  if (indicator === 'status') return (await fetchStatus(site)).problems.join('; ');
  // Event loop lag alerts are ignored, because all hosts share one machine whose load triggers them.
  if (indicator === 'alerts')
    return (await firingAlerts(site)).filter((alert) => !alert.startsWith('LoopLate')).join('; ');
  if (indicator === 'doctor') {
    const { checks } = JSON.parse(await isochron(site, 'doctor --json'));
    // The workstation keeps all keys, which no outage affects.
    const failedChecks = (checks as { name: string; status: string; detail: string }[]).filter(
      ({ name, status }) => status !== 'ok' && name !== 'system key' && name !== 'unneeded keys',
    );
    return failedChecks.map(({ name, detail }) => `${name}: ${detail}`).join('; ');
  }
  const text = await fetchProbe(site, 'readyz', indicator.slice('readyz '.length));
  if (text === '') return 'no answer';
  const { checks } = JSON.parse(text) as { checks: { ready: boolean; reason?: string }[] };
  return checks.flatMap(({ ready, reason }) => (ready ? [] : [reason])).join('; ') || 'ready';
};

/** nats-server 2.9 needs a minute to notice a cut cable, because nothing closes the connection. */
const detectionTimeoutMs = 90_000;
const pollIntervalMs = 2_000;

interface IndicatorResult {
  readonly day: string;
  readonly light: Indicator;
  readonly right: boolean;
  readonly said: string;
  readonly afterMs: number;
}

/** Polls an indicator until it is correct or the timeout expires. */
const checkIndicator = async (
  site: Site,
  clock: Clock,
  outage: Outage,
  leader: NodeName,
  indicator: Indicator,
): Promise<IndicatorResult> => {
  const startMs = clock.elapsed();
  const pattern = new RegExp((outage.expected[indicator] ?? '').replaceAll('{head}', leader));
  for (;;) {
    const reading = await readIndicator(site, indicator).catch(
      (error: unknown) => `the query failed: ${errorText(error)}`,
    );
    const afterMs = clock.elapsed() - startMs;
    const isCorrect = pattern.test(reading) && outage.never?.test(reading) !== true;
    if (isCorrect || afterMs > detectionTimeoutMs)
      return { day: outage.what, light: indicator, right: isCorrect, said: reading, afterMs };
    await delay(clock, pollIntervalMs);
  }
};

/**
 * Waits until `status` reports a leader and no problems.
 * @throws ChaosError
 */
const waitUntilHealthy = async (site: Site, clock: Clock): Promise<NodeName> => {
  const endMs = clock.elapsed() + 2 * detectionTimeoutMs;
  let lastProblem = '';
  while (clock.elapsed() < endMs) {
    try {
      const { head: leader, problems } = await fetchStatus(site);
      if (leader !== null && problems.length === 0) return leader;
      lastProblem = problems.join('; ');
    } catch (error) {
      lastProblem = errorText(error);
    }
    await delay(clock, pollIntervalMs);
  }
  throw new ChaosError(`the site did not become healthy again: ${lastProblem}`);
};

// ── The run ─────────────────────────────────────────────────────────────────

/**
 * Resolves with the number of indicators that were wrong.
 * @throws ChaosError
 */
export const runOutages = async (output: Output, clock: Clock, signal: AbortSignal): Promise<number> => {
  if (noHosts !== undefined) throw new ChaosError(`network namespaces cannot be created on this machine: ${noHosts}`);
  const site = new Site(mkdtempSync(join(tmpdir(), 'isochron-days-')), cliMainFile, Machine);
  let wrongIndicatorCount = 0;
  try {
    await site.open(3);
    startNodes(site);
    for (const outage of outages) {
      const leader = await waitUntilHealthy(site, clock);
      signal.throwIfAborted();
      const end = await outage.begin(site, leader);
      output.message(`\n${outage.what}${outage.what.includes('leader') ? ` (${leader})` : ''}`);
      for (const indicator of Object.keys(outage.expected) as Indicator[]) {
        const result = await checkIndicator(site, clock, outage, leader, indicator);
        signal.throwIfAborted();
        if (!result.right) wrongIndicatorCount++;
        output.result(result, (paint) => formatIndicatorResult(result, paint));
      }
      await end?.();
    }
  } finally {
    await site.close();
    // The unmount is lazy, because a killed process may still have files open on this disk.
    for (const { dir, name } of site.machines) if (name === third) spawnSync('umount', ['--lazy', dir]);
    rmSync(site.root, { recursive: true, force: true, maxRetries: 5 });
  }
  return wrongIndicatorCount;
};

const indicatorWidth = 20;

const formatIndicatorResult = (
  { light: indicator, right: isCorrect, said: reading, afterMs }: IndicatorResult,
  paint: Output['paint'],
): string => {
  const mark = isCorrect ? paint('green', 'ok   ') : paint('red', 'WRONG');
  return `  ${mark}  ${indicator.padEnd(indicatorWidth)}  ${reading || 'nothing'}  ${paint('dim', `(${Math.round(afterMs / 1_000)} s)`)}`;
};
