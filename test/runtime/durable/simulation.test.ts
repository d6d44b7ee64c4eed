/** A few seeds of the durable-actor simulation. `test/long/durableSimulation.test.ts` runs more. */
import { expect, test } from 'vitest';
import { simulateBugs } from '../../support/durable/simulation/bugs/simulate.ts';
import { simulateDeployments } from '../../support/durable/simulation/deployments/simulate.ts';
import { simulate } from '../../support/durable/simulation/simulate.ts';

const seeds = Array.from({ length: 24 }, (_, index) => index + 1);

const quickSeedCount = 1;

const expectSafeRun = async (seed: number): Promise<void> => {
  const { violations, acknowledged } = await simulate(seed);
  expect(violations).toEqual([]);
  expect(acknowledged).toBeGreaterThan(0);
};

const title = 'the bank stays safe under faults and recovers, with seed %i';
test.each(seeds.slice(0, quickSeedCount))(title, expectSafeRun);
test.each(seeds.slice(quickSeedCount))(title, { tags: 'slow' }, expectSafeRun);

test.each([
  ['a deletion from a full store after a clock jump does not make a retry take effect again', 171],
  ['a deletion does not overtake the retry of a commit that a full store has delayed', 926],
  ['a singleton whose lease expires during its claim runs again', 462],
])('%s', { tags: 'slow' }, (_, seed) => expectSafeRun(seed));

test('a seed determines the whole run', { tags: 'slow' }, async () => {
  const traceOf = async (): Promise<readonly string[]> => {
    const lines: string[] = [];
    await simulate(2, (line) => lines.push(line));
    return lines;
  };
  expect(await traceOf()).toEqual(await traceOf());
});

const bugsTitle = "a bug in an actor's code neither loses nor repeats work, with seed %i";
/** In these runs, the deadly event follows a duplicate, has been deferred, or precedes due schedules. */
const poisonSeeds = [71, 189, 1923];
test.each([...seeds, ...poisonSeeds])(bugsTitle, { tags: 'slow' }, async (seed) =>
  expect(await simulateBugs(seed)).toEqual([]),
);

const deploymentsTitle = 'deployments change nothing but timing, with seed %i';
const expectSameOutcome = async (seed: number) => expect(await simulateDeployments(seed)).toEqual([]);
test.each([2])(deploymentsTitle, expectSameOutcome);
test.each(seeds.filter((seed) => seed !== 2))(deploymentsTitle, { tags: 'slow' }, expectSameOutcome);
