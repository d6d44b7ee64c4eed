/**
 * The report format of all benchmarks. A report describes the machine, and lists figures (minimum, median and maximum)
 * and `bars` (pass/fail checks against a threshold). It is printed as text, or as one object with `--json`.
 */

import { existsSync } from 'node:fs';
import { cpus, release, totalmem } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export interface Figure {
  readonly unit: string;
  readonly min: number;
  readonly median: number;
  readonly max: number;
  /** The samples in the order in which they were measured. */
  readonly samples: readonly number[];
}

export interface ThresholdCheck {
  readonly name: string;
  readonly value: number;
  readonly unit: string;
  readonly op: '>=' | '<=';
  /** `release` stands for the value of the previous release, which release.ts measures and fills in. */
  readonly limit: number | 'release';
  readonly ok: boolean;
}

/** The results of one part of a benchmark. */
export interface PartResult {
  readonly figures: Readonly<Record<string, Figure>>;
  readonly bars: readonly ThresholdCheck[];
  /** The systems and threshold checks that were left out, each with the reason. */
  readonly notMeasured?: Readonly<Record<string, string>>;
}

export interface BenchReport extends PartResult {
  readonly name: string;
  readonly machine: Readonly<Record<string, string | number>>;
}

export interface RunOptions {
  readonly rounds: number;
  readonly logProgress: (line: string) => void;
}

export interface Bench {
  /**
   * Runs the benchmark. `logProgress` prints progress to stderr.
   * @throws BenchError if it cannot run
   */
  run(args: readonly string[], logProgress: (line: string) => void): Promise<BenchReport>;
}

/** The benchmark cannot run. The message is one line that says what to do. */
export class BenchError extends Error {}

export const median = (samples: readonly number[]): number => {
  const sorted = [...samples].sort((a, b) => a - b);
  const middle = Math.floor(sorted.length / 2);
  const upper = sorted[middle] ?? Number.NaN;
  return sorted.length % 2 === 1 ? upper : ((sorted[middle - 1] ?? Number.NaN) + upper) / 2;
};

/** Returns a quantile by the nearest-rank method. For example, the 0.99 quantile of 200 samples is the 198th. */
export const quantile = (samples: readonly number[], fraction: number): number => {
  const sorted = [...samples].sort((a, b) => a - b);
  return sorted[Math.max(0, Math.ceil(fraction * sorted.length) - 1)] ?? Number.NaN;
};

export const figure = (unit: string, samples: readonly number[]): Figure => ({
  unit,
  min: Math.min(...samples),
  median: median(samples),
  max: Math.max(...samples),
  samples,
});

export const figureFromSamples = <T>(unit: string, samples: readonly T[], read: (sample: T) => number): Figure =>
  figure(unit, samples.map(read));

export const checkThreshold = (
  name: string,
  value: number,
  unit: string,
  op: ThresholdCheck['op'],
  limit: ThresholdCheck['limit'],
): ThresholdCheck => ({
  name,
  value,
  unit,
  op,
  limit,
  ok: limit !== 'release' && (op === '>=' ? value >= limit : value <= limit),
});

export const describeMachine = (details: Readonly<Record<string, string>> = {}): BenchReport['machine'] => ({
  cpu: cpus()[0]?.model.trim() ?? 'unknown',
  cores: cpus().length,
  memoryGiB: Math.round(totalmem() / 2 ** 30),
  os: `${process.platform} ${release()} ${process.arch}`,
  node: process.version,
  ...details,
});

const formatValue = (value: number): string =>
  Math.abs(value) >= 1_000 ? Math.round(value).toLocaleString('en-US') : value.toPrecision(3);

const formatRow = (cells: readonly string[], widths: readonly number[]): string =>
  cells
    .map((cell, i) => (i === 0 ? cell.padEnd(widths[i] ?? 0) : cell.padStart(widths[i] ?? 0)))
    .join('  ')
    .trimEnd();

const formatTable = (rows: readonly (readonly string[])[]): string => {
  const widths = (rows[0] ?? []).map((_, i) => Math.max(...rows.map((cells) => cells[i]?.length ?? 0)));
  return rows.map((cells) => formatRow(cells, widths)).join('\n');
};

