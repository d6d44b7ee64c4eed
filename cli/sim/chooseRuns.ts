/** Turns the options of `isochron sim` into the seeds and scenarios to run. */
import { resolve } from 'node:path';
import { UsageError } from '../../cluster/errors.ts';
import { readJson, withFileErrors } from '../../cluster/files/read.ts';
import { drawScenario } from '../../simulation/fuzz.ts';
import { parseScenario, type Scenario } from '../../simulation/scenario.ts';
import { scenarioNamed } from '../../simulation/scenarios.ts';
import type { Arguments } from '../arguments.ts';
import type { Context } from '../context.ts';
import { randomRunsDefault } from '../manifest/defaults.ts';

/** @throws UsageError, FileError naming the invalid field, ScenarioError */
export const chooseRuns = (args: Arguments<'sim'>, { random, cwd }: Pick<Context, 'random' | 'cwd'>): ChosenRuns => {
  const overrides = scenarioOverrides(args);
  const requestedScenario = args.scenario;
  const runs = args.runs ?? (requestedScenario === undefined ? randomRunsDefault : 1);
  const randomSeed = Math.floor(random.fraction() * randomSeedMax);
  const reproductionArgs = (seed: number) => buildReproductionArgs(args, seed);
  if (requestedScenario !== undefined && isScenarioFile(requestedScenario)) {
    const scenario = withFileErrors(requestedScenario, () =>
      parseScenario(withOverrides(readJson(resolve(cwd, requestedScenario)), overrides)),
    );
    const firstSeed = args.seed ?? scenario.seed;
    return { firstSeed, runs, reproductionArgs, scenarioForSeed: (seed) => ({ ...scenario, seed }) };
  }
  const firstSeed = args.seed ?? randomSeed;
  if (requestedScenario === undefined)
    return { firstSeed, runs, reproductionArgs, scenarioForSeed: (seed) => drawScenario(seed, overrides) };
  // Build the scenario once, so that an unknown or invalid one fails here rather than in the first run.
  scenarioNamed(requestedScenario, overrides);
  return {
    firstSeed,
    runs,
    reproductionArgs,
    scenarioForSeed: (seed) => scenarioNamed(requestedScenario, { ...overrides, seed }),
  };
};

export interface ChosenRuns {
  readonly firstSeed: number;
  readonly runs: number;
  /**
   * Builds the scenario for one run.
   * @throws ScenarioError
   */
  readonly scenarioForSeed: (seed: number) => Scenario;
  /** Returns the arguments of the command that reproduces one run. */
  readonly reproductionArgs: (seed: number) => readonly string[];
}

/** The upper bound for random seeds, which keeps them short. */
const randomSeedMax = 1_000_000;
const hourMs = 3_600_000;
const minuteMs = 60_000;

/** Options that override fields of the scenario. */
type Overrides = Partial<Pick<Scenario, 'validators' | 'devices' | 'durationMs' | 'preset'>>;

const scenarioOverrides = (args: Arguments<'sim'>): Overrides => {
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
const isScenarioFile = (text: string): boolean => text.endsWith('.json') || text.includes('/') || text.includes('\\');

/** Applies the overrides. A non-object is returned unchanged, so that `parseScenario` rejects it. */
const withOverrides = (json: unknown, overrides: Overrides): unknown =>
  typeof json === 'object' && json !== null && !Array.isArray(json) ? { ...json, ...overrides } : json;

/** The options that affect a run's result. Others, such as `--jobs`, are left out of the reproduction command. */
const reproductionOptionNames = ['scenario', 'hours', 'minutes', 'validators', 'devices', 'preset', 'actors'] as const;

const buildReproductionArgs = (args: Arguments<'sim'>, seed: number): readonly string[] => {
  const options = reproductionOptionNames.flatMap((name) => {
    const value = args[name];
    return value === undefined ? [] : [`--${name}`, String(value)];
  });
  return ['sim', ...options, '--seed', String(seed), ...(args.scenario === undefined ? ['--runs', '1'] : [])];
};
