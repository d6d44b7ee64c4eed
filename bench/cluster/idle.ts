/**
 * Measures an idle `field` cluster as it is deployed: each node runs as `isochron node`, and each validator runs its own
 * nats-server. An empty Node.js process with one worker thread runs beside them, and so do three Serf agents if `serf`
 * is installed. It also measures how long a node's code takes to load.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { delay, pollUntil } from '../../timing/waiting.ts';
import { type Bench, BenchError, buildReport, checkThreshold, figure, median, type PartResult } from '../report.ts';
import { findServerPids, measureUsage, readResidentMb } from './processUsage.ts';
import { cliMainPath } from './realCluster.ts';

const measureSecondsDefault = 60;
/** This delay lets JIT compilation finish, and V8 return the memory that the start has used. */
const settleMs = 30_000;
const loadRounds = 7;
const emptyNodeSource = "new (require('node:worker_threads').Worker)('setInterval(() => {}, 1e6)', { eval: true })";

const clock = createClock();

/** Returns the CPU time in ms that a new Node.js process has used when it has run a script. */
const measureScriptMs = (script: string): number => {
  const report =
    "process.on('exit', () => { const { user, system } = process.cpuUsage(); console.log(user + system) })";
  return Number(execFileSync(process.execPath, ['-e', `${report}; ${script}`], { encoding: 'utf8' })) / 1_000;
};

const measureLoading = (): PartResult => {
  const url = pathToFileURL(join(dirname(cliMainPath), 'commands', 'cluster', 'node.js'));
  const ratios = Array.from({ length: loadRounds }, () => measureScriptMs(`import('${url}')`) / measureScriptMs('0'));
  return { figures: {}, bars: [checkThreshold('loading a node / node -e 0', median(ratios), '×', '<=', 'release')] };
};

type Start = (command: string, args: readonly string[]) => ChildProcess;

const findTwoPorts = async (): Promise<readonly number[]> => (await findFreePorts(createRandom())).slice(0, 2);

/** Starts the nodes, and returns the process IDs of the device and the validators once the device has its keys. */
const startNodes = async (dir: string, start: Start): Promise<readonly number[]> => {
  const urls = (await findTwoPorts()).map((port) => `tls://127.0.0.1:${port}`).join();
  const options = ['--validators', '2', '--devices', '1', '--preset', 'field', '--nats', urls];
  await once(start(process.execPath, [cliMainPath, 'init', dir, ...options]), 'exit');
  const nodes = ['device-1', 'validator-1', 'validator-2'].map((name) =>
    start(process.execPath, [cliMainPath, 'node', join(dir, 'nodes', name)]),
  );
  let deviceLog = '';
  nodes[0]?.stdout?.on('data', (text) => {
    deviceLog += text;
  });
  if (!(await pollUntil(clock, () => deviceLog.includes('keys_rotated'), { intervalMs: 100, timeoutMs: 60_000 })))
    throw new BenchError('the device got no keys');
  return nodes.map(({ pid }) => pid ?? Number.NaN);
};

/** Starts a Serf cluster, and returns the process ID of one agent. Returns undefined if Serf is not installed. */
const startSerf = async (start: Start): Promise<number | undefined> => {
  if (spawnSync('serf', ['version']).error !== undefined) return undefined;
  let seed: string | undefined;
  let pid: number | undefined;
  for (const name of ['a', 'b', 'c']) {
    const [bind, rpc] = (await findTwoPorts()).map((port) => `127.0.0.1:${port}`);
    const joinOptions = seed === undefined ? [] : [`-retry-join=${seed}`, '-retry-interval=1s'];
    ({ pid } = start('serf', ['agent', `-node=${name}`, `-bind=${bind}`, `-rpc-addr=${rpc}`, ...joinOptions]));
    seed ??= bind;
    // The next search for free ports must find these taken.
    await delay(clock, 1_000);
  }
  return pid;
};

const measureProcess = async (pid: number, seconds: number) => {
  const { cpuMs, wakeUps } = await measureUsage([pid], () => delay(clock, seconds * 1_000));
  return { cpuPercent: cpuMs / seconds / 10, wakeUps: wakeUps / seconds, memoryMb: readResidentMb(pid) };
};

const measureIdle = async (dir: string, start: Start, seconds: number): Promise<PartResult> => {
  const emptyPid = start(process.execPath, ['-e', emptyNodeSource]).pid ?? Number.NaN;
  const [devicePid = 0, ...validatorPids] = await startNodes(dir, start);
  const serfPid = await startSerf(start);
  await delay(clock, settleMs);
  const measureAll = (pids: readonly number[]) => Promise.all(pids.map((pid) => measureProcess(pid, seconds)));
  const [devices, validators, servers, [serf]] = await Promise.all([
    measureAll([devicePid]),
    measureAll(validatorPids),
    measureAll(validatorPids.flatMap(findServerPids)),
    measureAll(serfPid === undefined ? [] : [serfPid]),
  ]);
  const samplesOf = (results: typeof devices, name: keyof (typeof devices)[number]) => results.map((one) => one[name]);
  const worst = (...args: Parameters<typeof samplesOf>): number => Math.max(...samplesOf(...args));
  const emptyMb = readResidentMb(emptyPid);
  const figures = Object.entries({ device: devices, validator: validators, 'nats-server': servers }).flatMap(
    ([role, results]) => [
      [`wake-ups, ${role}`, figure('/s', samplesOf(results, 'wakeUps'))] as const,
      [`CPU time, ${role}`, figure('%', samplesOf(results, 'cpuPercent'))] as const,
      [`memory, ${role}`, figure('MB', samplesOf(results, 'memoryMb'))] as const,
    ],
  );
  const serfBar = 'CPU time of a device / Serf';
  return {
    figures: Object.fromEntries(figures),
    bars: [
      checkThreshold('wake-ups of a device', worst(devices, 'wakeUps'), '/s', '<=', 'release'),
      checkThreshold('wake-ups of a validator', worst(validators, 'wakeUps'), '/s', '<=', 'release'),
      checkThreshold('memory of a device / Node.js', worst(devices, 'memoryMb') / emptyMb, '×', '<=', 'release'),
      checkThreshold('memory of a validator / Node.js', worst(validators, 'memoryMb') / emptyMb, '×', '<=', 'release'),
      ...(serf ? [checkThreshold(serfBar, worst(devices, 'cpuPercent') / serf.cpuPercent, '×', '<=', 2)] : []),
    ],
    ...(serf === undefined && { notMeasured: { [serfBar]: 'serf is not on the PATH' } }),
  };
};

export const idleBench: Bench = {
  run: async (args, logProgress) => {
    const seconds = Number(args[0] ?? measureSecondsDefault);
    const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
    const processes: ChildProcess[] = [];
    const start: Start = (command, commandArgs) => {
      const env = { ...process.env, XDG_STATE_HOME: folder };
      const child = spawn(command, commandArgs, { env, stdio: ['ignore', 'pipe', 'inherit'] });
      child.stdout.resume();
      processes.push(child);
      return child;
    };
    try {
      const loading = measureLoading();
      logProgress(`measuring for ${seconds} s, once the nodes have settled`);
      return buildReport('idle', [loading, await measureIdle(join(folder, 'site'), start, seconds)]);
    } finally {
      const running = processes.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
      await Promise.all(running.map((child) => child.kill('SIGTERM') && once(child, 'exit')));
      rmSync(folder, { recursive: true, force: true });
    }
  },
};
