/**
 * Compares systems in one run. Each check uses the median of ratios between figures of the same round. A system that is
 * not installed is reported as not measured.
 */
import { checkThreshold, type Figure, median, type PartResult, type ThresholdCheck } from '../report.ts';
import type { Plan, TrialResults, WorkloadSize } from './plan.ts';
import { runTrials, type Trial } from './trials.ts';

export interface Contestant {
  /** Returns the reason why the system cannot run on this machine, if there is one. */
  readonly whyUnavailable?: () => string | undefined;
  readonly isOffline?: boolean;
  readonly run: (directory: string, size: WorkloadSize) => Promise<TrialResults>;
}

/** A performance target: a limit on the ratio between a measurement and its best baseline. */
export interface Target {
  readonly name: string;
  readonly baselines: readonly string[];
  readonly op: ThresholdCheck['op'];
  readonly limit: ThresholdCheck['limit'];
}

/** Checks a target against the strongest baseline that was measured, and names that baseline in the result. */
const checkTarget = (
  figures: Readonly<Record<string, Figure>>,
  { name, baselines, op, limit }: Target,
): ThresholdCheck | undefined => {
  const candidates = baselines.flatMap((baseline) => {
    const isochronFigure = figures[name];
    const baselineFigure = figures[baseline];
    if (isochronFigure === undefined || baselineFigure === undefined) return [];
    const ratio = median(isochronFigure.samples.map((value, round) => value / baselineFigure.samples[round]!));
    return [checkThreshold(`${name} / ${baseline}`, ratio, '×', op, limit)];
  });
  return candidates.sort((a, b) => (op === '>=' ? a.value - b.value : b.value - a.value))[0];
};

export const compareContestants = async (
  part: Trial['part'],
  contestants: Readonly<Record<string, Contestant>>,
  targets: readonly Target[],
  plan: Plan,
): Promise<PartResult> => {
  const notMeasured: Record<string, string> = {};
  for (const [system, { whyUnavailable }] of Object.entries(contestants)) {
    const reason = whyUnavailable?.();
    if (reason !== undefined) notMeasured[system] = reason;
  }
  const trials = Object.entries(contestants)
    .filter(([system]) => !(system in notMeasured))
    .map(([system, { isOffline = false }]) => ({ part, system, isOffline }));
  const figures = await runTrials(trials, plan.size.rounds, plan);
  const bars: ThresholdCheck[] = [];
  for (const target of targets) {
    const { name, baselines } = target;
    const ratioCheck = checkTarget(figures, target);
    if (ratioCheck !== undefined) bars.push(ratioCheck);
    else notMeasured[`${name} / ${baselines.join(' or ')}`] = 'one side of the ratio is missing';
  }
  return { figures, bars, notMeasured };
};
