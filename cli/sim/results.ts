/** Pure functions that format the results of `sim` as text and JSON: failed runs, totals and scenarios. */
import { commandText } from '../../cluster/commandText.ts';
import type { RunResult } from '../../simulation/run.ts';
import { type Fault, parseScenario, type Scenario } from '../../simulation/scenario.ts';
import type { Violation } from '../../simulation/watch.ts';
import type { Paint } from '../output.ts';
import { type TableColumn, tableLines } from '../render/table.ts';
import { formatCount, plain } from '../render/text.ts';
import { formatDuration, formatSimulationTime } from '../times.ts';

export interface CompletedRun {
  readonly result: RunResult;
  /** For a failed run, the smallest scenario that shrinking found to still fail. */
  readonly shortest?: Scenario | undefined;
  /** The arguments of the command that reproduces the run. */
  readonly reproductionArgs: readonly string[];
}

/** Totals across runs. Only sums are stored, so memory does not grow with the number of runs. */
export class RunTally {
  runs = 0;
  failedRuns = 0;
  virtualMs = 0;
  elections = 0;
  violations = 0;
  readonly violationsByInvariant = new Map<string, number>();

  add({ violations, virtualMs, elections }: RunResult): void {
    this.runs += 1;
    this.failedRuns += violations.length > 0 ? 1 : 0;
    this.virtualMs += virtualMs;
    this.elections += elections;
    this.violations += violations.length;
    for (const { promise: invariant } of violations)
      this.violationsByInvariant.set(invariant, (this.violationsByInvariant.get(invariant) ?? 0) + 1);
  }
}

export const runToJson = ({ result, shortest: shrunkScenario, reproductionArgs }: CompletedRun): object => {
  const { scenario, virtualMs, entries, elections, epoch, traceHash, violations } = result;
  const measurements = { virtualMs, entries, elections, epoch, traceHash, violations };
  const shrunkScenarioField = shrunkScenario === undefined ? {} : { shortest: withoutScenarioDefaults(shrunkScenario) };
  return {
    run: {
      seed: scenario.seed,
      scenario: scenario.name,
      ...measurements,
      ...shrunkScenarioField,
      again: commandText(reproductionArgs),
    },
  };
};

/** Maximum number of violations shown per run. A broken cluster often violates the same invariant many times. */
const violationsShownMax = 5;

/** Formats a violation. The invariant is named only if it differs from the one in the title. */
const violationLine = (
  { atMs, node, promise: invariant, what: description }: Violation,
  headingInvariant: string,
): string => {
  const nodePrefix = node === '*' ? '' : `${plain(node)}: `;
  const invariantSuffix = invariant === headingInvariant ? '' : ` (${invariant})`;
  return `  ${formatSimulationTime(atMs)}  ${nodePrefix}${plain(description)}${invariantSuffix}`;
};

/** Describes a failed run: its violations, the command that reproduces it, and the shortest failing scenario. */
export const failureLines = (
  { result, shortest: shrunkScenario, reproductionArgs }: CompletedRun,
  paint: Paint,
): readonly string[] => {
  const { scenario, violations } = result;
  const omittedCount = violations.length - violationsShownMax;
  const invariant = violations[0]?.promise ?? '';
  return [
    paint('red', `seed ${scenario.seed} violated an invariant: ${invariant}`),
    ...violations.slice(0, violationsShownMax).map((violation) => violationLine(violation, invariant)),
    ...(omittedCount > 0 ? [`  … ${omittedCount} more`] : []),
    `scenario  ${plain(scenarioLine(scenario))}`,
    `reproduce ${commandText(reproductionArgs)}`,
    ...(shrunkScenario === undefined
      ? []
      : [`shortest  ${plain(scenarioLine(shrunkScenario))}`, paint('dim', scenarioJson(shrunkScenario))]),
    '',
  ];
};

interface RunSummary {
  readonly tally: RunTally;
  readonly firstSeed: number;

  readonly requestedRuns: number;
  /** The elapsed real time. */
  readonly realMs: number;
}

/** Returns the ratio of virtual time to real time. */
export const computeSpeedup = (virtualMs: number, realMs: number): number =>
  Math.round(virtualMs / Math.max(1, realMs));

export const summaryToJson = ({ tally, firstSeed, realMs }: RunSummary): object => {
  const { runs, failedRuns, virtualMs, elections, violationsByInvariant } = tally;
  const violations = Object.fromEntries(sortedByName(violationsByInvariant));
  const speed = computeSpeedup(virtualMs, realMs);
  return {
    summary: {
      runs,
      failed: failedRuns,
      firstSeed,
      virtualMs,
      realMs: Math.round(realMs),
      speed,
      elections,
      violations,
    },
  };
};

