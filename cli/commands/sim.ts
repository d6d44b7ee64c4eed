/** `isochron sim` simulates clusters in virtual time and reports invariant violations. */

import { mkdtempSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { commandText } from '../../cluster/commandText.ts';
import { UsageError } from '../../cluster/errors.ts';
import { readJson, withFileErrors } from '../../cluster/files/read.ts';
import { version } from '../../runtime/version.ts';
import { drawScenario } from '../../simulation/fuzz.ts';
import { type News, type Outcome, SimulationPool } from '../../simulation/pool.ts';
import { parseScenario, type Scenario } from '../../simulation/scenario.ts';
import { namedScenarios, scenarioNamed } from '../../simulation/scenarios.ts';
import { every } from '../../timing/waiting.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../command.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { randomRunsDefault } from '../manifest/defaults.ts';
import type { Paint } from '../output.ts';
import { wrappedTableLines } from '../render/table.ts';
import { count, progressBar } from '../render/text.ts';
import {
  type CompletedRun,
  failureLines,
  formatFactor,
  RunTally,
  runToJson,
  scenarioJson,
  speedupOf,
  summaryLines,
  summaryToJson,
} from '../sim/results.ts';
import { inlineScreen, type Screen } from '../terminal.ts';

const drawIntervalMs = 250;

export type ScenarioRunner = Pick<SimulationPool, 'run' | 'close'>;

export const run = async (
  context: Context,
  args: Arguments<'sim'>,
  createPool: (threads: number) => ScenarioRunner = (threads) => new SimulationPool(threads),
): Promise<ExitCode | undefined> => {
  if (args.list) return list(context);
  return new Simulations(context, args, createPool).run();
};

const list = ({ output }: Context): undefined => {
  const scenarios = namedScenarios.map(({ name, shows }) => ({ name, shows }));
  const columns = [
    { title: 'NAME', text: ({ name }: { readonly name: string }) => name },
    { title: 'DESCRIPTION', text: ({ shows }: { readonly shows: string }) => shows },
  ];
  output.result({ scenarios }, () => wrappedTableLines(columns, scenarios, output).join('\n'));
};

/** Returns the file for a failure's trace if `--trace` was not given. */
const defaultTraceFile = ({ result }: CompletedRun): string =>
  join(mkdtempSync(join(tmpdir(), 'isochron-sim-')), `${result.scenario.seed}.trace`);

class Simulations {
  readonly #context: Context;
  readonly #args: Arguments<'sim'>;
  readonly #chosenRuns: ChosenRuns;
  readonly #pool: ScenarioRunner;
  readonly #jobs: number;
  readonly #tally = new RunTally();
  readonly #progress: SimulationProgress;
  readonly #startMs: number;
  readonly #redrawAbort = new AbortController();
  #screen: Screen | undefined;
  /** Finished runs that are buffered until all lower seeds have finished, because results are printed in seed order. */
  readonly #finishedEarly = new Map<number, CompletedRun>();
  #firstFailed: CompletedRun | undefined;
  #startedCount = 0;
  #shownCount = 0;
  #hasEnded = false;

  /** @throws the errors of `chooseRuns` */
  constructor(context: Context, args: Arguments<'sim'>, createPool: (threads: number) => ScenarioRunner) {
    this.#context = context;
    this.#args = args;
    this.#chosenRuns = chooseRuns(args, context);
    this.#jobs = Math.min(args.jobs ?? availableParallelism(), this.#chosenRuns.runs);
    this.#pool = createPool(this.#jobs);
    this.#progress = new SimulationProgress(this.#chosenRuns.runs, this.#tally);
    this.#startMs = context.clock.elapsed();
  }

  async run(): Promise<ExitCode> {
    const { clock, output } = this.#context;
    this.#context.onExit(() => this.#end());
    if (output.interactive) {
      this.#screen = inlineScreen(output);
      this.#draw();
      every(clock, drawIntervalMs, () => this.#draw(), this.#redrawAbort.signal);
    }
    await Promise.all(Array.from({ length: this.#jobs }, () => this.#runWorker()));
    await this.#writeFiles();
    await this.#end();
    return this.#tally.failed === 0 ? exitCodes.ok : exitCodes.failure;
  }

  /** Runs one seed after another until none is left. */
  async #runWorker(): Promise<void> {
    const { firstSeed, runs, scenarioOf } = this.#chosenRuns;
    while (this.#startedCount < runs) {
      const seed = firstSeed + this.#startedCount++;
      const scenario = scenarioOf(seed);
      this.#progress.begin(seed, scenario.durationMs);
      const job = { type: 'run', scenario, shrink: !this.#args.noShrink } as const;
      const { result, shortest } = await this.#pool.run(job, (progress) => this.#progress.update(seed, progress));
      this.#finish(seed, { result, ...(shortest && { shortest }) });
      this.#showInOrder();
    }
  }

  #finish(seed: number, { result, shortest }: Outcome): void {
    this.#progress.end(seed);
    this.#tally.add(result);
    this.#finishedEarly.set(seed, { result, shortest, again: this.#chosenRuns.again(seed) });
  }

  #showInOrder(): void {
    for (;;) {
      const seed = this.#chosenRuns.firstSeed + this.#shownCount;
      const done = this.#finishedEarly.get(seed);
      if (done === undefined) return;
      this.#finishedEarly.delete(seed);
      this.#shownCount += 1;
      this.#show(done);
    }
  }

  #show(done: CompletedRun): void {
    const { output } = this.#context;
    const failed = done.result.violations.length > 0;
    if (failed) this.#firstFailed ??= done;
    if (output.json) output.result(runToJson(done), () => '');
    else if (failed && this.#screen === undefined)
      output.result(undefined, (paint) => failureLines(done, paint).join('\n'));
    else if (failed) this.#screen?.print(failureLines(done, output.paint));
  }

  /**
   * Writes the requested files. A failure's trace is always written.
   * @throws the system error if writing fails
   */
  async #writeFiles(): Promise<void> {
    const { cwd } = this.#context;
    const failed = this.#firstFailed;
    const out = this.#args.out;
    const file = this.#args.trace ?? (failed && defaultTraceFile(failed));
    const scenario = failed?.shortest ?? failed?.result.scenario;
    if (out !== undefined && scenario !== undefined) {
      writeFileSync(resolve(cwd, out), `${scenarioJson(scenario)}\n`);
      this.#printNote(`${out}: ${commandText(['sim', '--scenario', out])}`);
    }
    if (out !== undefined && scenario === undefined) this.#printNote(`all invariants held, so ${out} was not written`);
    if (file === undefined) return;
    const traced = scenario ?? this.#chosenRuns.scenarioOf(this.#chosenRuns.firstSeed);
    await this.#pool.run({ type: 'trace', scenario: traced, file: resolve(cwd, file), isochron: version });
    this.#printNote(`${file}: ${commandText(['replay', file])}`);
  }

  #printNote(text: string): void {
    if (this.#screen === undefined) this.#context.output.message(text);
    else if (!this.#context.output.quiet) this.#screen.print([text]);
  }

  #draw(): void {
    const { clock, output } = this.#context;
    this.#screen?.draw(this.#progress.lines(clock.elapsed() - this.#startMs, output.paint));
  }

  /** Shows the summary, even after an interruption. */
  async #end(): Promise<void> {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#redrawAbort.abort();
    for (const [seed, outcome] of this.#progress.failed) this.#finish(seed, outcome);
    for (const [seed, done] of [...this.#finishedEarly].sort(([a], [b]) => a - b))
      if (this.#finishedEarly.delete(seed)) this.#show(done);
    const { clock, output } = this.#context;
    this.#screen?.draw([]);
    this.#screen?.close();
    const { firstSeed, runs } = this.#chosenRuns;
    const summary = { tally: this.#tally, firstSeed, asked: runs, realMs: clock.elapsed() - this.#startMs };
    output.result(summaryToJson(summary), (paint) => summaryLines(summary, paint).join('\n'));
    await this.#pool.close();
  }
}

// ── Choosing scenarios ──────────────────────────────────────────────────────

/** @throws UsageError, FileError naming the invalid field, ScenarioError */
export const chooseRuns = (args: Arguments<'sim'>, { random, cwd }: Pick<Context, 'random' | 'cwd'>): ChosenRuns => {
  const overrides = overridesOf(args);
  const requestedScenario = args.scenario;
  const runs = args.runs ?? (requestedScenario === undefined ? randomRunsDefault : 1);
  const randomSeed = Math.floor(random.fraction() * randomSeedMax);
  const again = (seed: number) => reproductionArgs(args, seed);
  if (requestedScenario !== undefined && isFile(requestedScenario)) {
    const scenario = withFileErrors(requestedScenario, () =>
      parseScenario(withOverrides(readJson(resolve(cwd, requestedScenario)), overrides)),
    );
    const firstSeed = args.seed ?? scenario.seed;
    return { firstSeed, runs, again, scenarioOf: (seed) => ({ ...scenario, seed }) };
  }
  const firstSeed = args.seed ?? randomSeed;
  if (requestedScenario === undefined)
    return { firstSeed, runs, again, scenarioOf: (seed) => drawScenario(seed, overrides) };
  // An unknown or invalid scenario fails here rather than in the first run.
  scenarioNamed(requestedScenario, overrides);
  return { firstSeed, runs, again, scenarioOf: (seed) => scenarioNamed(requestedScenario, { ...overrides, seed }) };
};

export interface ChosenRuns {
  readonly firstSeed: number;
  readonly runs: number;
  /** @throws ScenarioError */
  readonly scenarioOf: (seed: number) => Scenario;
  /** Returns the arguments of the command that reproduces one run. */
  readonly again: (seed: number) => readonly string[];
}

/** The upper bound for random seeds, which keeps them short. */
const randomSeedMax = 1_000_000;
const hourMs = 3_600_000;
const minuteMs = 60_000;

/** Options that override fields of the scenario. */
type Overrides = Partial<Pick<Scenario, 'validators' | 'devices' | 'durationMs' | 'preset'>>;

const overridesOf = (args: Arguments<'sim'>): Overrides => {
  const { hours, minutes } = args;
  const durationMs = (hours ?? 0) * hourMs + (minutes ?? 0) * minuteMs;
  if ((hours !== undefined || minutes !== undefined) && durationMs === 0)
    throw new UsageError('--hours and --minutes must add up to more than 0');
  const { validators, devices, preset } = args;
  return {
    ...(validators === undefined ? {} : { validators }),
    ...(devices === undefined ? {} : { devices }),
    ...(durationMs === 0 ? {} : { durationMs }),
    ...(preset === undefined ? {} : { preset }),
  };
};

/** Returns whether `--scenario` refers to a file rather than a built-in scenario. */
const isFile = (text: string): boolean => text.endsWith('.json') || text.includes('/') || text.includes('\\');

/** Applies the overrides. A non-object is returned unchanged, so that `parseScenario` rejects it. */
const withOverrides = (json: unknown, overrides: Overrides): unknown =>
  typeof json === 'object' && json !== null && !Array.isArray(json) ? { ...json, ...overrides } : json;

/** The options that affect a run's result. Others, such as `--jobs`, are left out of the reproduction command. */
const reproducedOptions = ['scenario', 'hours', 'minutes', 'validators', 'devices', 'preset'] as const;

const reproductionArgs = (args: Arguments<'sim'>, seed: number): readonly string[] => {
  const options = reproducedOptions.flatMap((name) => {
    const value = args[name];
    return value === undefined ? [] : [`--${name}`, String(value)];
  });
  return ['sim', ...options, '--seed', String(seed), ...(args.scenario === undefined ? ['--runs', '1'] : [])];
};

// ── Progress ────────────────────────────────────────────────────────────────

const barWidth = 24;

interface ActiveRun {
  readonly durationMs: number;
  news: News;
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
    this.#active.set(seed, { durationMs, news: { virtualMs: 0 } });
  }

  update(seed: number, progress: News): void {
    const run = this.#active.get(seed);
    if (run !== undefined) run.news = progress;
  }

  end(seed: number): void {
    this.#active.delete(seed);
  }

  /** Runs that have failed and are still being shrunk. */
  get failed(): readonly (readonly [seed: number, outcome: Outcome])[] {
    return [...this.#active].flatMap(([seed, { news: progress }]) =>
      progress.failed === undefined ? [] : [[seed, progress.failed]],
    );
  }

  lines(realMs: number, paint: Paint): readonly string[] {
    const { runs, violations, virtualMs } = this.#tally;
    const active = [...this.#active.values()];
    const partial = active.reduce(
      (sum, { durationMs, news: progress }) => sum + Math.min(1, progress.virtualMs / durationMs),
      0,
    );
    const virtual = active.reduce((sum, { news: progress }) => sum + progress.virtualMs, virtualMs);
    const all = this.failed.reduce((sum, [, { result }]) => sum + result.violations.length, violations);
    const found = paint(all > 0 ? 'red' : 'green', count(all, 'violation'));
    const bar = progressBar((runs + partial) / this.#runs, barWidth);
    const line = `${bar}  ${runs} of ${count(this.#runs, 'run')}  ${formatFactor(speedupOf(virtual, realMs))} real time  ${found}`;
    return [line, ...[...this.#active].flatMap(([seed, { news: progress }]) => shrinkingLine(seed, progress, paint))];
  }
}

const shrinkingLine = (seed: number, { failed }: News, paint: Paint): readonly string[] => {
  if (failed === undefined) return [];
  const left = (failed.shortest ?? failed.result.scenario).faults.length;
  const violated = paint('red', `seed ${seed} violated an invariant`);
  return [`${violated}; shrinking the scenario: ${count(left, 'fault')} left`];
};
