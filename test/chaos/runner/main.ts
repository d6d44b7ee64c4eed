/**
 * `npm run chaos` injects random faults into a real cluster and checks its invariants (docs/contributing/chaos.md). It exits 0
 * if all held, 1 if one was violated, 2 for an invalid option, and 6 if the cluster could not be started.
 */
import { spawnSync } from 'node:child_process';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { type ExitCode, exitCodes } from '../../../cli/exitCodes.ts';
import { Output } from '../../../cli/output.ts';
import { type TableColumn, tableLines } from '../../../cli/render/table.ts';
import { formatCount, progressBar } from '../../../cli/render/text.ts';
import { cliMainFile } from '../../../cluster/commandText.ts';
import { errorText } from '../../../protocol/errors.ts';
import { createClock } from '../../../runtime/clock/clock.ts';
import { installCrashHandlers } from '../../../runtime/core/instance/strayErrors.ts';
import { createRandom } from '../../../runtime/world/random.ts';
import type { Violation } from '../../../simulation/watch.ts';
import { promtool } from '../../support/cluster/alertRules.ts';
import { ChaosError } from './cluster.ts';
import { chaosInvariants } from './invariants.ts';
import { type ChaosFault, type ChaosPlan, describeFault, generatePlan, hashPlan, type PlanOptions } from './plan.ts';
import { type ChaosEvent, type ChaosResult, runChaos } from './run.ts';
import type { Trend } from './soak/verdict.ts';
import { generateStory, parseStory, type Story } from './storyPlan.ts';

const usage =
  'usage: npm run -s chaos -- [--minutes M | --seconds S] [--seed N] [--validators N] [--devices N] [--preset lab|field] [--json] [--keep]\n       npm run -s chaos -- --hosts [--json]\n       npm run -s chaos -- --story STEP_COUNT|STORY [--seed N] [--from EARLIER_CHECKOUT]\n       npm run -s chaos -- --soak [--minutes M] [--json] [--keep]';

class UsageError extends Error {}

const options = {
  minutes: { type: 'string' },
  seconds: { type: 'string' },
  seed: { type: 'string' },
  validators: { type: 'string', default: '3' },
  devices: { type: 'string', default: '1' },
  preset: { type: 'string', default: 'lab' },
  json: { type: 'boolean', default: false },
  keep: { type: 'boolean', default: false },
  hosts: { type: 'boolean', default: false },
  soak: { type: 'boolean', default: false },
  story: { type: 'string' },
  from: { type: 'string' },
  help: { type: 'boolean', default: false },
} as const;

const minuteMs = 60_000;
const secondMs = 1_000;
const secondsMax = 7 * 24 * 3_600;
const membersMax = 16;
/** The upper bound for random seeds, which keeps them short enough to type. */
const randomSeedMax = 1_000_000;

const parseNumberOption = (name: string, text: string, min: number, max: number, isWhole = true): number => {
  const value = Number(text);
  const isValid = text.trim() !== '' && value >= min && value <= max && (!isWhole || Number.isSafeInteger(value));
  if (!isValid) throw new UsageError(`--${name}: expected a ${isWhole ? 'whole ' : ''}number from ${min} to ${max}`);
  return value;
};

const parse = (argv: readonly string[]) => {
  try {
    return parseArgs({ args: [...argv], options, strict: true }).values;
  } catch (error) {
    throw new UsageError(errorText(error));
  }
};

const parsePlanOptions = (values: ReturnType<typeof parse>): PlanOptions => {
  const { minutes, seconds, seed, validators, devices, preset } = values;
  if (minutes !== undefined && seconds !== undefined) throw new UsageError('expected --minutes or --seconds, not both');
  if (preset !== 'lab' && preset !== 'field') throw new UsageError("--preset: expected 'lab' or 'field'");
  const durationMs =
    seconds === undefined
      ? parseNumberOption('minutes', minutes ?? '1', 0.1, secondsMax / 60, false) * minuteMs
      : parseNumberOption('seconds', seconds, 5, secondsMax, false) * secondMs;
  return {
    seed:
      seed === undefined
        ? Math.floor(createRandom().fraction() * randomSeedMax)
        : parseNumberOption('seed', seed, 0, Number.MAX_SAFE_INTEGER),
    preset,
    validators: parseNumberOption('validators', validators, 1, membersMax),
    devices: parseNumberOption('devices', devices, 0, membersMax),
    durationMs,
  };
};

const parseStoryOption = (text: string): Story => {
  try {
    return parseStory(text);
  } catch (error) {
    throw new UsageError(`--story: ${errorText(error)}`);
  }
};

const requireHosts = async (): Promise<void> => {
  const { noHosts } = await import('../../support/cluster/hosts.ts');
  if (noHosts !== undefined) throw new ChaosError(`network namespaces cannot be created on this machine: ${noHosts}`);
};

