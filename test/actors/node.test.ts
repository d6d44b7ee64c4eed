import { expect, test } from 'vitest';
import { leaderFact } from '../../actors/facts.ts';
import { runScenario } from '../../simulation/index.ts';
import { soak } from '../../simulation/scenarios.ts';
import { startSimulatedCluster } from '../support/cluster/tokens.ts';

const seed = Number(process.env.ISOCHRON_SEED ?? 20_261_121);

test('three nodes that start together elect a leader and synchronise with its beacons', async () => {
  const cluster = await startSimulatedCluster({ seed }, 3_000);
  const heads = ['validator-1', 'validator-2'].map((node) => cluster.facts(node).get(leaderFact)?.name);
  expect(heads).toEqual(['validator-2', 'validator-2']);
  expect(cluster.nodes.filter((node) => cluster.isSynchronized(node))).toEqual(cluster.nodes);
});

// test/long/soak.test.ts runs this for hours.
test(`20 minutes of loss, jitter, partitions and crashes violate no invariant (seed ${seed})`, {
  tags: 'slow',
}, async () => {
  const scenario = soak({ seed, hours: 1 / 3, partitionEveryMs: 300_000, partitionForMs: 60_000 });
  const { violations } = await runScenario(scenario);
  expect(violations).toEqual([]);
});
