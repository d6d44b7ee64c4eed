/**
 * Checks the cluster invariants over many seeded simulations. A failing run can be reproduced from its seed.
 */
import { availableParallelism } from 'node:os';
import { expect, onTestFinished, test } from 'vitest';
import { drawScenario } from '../../simulation/fuzz.ts';
import { type Fault, parseScenario, runScenario, type Scenario } from '../../simulation/index.ts';
import { SimulationPool } from '../../simulation/pool.ts';
import { nodesOf } from '../../simulation/scenario.ts';
import { runWithApplication } from '../support/cluster/simulatedApplication.ts';
import { scaled } from './scale.ts';

const first = Number(process.env.ISOCHRON_SEED ?? 1_000_000);

/** Runs the scenarios on all cores, and returns the seed, invariant and observation for each failing run. */
const broken = async (scenarios: Iterable<Scenario>): Promise<readonly string[]> => {
  const pool = new SimulationPool(availableParallelism());
  const found: string[] = [];
  const run = async (scenario: Scenario): Promise<void> => {
    const { result } = await pool.run({ type: 'run', scenario, shrink: false });
    for (const { promise, what, node } of result.violations.slice(0, 1)) {
      const line = `${scenario.seed}: ${promise}: ${node} ${what}`;
      found.push(line);
      // Failures are printed immediately, because the remaining runs take a long time.
      process.stderr.write(`${line}\n`);
    }
  };
  onTestFinished(() => pool.close());
  const waiting: Promise<void>[] = [];
  for (const scenario of scenarios) waiting.push(run(scenario));
  await Promise.all(waiting);
  return found;
};

const seeds = function* (count: number, scenarioOf: (seed: number) => Scenario): Generator<Scenario> {
  for (let i = 0; i < count; i++) yield scenarioOf(first + i);
};

const runCount = Number(process.env.ISOCHRON_RUNS ?? scaled(20));

test(`${runCount} six-minute runs with random faults violate no invariant (seeds from ${first})`, async () => {
  expect(await broken(seeds(runCount, (seed) => drawScenario(seed)))).toEqual([]);
});

const partitionCount = runCount;
const partitionsPerRun = 20;

test(`${partitionCount} random partitions never produce two leaders in one term (seeds from ${first})`, async () => {
  const options = { faults: ['partition', 'oneWay'], count: partitionsPerRun } as const;
  expect(await broken(seeds(partitionCount / partitionsPerRun, (seed) => drawScenario(seed, options)))).toEqual([]);
});

const hourMs = 3_600_000;
const stallEveryMs = 1_700;

/** Builds a scenario with repeated, overlapping two-second event loop stalls on all nodes. */
const stalling = (seed: number): Scenario => {
  const scenario = parseScenario({ name: 'stalls', seed, validators: 3, devices: 2, durationMs: hourMs });
  const nodes = nodesOf(scenario);
  const faults = Array.from({ length: Math.floor(hourMs / stallEveryMs) - 60 }, (_, i): Fault => {
    const node = nodes[(i * 7 + seed) % nodes.length] ?? '';
    return { type: 'stall', atMs: 60_000 + i * stallEveryMs, node, forMs: 2_000 };
  });
  return { ...scenario, faults };
};

test('hours of two-second event loop stalls cause no failover', async () => {
  for (const scenario of seeds(scaled(1), stalling)) {
    const { elections, violations } = await runScenario(scenario);
    expect({ seed: scenario.seed, elections, violations }).toEqual({
      seed: scenario.seed,
      elections: 1,
      violations: [],
    });
  }
});

const fieldRunCount = Math.ceil(runCount / 10);

test(`${fieldRunCount} runs with field faults and an application violate no invariant (seeds from ${first})`, async () => {
  const faults = ['powerCut', 'powerCut', 'brokenLink', 'fullDisk', 'diskLoss'] as const;
  for (const scenario of seeds(fieldRunCount, (seed) =>
    drawScenario(seed, { faults, preset: 'lab', durationMs: 60_000 }),
  ))
    expect((await runWithApplication(scenario)).violations, `seed ${scenario.seed}`).toEqual([]);
});