/** Sorts by name, so that the order does not depend on which thread finished first. */
const sortedByName = (violationsByInvariant: ReadonlyMap<string, number>): readonly (readonly [string, number])[] =>
  [...violationsByInvariant].sort(([a], [b]) => (a < b ? -1 : 1));

interface SummaryRow {
  readonly label: string;
  readonly value: string;
}

const summaryColumns: readonly TableColumn<SummaryRow>[] = [
  { title: 'RUNS', text: ({ label }) => label },
  { title: '', text: ({ value }) => value },
];

/** Formats a factor such as `1 412×`, with digits in groups of three. */
export const formatFactor = (factor: number): string => `${String(factor).replace(/\B(?=(\d{3})+$)/g, ' ')}×`;

export const summaryLines = (
  { tally, firstSeed, requestedRuns, realMs }: RunSummary,
  paint: Paint,
): readonly string[] => {
  const { runs, failedRuns, virtualMs, elections, violationsByInvariant } = tally;
  const seeds = requestedRuns === 1 ? `seed ${firstSeed}` : `from seed ${firstSeed}`;
  const runsText =
    runs === requestedRuns ? formatCount(runs, 'run') : `${runs} of ${formatCount(requestedRuns, 'run')}`;
  const rows: SummaryRow[] = [
    { label: 'virtual time', value: `${formatDuration(virtualMs)} in ${formatDuration(realMs)}` },
    { label: 'speed', value: runs === 0 ? '-' : `${formatFactor(computeSpeedup(virtualMs, realMs))} real time` },
    { label: 'elections', value: String(elections) },
    { label: 'failed', value: failedRuns === 0 ? 'none' : formatCount(failedRuns, 'run') },
    ...sortedByName(violationsByInvariant).map(
      ([invariant, occurrences]): SummaryRow => ({ label: 'violated', value: `${occurrences}× ${invariant}` }),
    ),
  ];
  const [, ...body] = tableLines(summaryColumns, rows, { paint });
  const successText = runs === 0 ? 'no run has finished' : 'all invariants held';
  const successColour = runs === 0 ? 'yellow' : 'green';
  const verdict = failedRuns === 0 ? paint(successColour, successText) : paint('red', 'invariants were violated');
  return [paint('bold', `${runsText}, ${seeds}: `) + verdict, ...body.map((line) => `  ${line}`)];
};

// ── Scenarios ───────────────────────────────────────────────────────────────

/** Formats a scenario as `split: 2 validators, 1 device, field, 10m00s, 4 faults`. */
export const scenarioLine = ({ name, validators, devices, preset, durationMs, faults }: Scenario): string =>
  `${name}: ${[
    formatCount(validators, 'validator'),
    formatCount(devices, 'device'),
    preset,
    formatDuration(durationMs),
    formatCount(faults.length, 'fault'),
  ].join(', ')}`;

/** Returns the scenario without its default values. The seed, node counts and duration are always included. */
const withoutScenarioDefaults = (scenario: Scenario): object => {
  const { seed, validators, devices, durationMs } = scenario;
  const defaults: Record<string, unknown> = parseScenario({ durationMs });
  const nonDefaultEntries = Object.entries(scenario).filter(
    ([key, value]) => JSON.stringify(value) !== JSON.stringify(defaults[key]),
  );
  const { name, preset, faults, ...otherFields } = Object.fromEntries(nonDefaultEntries) as Partial<Scenario>;
  const leadingFields = { ...(name === undefined ? {} : { name }), seed, ...(preset === undefined ? {} : { preset }) };
  return {
    ...leadingFields,
    validators,
    devices,
    durationMs,
    ...otherFields,
    ...(faults === undefined ? {} : { faults }),
  };
};

/** Formats a scenario as JSON with one line per field and per fault. */
export const scenarioJson = (scenario: Scenario): string => {
  const lines = Object.entries(withoutScenarioDefaults(scenario)).map(([key, value]) => {
    const text = key === 'faults' ? faultLines(value as readonly Fault[]) : JSON.stringify(value);
    return `  ${JSON.stringify(key)}: ${text}`;
  });
  return `{\n${lines.join(',\n')}\n}`;
};

const faultLines = (faults: readonly Fault[]): string =>
  `[\n${faults.map((fault) => `    ${JSON.stringify(fault)}`).join(',\n')}\n  ]`;
