/** Runs the model of the membership planner with many seeds. */
import { expect, test } from 'vitest';
import { runPlannerModel } from '../support/cluster/plannerModel.ts';
import { scaled } from './scale.ts';

const seedCount = scaled(2_000);

test(`the planner follows its rules in ${seedCount} sequences of changes`, async () => {
  const counts: Record<string, number> = {};
  for (let seed = 1; seed <= seedCount; seed++)
    for (const outcome of await runPlannerModel(seed)) counts[outcome] = (counts[outcome] ?? 0) + 1;
  process.stdout.write(`${JSON.stringify(counts)}\n`);
  expect(counts.edit).toBeGreaterThan(seedCount);
});
