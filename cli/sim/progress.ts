/** Tracks the running simulations and renders their progress bar. */

import type { SimulationOutcome, SimulationUpdate } from '../../simulation/pool.ts';
import type { Paint } from '../output.ts';
import { formatCount, progressBar } from '../render/text.ts';
import { computeSpeedup, formatFactor, type RunTally } from './results.ts';

const barWidth = 24;

interface ActiveRun {
  readonly durationMs: number;
  progress: SimulationUpdate;
}

export class SimulationProgress {
  readonly #totalRuns: number;
  readonly #tally: RunTally;
  readonly #activeRuns = new Map<number, ActiveRun>();

  /** @param tally totals of the finished runs */
  constructor(runs: number, tally: RunTally) {
    this.#totalRuns = runs;
    this.#tally = tally;
  }

  begin(seed: number, durationMs: number): void {
    this.#activeRuns.set(seed, { durationMs, progress: { virtualMs: 0 } });
  }

  update(seed: number, progress: SimulationUpdate): void {
    const run = this.#activeRuns.get(seed);
    if (run !== undefined) run.progress = progress;
  }

  end(seed: number): void {
    this.#activeRuns.delete(seed);
  }

  /** The failed runs whose scenarios are still being shrunk to a minimal failing case. */
  get shrinkingRuns(): readonly (readonly [seed: number, outcome: SimulationOutcome])[] {
    return [...this.#activeRuns].flatMap(([seed, { progress }]) =>
      progress.failed === undefined ? [] : [[seed, progress.failed]],
    );
  }

  lines(realMs: number, paint: Paint): readonly string[] {
    const { runs, violations, virtualMs } = this.#tally;
    const activeRuns = [...this.#activeRuns.values()];
    const activeRunProgress = activeRuns.reduce(
      (sum, { durationMs, progress }) => sum + Math.min(1, progress.virtualMs / durationMs),
      0,
    );
    const totalVirtualMs = activeRuns.reduce((sum, { progress }) => sum + progress.virtualMs, virtualMs);
    const violationCount = this.shrinkingRuns.reduce(
      (sum, [, { result }]) => sum + result.violations.length,
      violations,
    );
    const violationsText = paint(violationCount > 0 ? 'red' : 'green', formatCount(violationCount, 'violation'));
    const bar = progressBar((runs + activeRunProgress) / this.#totalRuns, barWidth);
    const line = `${bar}  ${runs} of ${formatCount(this.#totalRuns, 'run')}  ${formatFactor(computeSpeedup(totalVirtualMs, realMs))} real time  ${violationsText}`;
    return [line, ...[...this.#activeRuns].flatMap(([seed, { progress }]) => shrinkingLine(seed, progress, paint))];
  }
}

const shrinkingLine = (seed: number, { failed: failedOutcome }: SimulationUpdate, paint: Paint): readonly string[] => {
  if (failedOutcome === undefined) return [];
  const faultCount = (failedOutcome.shortest ?? failedOutcome.result.scenario).faults.length;
  const heading = paint('red', `seed ${seed} violated an invariant`);
  return [`${heading}; shrinking the scenario: ${formatCount(faultCount, 'fault')} left`];
};
