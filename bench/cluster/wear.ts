/**
 * Measures the disk writes of idle `field` validators with their nats-servers. Two clusters of three run side by side:
 * a plain one, and one that also has deliveries and the actors of `wearActors.ts`.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { findFreePorts } from '../../cluster/host/servers/ports.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { createRandom } from '../../runtime/world/random.ts';
import { delay, pollUntil } from '../../timing/waiting.ts';
import { type Bench, BenchError, buildReport, checkThreshold, figure } from '../report.ts';
import { findServerPids, measureUsage } from './processUsage.ts';
import { cliMainPath } from './realCluster.ts';

/** This period includes the rarest idle task, in which a shard measures the server's clock. */
const measureSecondsDefault = 300;
/** The servers write Raft snapshots of their new streams two to three minutes after the start. */
const settleMs = 240_000;
const secondsPerDay = 86_400;
const validatorNames = ['validator-1', 'validator-2', 'validator-3'];
const actorsPath = join(dirname(cliMainPath), '..', 'bench', 'cluster', 'wearActors.js');

const clock = createClock();

/** Starts a cluster, and adds its nodes to `nodes` at once, so that the caller can stop them after a failure. */
const startValidators = async (dir: string, hasServices: boolean, nodes: ChildProcess[]): Promise<void> => {
  const env = { ...process.env, XDG_STATE_HOME: dirname(dir) };
  const run = (...args: readonly string[]) => promisify(execFile)(process.execPath, [cliMainPath, ...args], { env });
  const urls = (await findFreePorts(createRandom(), validatorNames.length)).map((port) => `tls://127.0.0.1:${port}`);
  await run(
    'init',
    dir,
    '--validators',
    String(urls.length),
    '--devices',
    '0',
    '--preset',
    'field',
    '--nats',
    urls.join(),
  );
  let log = '';
  for (const name of validatorNames) {
    const file = join(dir, 'nodes', name, 'isochron.json');
    if (hasServices)
      writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), actors: actorsPath }));
    const node = spawn(process.execPath, [cliMainPath, 'node', dirname(file)], {
      env,
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    node.stdout.on('data', (text) => {
      log += text;
    });
    nodes.push(node);
  }
  const isUp = (): boolean => log.includes('head_won') && (!hasServices || log.split('singleton_taken').length > 3);
  if (!(await pollUntil(clock, isUp, { intervalMs: 500, timeoutMs: 120_000 })))
    throw new BenchError(`the validators did not start:\n${log}`);
  if (hasServices) await run('--dir', dir, 'delivery', 'register', 'alice', '-o', join(dir, 'alice.key'));
};

const measureGbPerDay = async ({ pid = Number.NaN }: ChildProcess, seconds: number): Promise<number> => {
  const { diskBytes } = await measureUsage([pid, ...findServerPids(pid)], () => delay(clock, seconds * 1_000));
  return ((diskBytes / seconds) * secondsPerDay) / 1e9;
};

export const wearBench: Bench = {
  run: async (args, logProgress) => {
    const seconds = Number(args[0] ?? measureSecondsDefault);
    const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
    const nodes: ChildProcess[] = [];
    try {
      await startValidators(join(folder, 'plain'), false, nodes);
      await startValidators(join(folder, 'services'), true, nodes);
      logProgress(`measuring for ${seconds} s, once the nodes have settled`);
      await delay(clock, settleMs);
      const samples = await Promise.all(nodes.map((node) => measureGbPerDay(node, seconds)));
      const plain = figure('GB/day', samples.slice(0, validatorNames.length));
      const withServices = figure('GB/day', samples.slice(validatorNames.length));
      const figures = { 'plain validator': plain, 'validator with services': withServices };
      const bar = checkThreshold(
        'disk writes with / without services',
        withServices.median / plain.median,
        '×',
        '<=',
        1.5,
      );
      return buildReport('wear', [{ figures, bars: [bar] }]);
    } finally {
      const running = nodes.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
      await Promise.all(running.map((node) => node.kill('SIGTERM') && once(node, 'exit')));
      rmSync(folder, { recursive: true, force: true });
    }
  },
};
