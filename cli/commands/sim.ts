/** `isochron sim` simulates clusters in virtual time and reports invariant violations. */

import { mkdtempSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { commandText } from '../../cluster/commandText.ts';
import { version } from '../../runtime/version.ts';
import { type SimulationOutcome, SimulationPool } from '../../simulation/pool.ts';
import { namedScenarios } from '../../simulation/scenarios.ts';
import { every } from '../../timing/waiting.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { type ExitCode, exitCodes } from '../exitCodes.ts';
import { assertNotAnInput } from '../outputFile.ts';
import { wrappedTableLines } from '../render/table.ts';
import { resolveActorsModule } from '../sim/actorsModule.ts';
import { type ChosenRuns, chooseRuns } from '../sim/chooseRuns.ts';
import { SimulationProgress } from '../sim/progress.ts';
import {
  type CompletedRun,
  failureLines,
  RunTally,
  runToJson,
  scenarioJson,
  summaryLines,
  summaryToJson,
} from '../sim/results.ts';
import { inlineScreen, type Screen } from '../terminal.ts';

const drawIntervalMs = 250;

export type ScenarioRunner = Pick<SimulationPool, 'run' | 'close'>;

export const run = async (
  context: Context,
  args: Arguments<'sim'>,
  createPool: (threads: number, actorsUrl?: string) => ScenarioRunner = (...options) => new SimulationPool(...options),
): Promise<ExitCode | undefined> => {
  if (args.list) return listScenarios(context);
  assertNotAnInput(context.cwd, '--trace', args.trace, [args.scenario, args.actors]);
  // --out may replace the scenario file with its shrunk version.
  assertNotAnInput(context.cwd, '--out', args.out, [args.actors]);
  const actorsUrl = await resolveActorsModule(context.cwd, args.actors);
  return new SimulationBatch(context, args, (threads) => createPool(threads, actorsUrl)).run();
};

const listScenarios = ({ output }: Context): undefined => {
  const scenarios = namedScenarios.map(({ name, shows: description }) => ({ name, shows: description }));
  const columns = [
    { title: 'NAME', text: ({ name }: { readonly name: string }) => name },
    { title: 'DESCRIPTION', text: ({ shows: description }: { readonly shows: string }) => description },
  ];
  output.result({ scenarios }, () => wrappedTableLines(columns, scenarios, output).join('\n'));
};

/** Returns the file for a failure's trace if `--trace` was not given. */
const defaultTraceFile = ({ result }: CompletedRun): string =>
  join(mkdtempSync(join(tmpdir(), 'isochron-sim-')), `${result.scenario.seed}.trace`);

class SimulationBatch {
  readonly #context: Context;
  readonly #args: Arguments<'sim'>;
  readonly #chosenRuns: ChosenRuns;
  readonly #pool: ScenarioRunner;
  readonly #workerCount: number;
  readonly #tally = new RunTally();
  readonly #progress: SimulationProgress;
  readonly #startMs: number;
  readonly #redrawAbort = new AbortController();
  #screen: Screen | undefined;
  /** Finished runs that are buffered until all lower seeds have finished, because results are printed in seed order. */
  readonly #unprintedRuns = new Map<number, CompletedRun>();
  #firstFailedRun: CompletedRun | undefined;
  #startedCount = 0;
  #shownCount = 0;
  #hasEnded = false;

  /** @throws the errors of `chooseRuns` */
  constructor(context: Context, args: Arguments<'sim'>, createPool: (threads: number) => ScenarioRunner) {
    this.#context = context;
    this.#args = args;
    this.#chosenRuns = chooseRuns(args, context);
    this.#workerCount = Math.min(args.jobs ?? availableParallelism(), this.#chosenRuns.runs);
    this.#pool = createPool(this.#workerCount);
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
    await Promise.all(Array.from({ length: this.#workerCount }, () => this.#runWorker()));
    await this.#writeFiles();
    await this.#end();
    return this.#tally.failedRuns === 0 ? exitCodes.ok : exitCodes.failure;
  }

  /** Runs one seed after another until none is left. */
  async #runWorker(): Promise<void> {
    const { firstSeed, runs, scenarioForSeed } = this.#chosenRuns;
    while (this.#startedCount < runs) {
      const seed = firstSeed + this.#startedCount++;
      const scenario = scenarioForSeed(seed);
      this.#progress.begin(seed, scenario.durationMs);
      const job = { type: 'run', scenario, shrink: !this.#args.noShrink } as const;
      const { result, shortest: shrunkScenario } = await this.#pool.run(job, (progress) =>
        this.#progress.update(seed, progress),
      );
      this.#recordOutcome(seed, { result, ...(shrunkScenario && { shortest: shrunkScenario }) });
      this.#showInOrder();
    }
  }

  #recordOutcome(seed: number, { result, shortest: shrunkScenario }: SimulationOutcome): void {
    this.#progress.end(seed);
    this.#tally.add(result);
    this.#unprintedRuns.set(seed, {
      result,
      shortest: shrunkScenario,
      reproductionArgs: this.#chosenRuns.reproductionArgs(seed),
    });
  }

  #showInOrder(): void {
    for (;;) {
      const seed = this.#chosenRuns.firstSeed + this.#shownCount;
      const completedRun = this.#unprintedRuns.get(seed);
      if (completedRun === undefined) return;
      this.#unprintedRuns.delete(seed);
      this.#shownCount += 1;
      this.#printRun(completedRun);
    }
  }

  #printRun(completedRun: CompletedRun): void {
    const { output } = this.#context;
    const hasFailed = completedRun.result.violations.length > 0;
    if (hasFailed) this.#firstFailedRun ??= completedRun;
    if (output.json) output.result(runToJson(completedRun), () => '');
    else if (hasFailed && this.#screen === undefined)
      output.result(undefined, (paint) => failureLines(completedRun, paint).join('\n'));
    else if (hasFailed) this.#screen?.print(failureLines(completedRun, output.paint));
  }

  /**
   * Writes the requested files. A failure's trace is always written.
   * @throws the system error if writing fails
   */
  async #writeFiles(): Promise<void> {
    const { cwd } = this.#context;
    const failedRun = this.#firstFailedRun;
    const scenarioFile = this.#args.out;
    const traceFile = this.#args.trace ?? (failedRun && defaultTraceFile(failedRun));
    const scenario = failedRun?.shortest ?? failedRun?.result.scenario;
    if (scenarioFile !== undefined && scenario !== undefined) {
      writeFileSync(resolve(cwd, scenarioFile), `${scenarioJson(scenario)}\n`);
      const { actors } = this.#args;
      this.#printNote(
        `${scenarioFile}: ${commandText(['sim', '--scenario', scenarioFile, ...(actors ? ['--actors', actors] : [])])}`,
      );
    }
    if (scenarioFile !== undefined && scenario === undefined)
      this.#printNote(`all invariants held, so ${scenarioFile} was not written`);
    if (traceFile === undefined) return;
    const tracedScenario = scenario ?? this.#chosenRuns.scenarioForSeed(this.#chosenRuns.firstSeed);
    await this.#pool.run({ type: 'trace', scenario: tracedScenario, file: resolve(cwd, traceFile), isochron: version });
    this.#printNote(`${traceFile}: ${commandText(['replay', traceFile])}`);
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
    // An interruption can leave failed runs that were still being shrunk, and they belong in the summary too.
    for (const [seed, outcome] of this.#progress.shrinkingRuns) this.#recordOutcome(seed, outcome);
    for (const [seed, completedRun] of [...this.#unprintedRuns].sort(([a], [b]) => a - b))
      if (this.#unprintedRuns.delete(seed)) this.#printRun(completedRun);
    const { clock, output } = this.#context;
    this.#screen?.draw([]);
    this.#screen?.close();
    const { firstSeed, runs } = this.#chosenRuns;
    const summary = { tally: this.#tally, firstSeed, requestedRuns: runs, realMs: clock.elapsed() - this.#startMs };
    output.result(summaryToJson(summary), (paint) => summaryLines(summary, paint).join('\n'));
    await this.#pool.close();
  }
}
