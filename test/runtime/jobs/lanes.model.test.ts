/**
 * Checks the guarantees of lanes in generated scenarios with failures, restarts and handovers. A failure prints its
 * story and a short call of `runScenario`, which can become a test. `test/long/lanes.test.ts` runs more seeds.
 */
import { describe, expect, test } from 'vitest';
import { storageKinds } from '../../support/durable/deployment.ts';
import { checkSeed, runScenario } from '../../support/durable/lanes/driver.ts';

const seeds = Array.from({ length: 40 }, (_, index) => index + 1);
const quickCount = 4;

describe.each(storageKinds)('on %s', (kind) => {
  const check = async (seed: number) => expect(await checkSeed(kind, seed)).toBe('');
  test.each(seeds.slice(0, quickCount))('lanes keep their guarantees, with seed %i', check);
  test.each(seeds.slice(quickCount))('lanes keep their guarantees, with seed %i', { tags: 'slow' }, check);
});

test('a running job counts once in the status while its cancellation is being committed', async () => {
  const timing = { via: 0, thenMs: 0, awaitsAttempt: false };
  const job = { type: 'submit', lane: 'a', count: 1, priority: 0, delayMs: 0, workMs: 600, outcomes: [] } as const;
  const steps = [
    { ...job, ...timing, thenMs: 100 },
    { type: 'pause', lane: 'a', ...timing },
    { type: 'status', lane: 'a', ...timing },
    { type: 'cancel', age: 0, ...timing },
  ] as const;
  const settings = { lanes: { concurrency: 1 }, workers: 2, latencyMs: 5, evicts: false };
  expect((await runScenario('a local store', { ...settings, steps })).violations).toEqual([]);
});
