/** Simulates hours on a bad network. */
import { expect, test } from 'vitest';
import { runScenario } from '../../simulation/index.ts';
import { soak } from '../../simulation/scenarios.ts';
import { scaled } from './scale.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 20_261_121);

const hours = scaled(1);

const run = () => runScenario(soak({ seed, hours, partitionEveryMs: 600_000, partitionForMs: 60_000 }));

test(`a run of ${hours} h with loss, jitter and partitions violates no invariant, and is reproducible (seed ${seed})`, async () => {
  const first = await run();
  expect(first.violations).toEqual([]);
  const second = await run();
  expect(second.traceHash).toBe(first.traceHash);
});
