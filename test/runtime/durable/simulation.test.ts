/** A few seeds of the durable-actor simulation. `test/long/durableSimulation.test.ts` runs more. */
import { expect, test } from 'vitest';
import { simulateBugs } from '../../support/durable/simulation/bugs/simulate.ts';
import { simulate } from '../../support/durable/simulation/simulate.ts';

const seeds = Array.from({ length: 24 }, (_, index) => index + 1);

const quickSeedCount = 3;

const expectSafeRun = async (seed: number): Promise<void> => {
  const { violations, acknowledged } = await simulate(seed);
  expect(violations).toEqual([]);
  expect(acknowledged).toBeGreaterThan(0);
};

const title = 'the bank stays safe under faults and recovers, with seed %i';
test.each(seeds.slice(0, quickSeedCount))(title, expectSafeRun);
test.each(seeds.slice(quickSeedCount))(title, { tags: 'slow' }, expectSafeRun);

test('an actor that finishes just after a clock jump expires on time', { tags: 'slow' }, () => expectSafeRun(1_350));

test('the key index catches up after a scan that overlaps a compaction', { tags: 'slow' }, () => expectSafeRun(4_879));

test.each([
  ['a crash mark on a deleted actor leaves no due time behind', 765],
  ['a subscription ignores a rolled-back log after a failed check', 803],
  ['a subscription ignores a rolled-back log that a deposed leader vouches for', 1_893],
  ['a failing deletion in a full store leaves an already deleted actor alone', 1_050],
  ['a write that is resent does not postpone its timer', 859],
  ['a backup fails if a stream is deleted while it runs', 1_782],
  ['a deletion from a full store does not make a retry take effect again', 1_981],
  ['that also holds after the clock of the deleting process has jumped', 171],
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
