/** Simulates hours on a bad network. */
import { expect, test } from 'vitest';
import { runScenario, soak } from '../../simulation/index.ts';
import { scaled } from './scale.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 20_261_121);

const hours = scaled(2);

const run = () => runScenario(soak({ seed, hours, partitionEveryMs: 600_000, partitionForMs: 60_000 }));

test(`${hours} hours of loss, jitter and partitions violate no invariant, and are reproducible (seed ${seed})`, async () => {
  const first = await run();
  expect(first.violations).toEqual([]);
  const second = await run();
  expect(second.traceHash).toBe(first.traceHash);
});
