/**
 * Measures the CPU time of real nodes with the `field` preset, whose radios deliver 20 million `ci8` samples per second
 * through named pipes. The baseline is a Node.js process that only reads the same samples from a pipe, as a stream.
 */
import { type ChildProcess, execFileSync, spawn } from 'node:child_process';
import { closeSync, constants, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Noise } from '../../hardware/noise.ts';
import type { HardwareStatus } from '../../protocol/radio/verbs.ts';
import { delay, pollUntil, sleepUnlessAborted } from '../../timing/waiting.ts';
import { measureUsage } from '../cluster/processUsage.ts';
import { cliMainPath, type RealCluster, startCluster } from '../cluster/realCluster.ts';
import { BenchError, checkThreshold, figure, median, type PartResult, type RunOptions } from '../report.ts';

export const rateHz = 20e6;
const streamOptions = `?type=ci8&rate=${rateHz}`;
const bytesPerSecond = 2 * rateHz;
/** The duration of one frame of the pilot plan, which has two pilots. */
const frameMs = 10;
/** Each round contains two measurement windows, wherever it begins. */
const roundMs = 12_000;
/** The number of pilots in two windows, without their margins. */
const pilotsPerRound = 80;
const startTimeoutMs = 120_000;
const cpuRatioMax = 1.5;

const receiver = 'device-1';
const transceiver = 'device-2';

const readerScript = `
  const fd = require('node:fs').openSync(process.argv[1], 'r');
  (async () => { for await (const chunk of new (require('node:net').Socket)({ fd, writable: false })); })();`;

/** Returns `ci8` samples as a cheap radio receives them, with noise and a DC offset. */
export const addImpairments = (samples: Uint8Array): Uint8Array => {
  const noise = new Noise(1);
  return new Uint8Array(new Int8Array(samples).map((value) => Math.round(value / 2 + 6 + noise.gaussian())));
};

const runCli = (...args: readonly string[]): void => void execFileSync(process.execPath, [cliMainPath, ...args]);

const createCluster = (folder: string): string => {
  const dir = join(folder, 'site');
  runCli('init', dir, '--validators', '1', '--devices', '2', '--preset', 'field');
  for (const node of [receiver, transceiver]) {
    const file = join(dir, 'nodes', node, 'isochron.json');
    const sink = node === transceiver ? join(folder, 'tx') + streamOptions : undefined;
    const hardware = { source: join(folder, node) + streamOptions, sink };
    writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), hardware }));
  }
  return dir;
};

/** Writes the validator's pilots to a pipe in real time. Like a radio, it drops samples if the reader falls behind. */
const feedPipe = async (path: string, frame: Uint8Array, { clock }: RealCluster, signal: AbortSignal) => {
  const pipe = new Socket({ fd: openSync(path, constants.O_RDWR | constants.O_NONBLOCK), readable: false });
  for (let dueMs = clock.elapsed(); !signal.aborted; dueMs += frameMs) {
    const waitMs = dueMs - clock.elapsed();
    if (waitMs > 0) await sleepUnlessAborted(clock, waitMs, signal);
    if (pipe.writableLength < bytesPerSecond) pipe.write(frame);
  }
  pipe.destroy();
};

const countPilots = async ({ bus }: RealCluster, node: string): Promise<number> =>
  ((await bus.ask(node, 'hardware.status')) as HardwareStatus).peerFrames ?? 0;

/** Returns the percentage of a core that a process needs in order to read its samples in real time. */
const measureProcess = async ({ clock }: RealCluster, pid: number | undefined): Promise<number> => {
  if (pid === undefined) throw new BenchError('a process is not running');
  const { cpuMs, readBytes } = await measureUsage([pid], () => delay(clock, roundMs));
  return cpuMs / 10 / (readBytes / bytesPerSecond);
};

const measureRounds = async (cluster: RealCluster, readerPid: number | undefined, options: RunOptions) => {
  const nodes = [receiver, transceiver];
  const countAll = () => Promise.all(nodes.map((node) => countPilots(cluster, node)));
  // The first windows are a warm-up.
  const isWarm = async () => (await countAll()).every((count) => count >= pilotsPerRound);
  if (!(await pollUntil(cluster.clock, isWarm, { intervalMs: 1_000, timeoutMs: startTimeoutMs })))
    throw new BenchError('the nodes have found no pilots');
  const pids = [readerPid, ...(await Promise.all(nodes.map((node) => cluster.fetchPid(node))))];
  const rounds = [];
  for (let round = 0; round < options.rounds; round++) {
    const pilotsBefore = await countAll();
    const [reading = 0, receiving = 0, both = 0] = await Promise.all(pids.map((pid) => measureProcess(cluster, pid)));
    if ((await countAll()).some((count, i) => count - (pilotsBefore[i] ?? 0) < 0.9 * pilotsPerRound))
      throw new BenchError('a node has missed a measurement window; run this benchmark on an idle machine');
    rounds.push({ reading, receiving, both });
    options.logProgress(`node: ${(receiving / reading).toFixed(2)} × the CPU time of reading the pipe`);
  }
  return rounds;
};

const report = (rounds: Awaited<ReturnType<typeof measureRounds>>): PartResult => {
  const ratioName = 'CPU time of a node / reading the pipe';
  const ratios = rounds.map(({ reading, receiving }) => receiving / reading);
  const percentOf = (name: keyof (typeof rounds)[number]) =>
    figure(
      '% of a core',
      rounds.map((round) => round[name]),
    );
  return {
    figures: {
      'reading the pipe': percentOf('reading'),
      'a node with a source': percentOf('receiving'),
      'a node with a source and a sink': percentOf('both'),
      [ratioName]: figure('×', ratios),
    },
    bars: [checkThreshold(ratioName, median(ratios), '×', '<=', cpuRatioMax)],
  };
};

export const benchmarkNode = async (options: RunOptions): Promise<PartResult> => {
  if (process.platform !== 'linux')
    return { figures: {}, bars: [], notMeasured: { 'CPU time of a node': 'it is read from /proc, which needs Linux' } };
  const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  const sources = [receiver, transceiver, 'baseline'].map((name) => join(folder, name));
  const stop = new AbortController();
  const readers: ChildProcess[] = [];
  let cluster: RealCluster | undefined;
  try {
    execFileSync('mkfifo', [...sources, join(folder, 'tx')]);
    const sinkFd = openSync(join(folder, 'tx'), constants.O_RDWR);
    readers.push(spawn(process.execPath, ['-e', readerScript, join(folder, 'baseline')], { stdio: 'inherit' }));
    readers.push(spawn('cat', { stdio: [sinkFd, 'ignore', 'inherit'] }));
    closeSync(sinkFd);
    cluster = await startCluster(createCluster(folder));
    const pilots = join(folder, 'validator-1');
    runCli(
      'pilots',
      '--dir',
      cluster.dir,
      '-o',
      pilots,
      '--node',
      'validator-1',
      '--rate',
      `${rateHz}`,
      '--type',
      'ci8',
    );
    const frame = addImpairments(readFileSync(`${pilots}.sigmf-data`));
    for (const source of sources) void feedPipe(source, frame, cluster, stop.signal);
    return report(await measureRounds(cluster, readers[0]?.pid, options));
  } finally {
    stop.abort();
    await cluster?.stop();
    for (const reader of readers) reader.kill();
    rmSync(folder, { recursive: true, force: true });
  }
};