const runStory = async (values: ReturnType<typeof parse>, output: Output, signal: AbortSignal): Promise<ExitCode> => {
  const { from, story: storyOption = '' } = values;
  const { seed } = parsePlanOptions(values);
  const text = /^\d+$/.test(storyOption) ? generateStory(seed, Number(storyOption)) : storyOption;
  const story = parseStoryOption(text);
  await requireHosts();
  const { playStory } = await import('./story.ts');
  const clock = createClock();
  output.message(`Reproduce with: npm run chaos -- --seed ${seed} --story '${text}'`);
  const onProgress = (line: string): void => output.message(`${timeText(clock.elapsed())}  ${line}`);
  const earlierMainFile = from && resolve(from, 'dist/cli/main.js');
  const claims = await playStory(story, { mainFile: cliMainFile, earlierMainFile, onProgress, seed, signal });
  output.result({ seed, story: text, claims }, () => `Nothing was lost, and ${formatCount(claims, 'claim')} held.`);
  return exitCodes.ok;
};

const runSoakTest = async (
  values: ReturnType<typeof parse>,
  output: Output,
  signal: AbortSignal,
): Promise<ExitCode> => {
  const { durationMs } = parsePlanOptions(values.seconds === undefined ? { minutes: '120', ...values } : values);
  await requireHosts();
  if (spawnSync(promtool, ['--version']).status !== 0)
    throw new ChaosError('promtool is not installed (Debian package prometheus)');
  const { runSoak } = await import('./soak/soak.ts');
  const clock = createClock();
  const onProgress = (line: string): void => output.message(`${timeText(clock.elapsed())}  ${line}`);
  const result = await runSoak({ clock, durationMs, keep: values.keep, onProgress, signal });
  output.result(result, (paint) =>
    [
      ...tableLines(trendColumns, result.trends, { paint }),
      '',
      ...result.violations.map((violation) => paint('red', `VIOLATION: ${violation}`)),
      `${formatCount(result.orders, 'order')}, ${formatCount(result.violations.length, 'violation')}.`,
    ].join('\n'),
  );
  return result.violations.length === 0 ? exitCodes.ok : exitCodes.failure;
};

const runChaosCommand = async (argv: readonly string[]): Promise<ExitCode> => {
  const values = parse(argv);
  const { stdout, stderr, env } = process;
  const output = new Output({ stdout, stderr, json: values.json, quiet: false, env });
  if (values.help) {
    output.write(`${usage}\n`);
    return exitCodes.ok;
  }
  const stop = new AbortController();
  for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(name, () => stop.abort());
  // When the reader closes the pipe (`… | head`), the run ends as with Ctrl-C.
  process.stdout.on('error', () => stop.abort());
  // After an unexpected error, the cluster is stopped before the error is reported.
  installCrashHandlers((error) => stop.abort(error));
  try {
    if (values.story !== undefined) return await runStory(values, output, stop.signal);
    if (values.soak) return await runSoakTest(values, output, stop.signal);
    if (values.hosts) {
      const { runOutages } = await import('./outages.ts');
      return (await runOutages(output, createClock(), stop.signal)) === 0 ? exitCodes.ok : exitCodes.failure;
    }
    const plan = generatePlan(parsePlanOptions(values));
    showPlan(output, plan, hashPlan(plan));
    const onEvent = showEvent(output, plan);
    const result = await runChaos(plan, { clock: createClock(), signal: stop.signal, onEvent, keep: values.keep });
    showResult(output, result, values.keep);
    return result.violations.length === 0 ? exitCodes.ok : exitCodes.failure;
  } catch (error) {
    if (!stop.signal.aborted) throw error;
    if (stop.signal.reason instanceof Error && stop.signal.reason.name !== 'AbortError') throw stop.signal.reason;
    output.message('Interrupted; nothing is left running.');
    return exitCodes.interrupted;
  }
};

const main = async (argv: readonly string[]): Promise<ExitCode> => {
  try {
    return await runChaosCommand(argv);
  } catch (error) {
    const isUsage = error instanceof UsageError;
    const isExpectedError = isUsage || error instanceof ChaosError;
    const stack = error instanceof Error ? error.stack : String(error);
    const text = isExpectedError ? error.message : stack;
    process.stderr.write(`chaos: ${text}\n${isUsage ? `${usage}\n` : ''}`);
    if (isUsage) return exitCodes.usage;
    return isExpectedError ? exitCodes.unavailable : exitCodes.failure;
  }
};

// ── Text and JSON output ────────────────────────────────────────────────────

const barWidth = 20;
const timeWidth = 7;
const percent = 100;

const timeText = (atMs: number): string => (atMs / 1_000).toFixed(1).padStart(timeWidth);

const reproductionCommand = ({ seed, preset, validators, devices, durationMs }: ChaosPlan): string =>
  `npm run chaos -- --seconds ${durationMs / 1_000} --seed ${seed} --validators ${validators} --devices ${devices} --preset ${preset}`;

