/**
 * Starts a real cluster as users do, with `isochron init` and `isochron up`, and connects as operator. Each node
 * reaches the server through its own proxy (`nats.nodeUrls`). No process outlives the run, even after an error.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import {
  createWriteStream,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import type { Bus } from '../../../bus/bus.ts';
import { connectNats } from '../../../bus/nats/transport.ts';
import { cliMainFile } from '../../../cluster/commandText.ts';
import { clusterPaths, readClusterFiles, readMembership, readNkey } from '../../../cluster/files/clusterFiles.ts';
import type { Snapshot } from '../../../protocol/membership/types.ts';
import type { Parameters } from '../../../protocol/parameters.ts';
import { verbs } from '../../../protocol/verbs.ts';
import { sendSignal } from '../../../runtime/isolation/childProcess.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import { nodesOf } from '../../../simulation/scenario.ts';
import type { Clock } from '../../../timing/clock.ts';
import { delay } from '../../../timing/waiting.ts';
import { type Relay, relayTo } from '../../support/faults/relay.ts';
import type { ChaosPlan } from './plan.ts';

/** The cluster could not be started. The message gives the reason in one line. */
export class ChaosError extends Error {}

const readyTimeoutMs = 60_000;
/** `up` waits up to five seconds for each of its processes. */
const stopTimeoutMs = 30_000;
const exitTimeoutMs = 5_000;
const pollMs = 50;

export interface ChaosCluster {
  /** The cluster's directory, which contains its logs. */
  readonly dir: string;
  readonly nodes: readonly string[];
  readonly parameters: Parameters;
  readonly snapshot: Snapshot;
  /** An operator connection that bypasses the proxies. */
  readonly bus: Bus;
  readonly proxies: ReadonlyMap<string, Relay>;
  /** Resolves with the exit code when `up` exits. */
  readonly ended: Promise<number | null>;
  /** Stops `up` with SIGTERM. Any processes that it left running indicate a bug, and are killed and returned. */
  stop(): Promise<readonly string[]>;
}

/** `onEnd` registers cleanup steps; the caller runs them in reverse order. @throws ChaosError */
export const startChaosCluster = async (
  plan: ChaosPlan,
  clock: Clock,
  onEnd: (cleanup: () => Promise<void> | void) => void,
  shouldKeepFiles: () => boolean,
): Promise<ChaosCluster> => {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'isochron-chaos-')));
  onEnd(() => {
    if (!shouldKeepFiles()) rmSync(root, { recursive: true, force: true, maxRetries: 5 });
  });
  const dir = join(root, 'chaos');
  const env = { ...process.env, XDG_STATE_HOME: join(root, 'state') };
  await initCluster(dir, plan, env);
  const proxies = await openProxies(dir, plan);
  onEnd(async () => {
    await Promise.all([...proxies.values()].map((proxy) => proxy.close()));
  });
  const up = spawn(process.execPath, [cliMainFile, 'up', dir, '--json'], {
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
    // `up` gets its own session, so that Ctrl-C reaches only this process, which first resumes any frozen processes.
    detached: true,
  });
  up.stderr?.pipe(createWriteStream(join(root, 'up.log')));
  const ended = new Promise<number | null>((resolve) => up.once('exit', resolve));
  let leftovers: Promise<readonly string[]> | undefined;
  const stop = (): Promise<readonly string[]> => {
    leftovers ??= stopUpProcess(up, dir, ended, clock);
    return leftovers;
  };
  onEnd(async () => {
    await stop();
  });
  await waitUntilReady(up, clock, join(root, 'up.log'));
  const bus = await connectAsOperator(dir, clock);
  onEnd(() => bus.drain().catch(() => undefined));
  const { config, parameters } = readClusterFiles(dir);
  const { snapshot } = readMembership(clusterPaths(dir).membership, config);
  return { dir, nodes: nodesOf(plan), parameters, snapshot, bus, proxies, ended, stop };
};

const initCluster = (
  dir: string,
  { preset, validators, devices }: ChaosPlan,
  env: Readonly<Record<string, string | undefined>>,
): Promise<void> =>
  new Promise((resolve, reject) => {
    const size = ['--validators', String(validators), '--devices', String(devices)];
    const child = spawn(process.execPath, [cliMainFile, 'init', dir, '--preset', preset, ...size], {
      env,
      stdio: ['ignore', 'ignore', 'pipe'],
    });
    let errorText = '';
    child.stderr.on('data', (chunk: Buffer) => {
      errorText += chunk.toString();
    });
    child.once('close', (code) =>
      code === 0 ? resolve() : reject(new ChaosError(errorText.trim() || `init exited with code ${code}`)),
    );
  });

/** Opens a proxy for each node and records it in `isochron.json`. */
const openProxies = async (dir: string, plan: ChaosPlan): Promise<ReadonlyMap<string, Relay>> => {
  const { config } = readClusterFiles(dir);
  const proxies = new Map<string, Relay>();
  for (const node of nodesOf(plan)) proxies.set(node, await relayTo(config.nats.url));
  const urls = [...proxies].map(([node, proxy]) => [node, proxy.url] as const);
  const nats = { ...config.nats, nodeUrls: Object.fromEntries(urls) };
  writeFileSync(clusterPaths(dir).config, JSON.stringify({ ...config, nats }, null, 2));
  return proxies;
};

