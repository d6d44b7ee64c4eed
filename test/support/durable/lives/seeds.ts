/** Runs the scenario of a seed, and shortens it if it fails. */
import type { StorageKind } from '../deployment.ts';
import { runScenario } from './driver.ts';
import { runScenarioAtLimits } from './limits/driver.ts';
import { scenarioOf as scenarioAtLimitsOf } from './limits/scenario.ts';
import { scenarioOf, shrink } from './scenario.ts';

/** Returns an empty text if the run fits the model, and otherwise a short scenario that can become a test. */
const check = async <Scenario extends { readonly steps: readonly { readonly thenMs: number }[] }>(
  run: (kind: StorageKind, scenario: Scenario) => Promise<readonly string[]>,
  kind: StorageKind,
  scenario: Scenario,
): Promise<string> => {
  if ((await run(kind, scenario)).length === 0) return '';
  const shortest = await shrink(scenario, async (one) => (await run(kind, one)).length > 0);
  const { steps, ...settings } = shortest;
  const lines = steps.map((step) => `  ${JSON.stringify(step)},\n`).join('');
  const call = `${run.name}('${kind}', { ...${JSON.stringify(settings)}, steps: [\n${lines}] })`;
  return [call, ...(await run(kind, shortest))].join('\n');
};

export const checkSeed = (kind: StorageKind, seed: number): Promise<string> =>
  check(runScenario, kind, scenarioOf(seed));

export const checkSeedAtLimits = (kind: StorageKind, seed: number): Promise<string> =>
  check(runScenarioAtLimits, kind, scenarioAtLimitsOf(seed));
