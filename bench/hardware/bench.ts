/**
 * `bench -- hardware` measures how fast captures and IQ samples are read. `--part <name>` runs one part, and `--quick`
 * runs one round. Every limit is a ratio to a baseline from the same run, so that it does not depend on the machine.
 */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { createReadStream, createWriteStream, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { finished } from 'node:stream/promises';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { openCapture } from '../../hardware/csi/capture.ts';
import { openDevice } from '../../hardware/device.ts';
import { iqCsi } from '../../hardware/iq/iqCsi.ts';
import { openSamples } from '../../hardware/iq/open.ts';
import { pilotFile } from '../../hardware/iq/pilotFile.ts';
import { sha256 } from '../../protocol/crypto.ts';
import { createClock } from '../../runtime/clock/clock.ts';
import { type Capture, captures, repeated } from '../../test/support/hardware/captures.ts';
import {
  type Bench,
  BenchError,
  buildReport,
  checkThreshold,
  figure,
  figureFromSamples,
  median,
  type PartResult,
  type RunOptions,
  selectParts,
} from '../report.ts';
import { addImpairments, benchmarkNode, rateHz } from './node.ts';

// ── Capture parsers: CPU time to parse in-memory bytes into frames ──

const megabyte = 1e6;

/** Number of bytes per round, which takes half a second at the minimum speed. */
const bytesPerRound = 32 * 2 ** 20;

const chunkBytes = 65_536;

async function* repeatChunks(bytes: Buffer, repetitions: number): AsyncGenerator<Uint8Array> {
  for (let repetition = 0; repetition < repetitions; repetition++) {
    for (let offset = 0; offset < bytes.length; offset += chunkBytes) yield bytes.subarray(offset, offset + chunkBytes);
  }
}

const cpuSeconds = (): number => {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
};

interface ParserInput {
  readonly bytes: Buffer;
  readonly records: number;
  /** Number of times that the bytes are read. */
  readonly repetitions: number;
}

const buildParserInput = (capture: Capture, bytesMin = bytesPerRound): ParserInput => {
  const records = Math.ceil(2 ** 20 / capture.record.length);
  const bytes = repeated({ ...capture, head: new Uint8Array() }, records);
  return { bytes, records, repetitions: Math.ceil(bytesMin / bytes.length) };
};

/** The baseline, which only sums the bytes. Returns its CPU time in seconds. */
const sumBytes = async (chunks: AsyncIterable<Uint8Array>): Promise<number> => {
  const startCpuSeconds = cpuSeconds();
  let sum = 0;
  for await (const chunk of chunks)
    for (let offset = 0; offset < chunk.length; offset++) sum += chunk[offset] as number;
  if (sum === 0) throw new BenchError('there are no bytes');
  return cpuSeconds() - startCpuSeconds;
};

/** Measures the baseline. Returns MB/s. */
const measureBaseline = async ({ bytes, repetitions }: ParserInput): Promise<number> =>
  (bytes.length * repetitions) / megabyte / (await sumBytes(repeatChunks(bytes, repetitions)));

/** Measures the parser of a capture format. Returns MB/s. */
const measureParser = async (capture: Capture, content = buildParserInput(capture)): Promise<number> => {
  const { bytes, records, repetitions } = content;
  const source = await openCapture(
    (async function* () {
      if (capture.head.length > 0) yield capture.head;
      yield* repeatChunks(bytes, repetitions);
    })(),
  );
  const startCpuSeconds = cpuSeconds();
  let frames = 0;
  for await (const frame of source.frames(new AbortController().signal)) frames += frame.receivers > 0 ? 1 : 0;
  const seconds = cpuSeconds() - startCpuSeconds;
  if (frames !== repetitions * records)
    throw new BenchError(`${capture.name}: read ${frames} of ${repetitions * records} frames`);
  return (bytes.length * repetitions) / megabyte / seconds;
};

/** A recording of this size must be read without keeping it in memory. */
const longRecordingBytes = 2 ** 30;

/** Maximum peak memory, relative to that of the baseline. Keeping the input would make it more than ten. */
const memoryRatioMax = 2.5;

const peakMemoryMib = (): number => process.resourceUsage().maxRSS / 1_024;

/** Reads a long recording, and returns the peak memory of the process after the baseline and after the parser. */
const measurePeakMemory = async (capture: Capture) => {
  const input = buildParserInput(capture, longRecordingBytes);
  await measureBaseline(input);
  const baselineMib = peakMemoryMib();
  await measureParser(capture, input);
  return { baselineMib, memory: peakMemoryMib() };
};

/** Minimum parser speed as a fraction of the baseline. An absolute limit in MB/s would depend on the machine. */
const speedRatioMin = 1 / 3;

const benchmarkParsers = async ({ rounds, logProgress }: RunOptions): Promise<PartResult> => {
  const [nexmon] = captures;
  if (nexmon === undefined) throw new BenchError('there are no captures');
  const { baselineMib, memory } = await measurePeakMemory(nexmon);
  logProgress(`a recording of 1 GiB: ${Math.round(memory)} MiB of memory`);
  const figures: Record<string, PartResult['figures'][string]> = { 'memory, 1 GiB read': figure('MiB', [memory]) };
  const bars: PartResult['bars'][number][] = [
    checkThreshold('memory, 1 GiB read / summing it', memory / baselineMib, '×', '<=', memoryRatioMax),
  ];
  for (const capture of captures) {
    const content = buildParserInput(capture);
    // The first round is a warm-up.
    await measureParser(capture, content);
    await measureBaseline(content);
    const speeds: number[] = [];
    const ratios: number[] = [];
    for (let round = 0; round < rounds; round++) {
      const speed = await measureParser(capture, content);
      speeds.push(speed);
      ratios.push(speed / (await measureBaseline(content)));
    }
    figures[`${capture.name} read`] = figure('MB/s', speeds);
    figures[`${capture.name} relative to a sum of its bytes`] = figure('×', ratios);
    bars.push(
      checkThreshold(`${capture.name} relative to a sum of its bytes`, median(ratios), '×', '>=', speedRatioMin),
    );
    logProgress(
      `${capture.name}: ${Math.round(median(speeds))} MB/s, ${median(ratios).toFixed(2)} of a sum of its bytes`,
    );
  }
  return { figures, bars };
};

// ── IQ samples: a 1 GB file of 16-bit samples at 20 Msps, with one frame per millisecond ──

const gigabyte = 1e9;

const bytesPerSample = 4;

/** The source counts the bytes of decoded samples, which are pairs of 32-bit floats. */
const bytesPerDecodedSample = 8;

/** Frames in the 0.1 s chunk that is repeated to fill the file. Generating the whole signal would be too slow. */
const framesPerChunk = 99;

/** Maximum CPU time, relative to the baseline. */
const fileRatioMax = 4;

const neverAborted = new AbortController().signal;

const clock = createClock();

const generateSignal = async (): Promise<Buffer> => {
  const blocks: Float32Array[] = [];
  const source = openSamples(`sim:?seed=1&snr=25&cfo=2e4&every=1&frames=${framesPerChunk}`, { clock });
  for await (const { iq } of source.stream(neverAborted)) blocks.push(iq);
  return Buffer.concat(
    blocks.map((iq) => {
      const numbers = Int16Array.from(iq, (value) => Math.max(-1, Math.min(value, 1)) * (2 ** 15 - 1));
      return Buffer.from(numbers.buffer);
    }),
  );
};

/** Writes the sample file, and returns its number of frames. */
const writeSampleFile = async (path: string): Promise<number> => {
  const chunk = await generateSignal();
  const file = createWriteStream(path);
  const chunkCount = Math.ceil(gigabyte / chunk.length);
  for (let n = 0; n < chunkCount; n++) await new Promise((resolve) => file.write(chunk, resolve));
  file.end();
  await finished(file);
  return chunkCount * framesPerChunk;
};

const readSamples = async (path: string) => {
  const csi = iqCsi(openSamples(`${path}?type=ci16_le&rate=${rateHz}`, { clock }));
  const startMs = clock.elapsed();
  const startCpu = cpuSeconds();
  let frames = 0;
  for await (const _frame of csi.frames(neverAborted)) frames++;
  const seconds = cpuSeconds() - startCpu;
  await csi.close();
  const signalSeconds = csi.counts.bytes / bytesPerDecodedSample / rateHz;
  return {
    frames,
    seconds,
    perCore: signalSeconds / seconds,
    byWallClock: (1_000 * signalSeconds) / (clock.elapsed() - startMs),
    gigabytes: (csi.counts.bytes * bytesPerSample) / bytesPerDecodedSample / gigabyte,
  };
};

const benchmarkIqSamples = async ({ rounds, logProgress }: RunOptions): Promise<PartResult> => {
  const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  try {
    const path = join(folder, 'samples.raw');
    const expectedFrames = await writeSampleFile(path);
    const results: Awaited<ReturnType<typeof readSamples>>[] = [];
    const ratios: number[] = [];
    let baselineMib: number | undefined;
    for (let round = 0; round < rounds; round++) {
      const baselineSeconds = await sumBytes(createReadStream(path));
      baselineMib ??= peakMemoryMib();
      const sample = await readSamples(path);
      ratios.push(sample.seconds / baselineSeconds);
      if (sample.frames !== expectedFrames) throw new BenchError(`found ${sample.frames} of ${expectedFrames} frames`);
      results.push(sample);
      logProgress(`iq: ${sample.gigabytes.toFixed(2)} GB, ${sample.perCore.toFixed(1)} × real time`);
    }
    const speedsPerCore = results.map((sample) => sample.perCore);
    const ratioName = 'IQ, CPU time / reading and summing the file';
    const memoryRatio = peakMemoryMib() / (baselineMib ?? Number.NaN);
    return {
      figures: {
        'IQ at 20 Msps, by CPU time': figure('× real time', speedsPerCore),
        'IQ at 20 Msps, by the clock': figureFromSamples('× real time', results, ({ byWallClock }) => byWallClock),
        [ratioName]: figure('×', ratios),
        'IQ, memory': figure('MiB', [peakMemoryMib()]),
      },
      bars: [
        checkThreshold(ratioName, median(ratios), '×', '<=', fileRatioMax),
        checkThreshold('IQ, memory / reading and summing the file', memoryRatio, '×', '<=', memoryRatioMax),
      ],
    };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
};

// ── A stream that is decoded completely: 8-bit samples at 20 Msps from a named pipe, with a signed pilot every millisecond ──

const streamSeconds = 5;

/** Maximum CPU time, relative to the baseline. */
const streamRatioMax = 8;

const plan = {
  frameDurationMs: 100,
  slotsPerFrame: 100,
  pilotSlots: Array.from({ length: 100 }, (_, slot) => slot),
  trainingPattern: sha256(Uint8Array.of(1)),
};

const benchmarkStream = async ({ rounds, logProgress }: RunOptions): Promise<PartResult> => {
  const folder = mkdtempSync(join(tmpdir(), 'isochron-bench-'));
  try {
    const file = join(folder, 'frame');
    const pipe = join(folder, 'rx');
    const { data } = pilotFile({ plan, rateHz, datatype: 'ci8', mac: Uint8Array.of(2, 0, 0, 0, 0, 1) });
    writeFileSync(file, addImpairments(data));
    execFileSync('mkfifo', [pipe]);
    const files = Array.from({ length: (1_000 * streamSeconds) / plan.frameDurationMs }, () => file);
    const startWriter = () => spawn('sh', ['-c', 'exec cat "$@" > "$0"', pipe, ...files], { stdio: 'inherit' });
    const speeds: number[] = [];
    const ratios: number[] = [];
    for (let round = 0; round < rounds; round++) {
      startWriter();
      const baselineSeconds = await sumBytes(await openDevice(pipe, { clock }, neverAborted));
      const samples = openSamples(`${pipe}?type=ci8&rate=${rateHz}`, { clock });
      const csi = iqCsi(samples, { trainingPattern: plan.trainingPattern });
      startWriter();
      const startCpu = cpuSeconds();
      let pilots = 0;
      for await (const { details } of csi.frames(neverAborted)) if (details.signature !== undefined) pilots++;
      const seconds = cpuSeconds() - startCpu;
      speeds.push(streamSeconds / seconds);
      ratios.push(seconds / baselineSeconds);
      await csi.close();
      if (pilots !== files.length * plan.pilotSlots.length) throw new BenchError(`found only ${pilots} pilots`);
      logProgress(`stream: ${speeds.at(-1)?.toFixed(1)} × real time`);
    }
    const ratioName = 'ci8 from a pipe, CPU time / reading and summing the pipe';
    return {
      figures: {
        'ci8 from a pipe at 20 Msps, by CPU time': figure('× real time', speeds),
        [ratioName]: figure('×', ratios),
      },
      bars: [checkThreshold(ratioName, median(ratios), '×', '<=', streamRatioMax)],
    };
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
};

// ── Definition ───────────────────────────────────────────────────────────────

const parts: Readonly<Record<string, (scale: RunOptions) => Promise<PartResult>>> = {
  parsers: benchmarkParsers,
  iq: benchmarkIqSamples,
  stream: benchmarkStream,
  node: benchmarkNode,
};

const roundsDefault = 5;

const main = fileURLToPath(new URL('../main.js', import.meta.url));

const execFileAsync = promisify(execFile);

/** Runs a part in its own process, because memory is measured for the whole process. */
const runInOwnProcess = async (name: string, args: readonly string[]): Promise<PartResult> => {
  const { stdout } = await execFileAsync(process.execPath, [main, 'hardware', '--part', name, '--json', ...args]);
  return JSON.parse(stdout) as PartResult;
};

const measure = async (
  args: readonly string[],
  logProgress: RunOptions['logProgress'],
): Promise<readonly PartResult[]> => {
  if (!args.includes('--part')) {
    const results: PartResult[] = [];
    for (const name of Object.keys(parts)) {
      logProgress(`hardware: ${name}`);
      results.push(await runInOwnProcess(name, args));
    }
    return results;
  }
  const scale = { rounds: args.includes('--quick') ? 1 : roundsDefault, logProgress };
  return Promise.all(selectParts(parts, args).map((part) => part(scale)));
};

export const hardwareBench: Bench = {
  run: async (args, logProgress) => buildReport('hardware', await measure(args, logProgress)),
};
