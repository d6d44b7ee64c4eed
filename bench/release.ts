/**
 * Paired comparisons with the previous release, for figures whose attainable value depends on the machine or is bound by
 * the design. `--against DIRECTORY` runs the same benchmark in that built checkout and in this one, by turns.
 */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { BenchError, type BenchReport, checkThreshold, figure, median, type ThresholdCheck } from './report.ts';

/** The factor by which a figure may be worse than in the release. Noise alone can make up most of that. */
const tolerance = 1.25;

/** The reports of one run of each version. */
export interface ReportPair {
  readonly current: BenchReport;
  readonly release: BenchReport;
}

/** Some names end with a measured value in parentheses, which differs between runs. */
const stableName = (name: string): string => name.replace(/ \(.*\)$/, '');

/** A release reports the value as a figure if it also compared it with its own predecessor. */
const valueIn = ({ bars, figures }: BenchReport, name: string): number =>
  bars.find((bar) => stableName(bar.name) === stableName(name))?.value ??
  figures[stableName(name)]?.median ??
  Number.NaN;

const compare = ({ name, op }: ThresholdCheck, pairs: readonly ReportPair[]): ThresholdCheck => {
  const ratio = median(pairs.map(({ current, release }) => valueIn(current, name) / valueIn(release, name)));
  return checkThreshold(
    `${stableName(name)}, against the release`,
    ratio,
    '×',
    op,
    op === '<=' ? tolerance : 1 / tolerance,
  );
};

/** Turns each check whose limit is `release` into a figure, and into a check of the median ratio if there are pairs. */
export const withReleaseLimits = (report: BenchReport, pairs: readonly ReportPair[]): BenchReport => {
  const pending = report.bars.filter(({ limit }) => limit === 'release');
  const comparisons = pending.map((bar) => compare(bar, pairs));
  const reason = pairs.length === 0 ? 'pass --against with a built checkout of the release' : 'a run lacks this figure';
  const missing = comparisons.filter(({ value }) => Number.isNaN(value));
  const values = pending.map(({ name, unit, value }) => [stableName(name), figure(unit, [value])]);
  return {
    ...report,
    figures: { ...report.figures, ...Object.fromEntries(values) },
    bars: [...report.bars, ...comparisons].filter((bar) => !pending.includes(bar) && !missing.includes(bar)),
    notMeasured: { ...report.notMeasured, ...Object.fromEntries(missing.map(({ name }) => [name, reason])) },
  };
};

const runIn = (main: string, args: readonly string[]): BenchReport =>
  JSON.parse(
    execFileSync(process.execPath, [main, ...args, '--json'], {
      stdio: ['ignore', 'pipe', 'inherit'],
      encoding: 'utf8',
    }),
  );

/**
 * Runs both versions `pairCount` times. Each goes first in every other pair, because a machine's speed drifts.
 * @throws BenchError if the checkout is not built
 */
export const runPairs = async (
  checkout: string,
  args: readonly string[],
  pairCount: number,
  runCurrent: () => Promise<BenchReport>,
): Promise<readonly ReportPair[]> => {
  const main = resolve(checkout, 'dist/bench/main.js');
  if (!existsSync(main)) throw new BenchError(`--against: ${main} does not exist; run \`npm ci\` in that checkout`);
  const pairs: ReportPair[] = [];
  while (pairs.length < pairCount)
    pairs.push(
      pairs.length % 2 === 0
        ? { current: await runCurrent(), release: runIn(main, args) }
        : { release: runIn(main, args), current: await runCurrent() },
    );
  return pairs;
};