/** @throws ChaosError */
const waitUntilReady = async (up: ChildProcess, clock: Clock, log: string): Promise<void> => {
  let timeout: (() => void) | undefined;
  const timer = clock.after(readyTimeoutMs, () => timeout?.());
  try {
    await new Promise<void>((resolve, reject) => {
      timeout = () => reject(new ChaosError(`up was not ready within ${readyTimeoutMs} ms`));
      if (up.stdout !== null) createInterface(up.stdout).once('line', () => resolve());
      up.once('exit', () =>
        reject(new ChaosError(`up exited before it was ready: ${readFileSync(log, 'utf8').trim()}`)),
      );
    });
  } finally {
    clock.cancel(timer);
  }
};

const connectAsOperator = (dir: string, clock: Clock): Promise<Bus> => {
  const { config } = readClusterFiles(dir);
  return connectNats({
    servers: config.nats.url,
    seed: readNkey(clusterPaths(dir).key('operator')).seed,
    cluster: config.cluster,
    node: 'operator',
    role: 'operator',
    verbs,
    clock,
    random: createRandom(),
  });
};

/** Stops `up`, then kills and returns any processes that it left behind. */
const stopUpProcess = async (
  up: ChildProcess,
  dir: string,
  ended: Promise<number | null>,
  clock: Clock,
): Promise<readonly string[]> => {
  // A frozen process reacts to SIGTERM only after SIGCONT.
  for (const { pid } of listClusterProcesses(dir)) sendSignal(pid, 'SIGCONT');
  up.kill('SIGTERM');
  // Processes that are still running after this time are killed below.
  const timeout = new AbortController();
  await Promise.race([ended, delay(clock, stopTimeoutMs, timeout.signal).catch(() => undefined)]);
  timeout.abort();
  const endMs = clock.elapsed() + exitTimeoutMs;
  while (listClusterProcesses(dir).length > 0 && clock.elapsed() < endMs) await delay(clock, pollMs);
  const leftovers = listClusterProcesses(dir);
  for (const { pid } of leftovers) sendSignal(pid, 'SIGKILL');
  return leftovers.map(({ pid, args }) => `${pid} ${args.join(' ')}`);
};

// ── Finding the cluster's processes ─────────────────────────────────────────

export interface Process {
  readonly pid: number;
  readonly args: readonly string[];
}

/**
 * Returns the processes of the cluster in `dir`, identified by the paths in their arguments. Call it before each
 * signal, because the system may have reused the pid of a process that has exited.
 */
export const listClusterProcesses = (dir: string): readonly Process[] => {
  const { nodes, natsConf } = clusterPaths(dir);
  const isOurs = (arg: string): boolean => arg === dir || arg === natsConf || dirname(arg) === nodes;
  return listProcesses().filter(({ pid, args }) => pid !== process.pid && args.some(isOurs));
};

/** Returns the process of a node, or undefined if it is not running. */
export const findNodeProcess = (dir: string, node: string): Process | undefined =>
  listClusterProcesses(dir).find(({ args }) => args.at(-1) === clusterPaths(dir).node(node));

/** Returns the nats-server process itself rather than its wrapper shell, or undefined if it is not running. */
export const findServerProcess = (dir: string): Process | undefined =>
  listClusterProcesses(dir).find(({ args }) => args[1] === '-c' && args[2] === clusterPaths(dir).natsConf);

const listProcesses = (): readonly Process[] => {
  const processes = existsSync('/proc/self/stat')
    ? readdirSync('/proc').map((name) => (/^\d+$/.test(name) ? readProcEntry(name) : undefined))
    : spawnSync('ps', ['-Ao', 'pid=,state=,args='], { encoding: 'utf8' }).stdout.split('\n').map(parsePsLine);
  return processes.filter((entry) => entry !== undefined);
};

/** Reads a process from `/proc`. Returns undefined if it has exited or is a zombie. */
const readProcEntry = (pid: string): Process | undefined => {
  try {
    const stat = readFileSync(join('/proc', pid, 'stat'), 'utf8');
    // The format is `pid (name) state …`, and the name may contain parentheses.
    const state = stat.charAt(stat.lastIndexOf(')') + 2);
    if (state === 'Z' || state === 'X') return undefined;
    const args = readFileSync(join('/proc', pid, 'cmdline'), 'utf8')
      .split('\0')
      .slice(0, -1);
    return { pid: Number(pid), args };
  } catch {
    return undefined;
  }
};

const parsePsLine = (line: string): Process | undefined => {
  const [, pid, state = '', command = ''] = /^\s*(\d+)\s+(\S+)\s+(.*)$/.exec(line) ?? [];
  return pid === undefined || state.startsWith('Z') ? undefined : { pid: Number(pid), args: command.split(' ') };
};
