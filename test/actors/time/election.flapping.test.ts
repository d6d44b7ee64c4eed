/** A validator whose link keeps failing must not take the leadership back each time the link returns. */
import { expect, test } from 'vitest';
import { leaderFact } from '../../../actors/facts.ts';
import { SimulatedCluster } from '../../../simulation/index.ts';

const flapping = 'validator-3';
const others = ['validator-1', 'validator-2'];

/** A cluster led by `flapping`, and the leaders that validator-1 follows from now on. */
const started = async (seed: number) => {
  const network = { loss: 0, delayMs: 5, jitterMs: 20, duplication: 0 };
  const cluster = await SimulatedCluster.create({ seed, preset: 'field', validators: 3, devices: 0, network });
  cluster.startAll();
  // Each seed flaps at another phase of the heartbeats and polls.
  await cluster.clock.advance(20_000 + 700 * seed);
  const leaders = [flapping];
  cluster.facts('validator-1').hear(leaderFact, (head) => {
    if (head !== null && head.name !== leaders.at(-1)) leaders.push(head.name);
  });
  return { cluster, leaders };
};

const cuts = {
  partition: (cluster: SimulatedCluster) => cluster.network.partition([flapping], others),
  disconnect: (cluster: SimulatedCluster) => cluster.disconnect(flapping),
};

const flap = async (cluster: SimulatedCluster, cut: keyof typeof cuts, times: number, upMs: number): Promise<void> => {
  for (let i = 0; i < times; i++) {
    const restore = cuts[cut](cluster);
    await cluster.clock.advance(15_000);
    restore();
    await cluster.clock.advance(upMs);
  }
};

test.each([1, 2, 3, 4, 5, 6].map((seed) => [seed % 2 === 0 ? 'partition' : 'disconnect', seed] as const))(
  'a leader whose link flaps is replaced once, and leads again when the link is stable (%s, seed %i)',
  { tags: 'slow' },
  async (cut, seed) => {
    const { cluster, leaders } = await started(seed);
    await flap(cluster, cut, 4, 22_000);
    expect(leaders).toEqual([flapping, 'validator-2']);
    await cluster.clock.advance(30_000);
    expect(leaders).toEqual([flapping, 'validator-2', flapping]);
  },
);

test('slower flaps lengthen the hold-down until it outlasts them', { tags: 'slow' }, async () => {
  const { cluster, leaders } = await started(1);
  await flap(cluster, 'partition', 4, 60_000);
  expect(leaders).toEqual([flapping, 'validator-2', flapping, 'validator-2']);
});

test('a validator that has flapped takes over at once when the leader fails', async () => {
  const { cluster, leaders } = await started(1);
  await flap(cluster, 'partition', 1, 5_000);
  cluster.crash('validator-2');
  await cluster.clock.advance(10_000);
  expect(leaders.at(-1)).toBe(flapping);
});

test('a validator that has flapped and stays cut off leads its own side before its holdover ends', {
  tags: 'slow',
}, async () => {
  const { cluster } = await started(1);
  await flap(cluster, 'partition', 1, 5_000);
  cuts.partition(cluster);
  await cluster.clock.advance(75_000);
  expect(cluster.facts(flapping).get(leaderFact)?.self).toBe(true);
  expect(cluster.isSynchronized(flapping)).toBe(true);
});
