/** Starts a real cluster for benchmarks with `isochron up --json`, and connects to it as the operator. */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import type { Bus } from '../../bus/bus.ts';
import { connectNats } from '../../bus/nats/transport.ts';
import type { TreeNode } from '../../protocol/supervisor/verbs.ts';
import type { EpochReply } from '../../protocol/time/verbs.ts';
import { verbs } from '../../protocol/verbs.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import type { Clock } from '../../timing/clock.ts';
import { pollUntil } from '../../timing/waiting.ts';
import { BenchError } from '../report.ts';

interface ReadyMessage {
  readonly dir: string;
  readonly nats: string;
  readonly nodes: readonly string[];
}

/** The polling interval is short compared with a failover, which takes about a second. */
const pollMs = 5;
const readyTimeoutMs = 60_000;

export interface RealCluster {
  readonly clock: Clock;
  readonly bus: Bus;
  readonly nodes: readonly string[];
  readonly dir: string;
  readonly cluster: string;
  /** The server URL and the operator's NKey seed. */
  readonly login: { readonly server: string; readonly seed: string };
  /** The process ID of `isochron up`. */
  readonly pid: number;
  /** Returns undefined if the node does not reply, for example because it was killed. */
  epoch(node: string): Promise<EpochReply | undefined>;
  tree(): Promise<TreeNode>;
  fetchPid(node: string): Promise<number | undefined>;
  /**
   * Polls `check` until it returns a value.
   * @throws BenchError after `timeoutMs`
   */
  waitFor<T>(description: string, check: () => Promise<T | undefined>, timeoutMs: number): Promise<T>;
  stop(): Promise<void>;
}

/** Processes always run `dist/`, even when tests run this file from source. */
const root = join(dirname(fileURLToPath(import.meta.url)), '..', '..');
export const cliMainPath: string = join(root, import.meta.url.endsWith('.ts') ? 'dist' : '.', 'cli', 'main.js');

/**
 * Starts a cluster.
 * @param dir a directory created by `init`; without it, a cluster of two validators and a device is created
 */
export const startCluster = async (dir?: string): Promise<RealCluster> => {
  const stateDirectory = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const env = { ...process.env, XDG_STATE_HOME: stateDirectory };
  // Use an explicit cluster directory. Without one, `isochron up` also starts simulated radios and synced folders,
  // which would distort the results.
  const defaultDirectory = join(stateDirectory, 'cluster');
  if (dir === undefined)
    execFileSync(process.execPath, [cliMainPath, 'init', defaultDirectory, '--validators', '2', '--devices', '1'], {
      env,
    });
  const hostProcess = spawn(process.execPath, [cliMainPath, 'up', dir ?? defaultDirectory, '--json'], {
    env,
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const clock = createClock();
  const ready = await waitUntilReady(clock, hostProcess, readyTimeoutMs);
  const config = JSON.parse(readFileSync(join(ready.dir, 'isochron.json'), 'utf8')) as { cluster: string };
  const seed = readFileSync(join(ready.dir, 'keys', 'operator.nk'), 'utf8').trim();
  const bus = await connectNats({
    servers: ready.nats,
    seed,
    cluster: config.cluster,
    node: 'operator',
    role: 'operator',
    verbs,
    clock,
    random: createRandom(),
  });
  const tree = async () => (await bus.ask('host', 'supervisor.tree')) as TreeNode;
  return {
    clock,
    bus,
    nodes: ready.nodes,
    dir: ready.dir,
    cluster: config.cluster,
    login: { server: ready.nats, seed },
    pid: hostProcess.pid ?? 0,
    epoch: (node) =>
      bus.ask(node, 'epoch.get', {}, { timeoutMs: 500 }).then(
        (reply) => reply as EpochReply,
        () => undefined,
      ),
    tree,
    fetchPid: async (node) => (await tree()).children.find(({ id }) => id === node)?.pid ?? undefined,
    waitFor: async (description, check, timeoutMs) => {
      const result = await pollUntil(clock, check, { intervalMs: pollMs, timeoutMs });
      if (result === undefined) throw new BenchError(`timed out after ${timeoutMs} ms waiting for ${description}`);
      return result;
    },
    stop: async () => {
      await bus.drain();
      if (hostProcess.exitCode === null && hostProcess.signalCode === null) {
        const exited = new Promise((resolve) => hostProcess.once('exit', resolve));
        hostProcess.kill('SIGTERM');
        await exited;
      }
      rmSync(stateDirectory, { recursive: true, force: true });
    },
  };
};

const readReadyLine = (hostProcess: ChildProcess): Promise<ReadyMessage> =>
  new Promise((resolve, reject) => {
    if (hostProcess.stdout === null) throw new BenchError('up has no output');
    createInterface(hostProcess.stdout).once('line', (line) => resolve(JSON.parse(line) as ReadyMessage));
    hostProcess.once('exit', (code) =>
      reject(new BenchError(`isochron up exited with code ${code} before it was ready`)),
    );
  });

const waitUntilReady = async (clock: Clock, hostProcess: ChildProcess, timeoutMs: number): Promise<ReadyMessage> => {
  const timer = clock.after(timeoutMs, () => hostProcess.kill('SIGTERM'));
  try {
    return await readReadyLine(hostProcess);
  } finally {
    clock.cancel(timer);
  }
};
