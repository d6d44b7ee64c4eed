/** Tracks the running simulations and renders their progress bar. */

import type { SimulationOutcome, SimulationUpdate } from '../../simulation/pool.ts';
import type { Paint } from '../output.ts';
import { count, progressBar } from '../render/text.ts';
import { formatFactor, type RunTally, speedupOf } from './results.ts';

const barWidth = 24;

interface ActiveRun {
  readonly durationMs: number;
  progress: SimulationUpdate;
}

export class SimulationProgress {
  readonly #runs: number;
  readonly #tally: RunTally;
  readonly #active = new Map<number, ActiveRun>();

  /** @param tally totals of the finished runs */
  constructor(runs: number, tally: RunTally) {
    this.#runs = runs;
    this.#tally = tally;
  }

  begin(seed: number, durationMs: number): void {
    this.#active.set(seed, { durationMs, progress: { virtualMs: 0 } });
  }

  update(seed: number, progress: SimulationUpdate): void {
    const run = this.#active.get(seed);
    if (run !== undefined) run.progress = progress;
  }

  end(seed: number): void {
    this.#active.delete(seed);
  }

  /** Runs that have failed and are still being shrunk. */
  get failed(): readonly (readonly [seed: number, outcome: SimulationOutcome])[] {
    return [...this.#active].flatMap(([seed, { progress }]) =>
      progress.failed === undefined ? [] : [[seed, progress.failed]],
    );
  }

  lines(realMs: number, paint: Paint): readonly string[] {
    const { runs, violations, virtualMs } = this.#tally;
    const activeRuns = [...this.#active.values()];
    const partialRuns = activeRuns.reduce(
      (sum, { durationMs, progress }) => sum + Math.min(1, progress.virtualMs / durationMs),
      0,
    );
    const totalVirtualMs = activeRuns.reduce((sum, { progress }) => sum + progress.virtualMs, virtualMs);
    const violationCount = this.failed.reduce((sum, [, { result }]) => sum + result.violations.length, violations);
    const violationsText = paint(violationCount > 0 ? 'red' : 'green', count(violationCount, 'violation'));
    const bar = progressBar((runs + partialRuns) / this.#runs, barWidth);
    const line = `${bar}  ${runs} of ${count(this.#runs, 'run')}  ${formatFactor(speedupOf(totalVirtualMs, realMs))} real time  ${violationsText}`;
    return [line, ...[...this.#active].flatMap(([seed, { progress }]) => shrinkingLine(seed, progress, paint))];
  }
}

const shrinkingLine = (seed: number, { failed }: SimulationUpdate, paint: Paint): readonly string[] => {
  if (failed === undefined) return [];
  const faultCount = (failed.shortest ?? failed.result.scenario).faults.length;
  const heading = paint('red', `seed ${seed} violated an invariant`);
  return [`${heading}; shrinking the scenario: ${count(faultCount, 'fault')} left`];
};
