/** Simulates a full day on a bad network. */
import { expect, test } from 'vitest';
import { runScenario, soak } from '../../simulation/index.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 20_261_121);

const day = () => runScenario(soak({ seed, hours: 24, partitionEveryMs: 600_000, partitionForMs: 60_000 }));

test(`a day of loss, jitter and partitions violates no invariant, and is reproducible (seed ${seed})`, async () => {
  const first = await day();
  expect(first.violations).toEqual([]);
  const second = await day();
  expect(second.traceHash).toBe(first.traceHash);
});