const showPlan = (output: Output, plan: ChaosPlan, planHash: string): void => {
  const { seed, preset, validators, devices, durationMs, faults } = plan;
  const document = { type: 'plan', seed, planHash, preset, validators, devices, durationMs, faults };
  output.result(
    document,
    () =>
      `Plan ${planHash.slice(0, 16)} of seed ${seed}: ${faults.length} faults in ${durationMs / 1_000} s, on ${formatCount(validators, 'validator')}, ${formatCount(devices, 'device')} (${preset})`,
  );
};

const violationText = ({ promise, what, node, atMs }: Violation, seed: number): string =>
  `${timeText(atMs)}  VIOLATION: ${promise}: ${what} (${node}, ${(atMs / 1_000).toFixed(1)} s, seed ${seed})`;

type EventOf<T extends ChaosEvent['type']> = Extract<ChaosEvent, { readonly type: T }>;

const showFault = (output: Output, { atMs, event }: EventOf<'fault'>): void => {
  const { fault, phase, note } = event;
  const description = phase === 'begins' ? describeFault(fault) : `ended: ${describeFault(fault)}`;
  const line = `${timeText(atMs)}  ${description}${note === '' ? '' : ` (${note})`}`;
  output.result({ type: 'fault', atMs, phase, note, fault }, (paint) => paint(phase === 'ends' ? 'dim' : 'cyan', line));
};

const showProgress = (output: Output, event: EventOf<'progress'>, { durationMs, faults }: ChaosPlan): void => {
  const { atMs, begun, violations } = event;
  const fraction = Math.min(1, atMs / durationMs);
  const bar = `${progressBar(fraction, barWidth)} ${Math.floor(fraction * percent)} %`;
  const line = `${timeText(atMs)}  ${bar}, ${begun} of ${faults.length} faults, ${violations} violations`;
  output.result(event, (paint) => paint('dim', line));
};

const showEvent =
  (output: Output, plan: ChaosPlan): ((event: ChaosEvent) => void) =>
  (event) => {
    if (event.type === 'started') output.result(event, () => `The cluster is running in ${event.dir}`);
    else if (event.type === 'fault') showFault(output, event);
    else if (event.type === 'progress') showProgress(output, event, plan);
    else {
      const document = { ...event.violation, type: 'violation', seed: plan.seed };
      output.result(document, (paint) => paint('red', violationText(event.violation, plan.seed)));
    }
  };

const countByType = (faults: readonly ChaosFault[]): readonly (readonly [string, number])[] => {
  const counts = new Map<string, number>();
  for (const { type } of faults) counts.set(type, (counts.get(type) ?? 0) + 1);
  return [...counts].sort(([a], [b]) => a.localeCompare(b));
};

/** Returns each invariant with its number of violations. */
const violationCounts = ({ violations }: ChaosResult): readonly (readonly [string, number])[] => {
  const names = new Set([...chaosInvariants, ...violations].map(({ promise }) => promise));
  return [...names].map((name) => [name, violations.filter(({ promise }) => promise === name).length] as const);
};

const countColumns = (name: string, count: string): readonly TableColumn<readonly [string, number]>[] => [
  { title: name, text: ([label]) => label },
  { title: count, text: ([, times]) => String(times), align: 'right' },
];

const trendColumns: readonly TableColumn<Trend>[] = [
  { title: 'MEDIAN IN EACH QUARTER', text: ({ name }) => name },
  ...['FIRST', 'SECOND', 'THIRD', 'LAST'].map(
    (title, index): TableColumn<Trend> => ({
      title,
      text: ({ quarters }) => quarters[index]?.toFixed(1) ?? '',
      align: 'right',
    }),
  ),
];

const showResult = (output: Output, result: ChaosResult, shouldKeepFiles: boolean): void => {
  const { plan, violations, ...rest } = result;
  const { seed, durationMs, preset, validators, devices } = plan;
  const document = { type: 'summary', seed, durationMs, preset, validators, devices, ...rest, violations };
  output.result(document, (paint) => {
    const restarts = Object.entries(result.restarts).map(([name, times]) => `${name} ${times}`);
    return [
      '',
      ...tableLines(countColumns('FAULT', 'TIMES'), countByType(plan.faults), { paint }),
      '',
      ...tableLines(countColumns('INVARIANT', 'VIOLATIONS'), violationCounts(result), { paint }),
      '',
      `Observed: ${result.answers} replies, ${result.messages} messages, ${result.elections} elections, epoch ${result.epoch}; restarts: ${restarts.join(', ')}`,
      result.backAfterMs === null
        ? 'The cluster did not recover.'
        : `All nodes were healthy and in agreement ${(result.backAfterMs / 1_000).toFixed(1)} s after the end of the plan.`,
      ...violations.map((violation) => paint('red', violationText(violation, seed))),
      violations.length === 0 ? paint('green', 'All invariants held.') : `Reproduce with: ${reproductionCommand(plan)}`,
      ...(shouldKeepFiles || violations.length > 0 ? [`Logs: ${result.dir}/logs`] : []),
    ].join('\n');
  });
};

process.exitCode = await main(process.argv.slice(2));