const thresholdColumns = (check: ThresholdCheck | undefined): readonly string[] =>
  check === undefined ? ['', ''] : [`${check.op} ${check.limit.toLocaleString('en-US')}`, check.ok ? 'ok' : 'MISSED'];

/**
 * Renders a report as a table. A threshold check shares the row of the figure with the same name, or else gets its own
 * row.
 */
export const renderReport = ({ name, machine: machineInfo, figures, bars, notMeasured = {} }: BenchReport): string => {
  const figureRows = Object.entries(figures).map(([key, { min, median: middle, max, unit }]) => [
    key,
    formatValue(min),
    formatValue(middle),
    formatValue(max),
    unit,
    ...thresholdColumns(bars.find((check) => check.name === key)),
  ]);
  const thresholdRows = bars
    .filter((check) => !Object.hasOwn(figures, check.name))
    .map((check) => [check.name, '', formatValue(check.value), '', check.unit, ...thresholdColumns(check)]);
  const machineDetails = Object.entries(machineInfo).map(([key, value]) => `${key} ${value}`);
  return [
    `${name} on ${machineDetails.join(', ')}`,
    '',
    formatTable([['', 'min', 'median', 'max', '', 'limit', ''], ...figureRows, ...thresholdRows]),
    ...Object.entries(notMeasured).map(([subject, reason]) => `NOT MEASURED: ${subject}: ${reason}`),
    '',
  ].join('\n');
};

/**
 * Parses the positive integer after `option`, with `defaultCount` as the default.
 * @throws BenchError if it is invalid
 */
export const parseCountOption = (args: readonly string[], option: string, defaultCount: number): number => {
  const index = args.indexOf(option);
  if (index < 0 && args.length > 0) throw new BenchError(`expected ${option} <count>, found ${args.join(' ')}`);
  const count = index < 0 ? defaultCount : Number(args[index + 1]);
  if (!Number.isInteger(count) || count < 1) throw new BenchError(`${option}: expected a whole number of at least 1`);
  return count;
};

/**
 * Returns all parts of a benchmark, or the one selected by `--part <name>`.
 * @throws BenchError if the name is unknown
 */
export const selectParts = <T>(parts: Readonly<Record<string, T>>, args: readonly string[]): readonly T[] => {
  const index = args.indexOf('--part');
  if (index < 0) return Object.values(parts);
  const name = args[index + 1] ?? '';
  const part = Object.hasOwn(parts, name) ? parts[name] : undefined;
  if (part === undefined) throw new BenchError(`--part: expected one of ${Object.keys(parts).join(', ')}`);
  return [part];
};

export const buildReport = (name: string, partResults: readonly PartResult[]): BenchReport => ({
  name,
  machine: describeMachine(),
  figures: Object.assign({}, ...partResults.map(({ figures }) => figures)),
  bars: partResults.flatMap(({ bars }) => bars),
  notMeasured: Object.assign({}, ...partResults.map(({ notMeasured }) => notMeasured)),
});

/** Creates a benchmark from parts, which `--part` can select. */
export const defineBench = <S>(
  name: string,
  parts: Readonly<Record<string, (options: S) => Promise<PartResult>>>,
  createOptions: (isQuick: boolean, logProgress: (line: string) => void) => S,
): Bench => ({
  run: async (args, logProgress) => {
    const options = createOptions(args.includes('--quick'), logProgress);
    const partResults: PartResult[] = [];
    for (const part of selectParts(parts, args)) partResults.push(await part(options));
    return buildReport(name, partResults);
  },
});

/**
 * Locates the package.json of the comparison libraries from `bench/` or `dist/bench/`.
 * @throws BenchError if they are not installed
 */
export const findComparisonManifest = (): string => {
  const candidates = ['./package.json', '../../bench/package.json'].map((path) =>
    fileURLToPath(new URL(path, import.meta.url)),
  );
  const manifest = candidates.find((path) => existsSync(join(path, '..', 'node_modules')));
  if (manifest === undefined) throw new BenchError('the peers are not installed: run `npm ci --prefix bench` first');
  return manifest;
};

/** Returns the workload size factor of `--scale <count>`, which may appear among other options. */
export const parseScale = (args: readonly string[]): number => {
  const position = args.indexOf('--scale');
  return parseCountOption(position < 0 ? [] : args.slice(position, position + 2), '--scale', 1);
};
