/**
 * A node with a full disk keeps running, logs the failure once, and never leads in a term that it could not persist.
 */
import { expect, test } from 'vitest';
import { clockFact, leaderFact } from '../../actors/facts.ts';
import type { Log } from '../../index.ts';
import { parseScenario, runScenario, SimulatedCluster, type TraceEntry } from '../../simulation/index.ts';

const clusterWith = async (fullDisk: string) => {
  const logged: string[] = [];
  const log = (node: string): Log => {
    const line = (action: string, _fields?: unknown) => void logged.push(`${node} ${action}`);
    const self: Log = { debug: line, info: line, warn: line, error: line, child: () => self };
    return self;
  };
  const cluster = await SimulatedCluster.create({
    seed: 3,
    preset: 'lab',
    log,
    diskBytes: (node) => (node === fullDisk ? 0 : Number.POSITIVE_INFINITY),
  });
  cluster.startAll();
  await cluster.clock.advance(30_000);
  return { cluster, said: logged };
};

test('a device with a full disk stays synchronised and logs the failure once', async () => {
  const { cluster, said: logged } = await clusterWith('device-1');
  expect(cluster.isSynchronized('device-1')).toBe(true);
  expect(cluster.epochNow('device-1')).toBe(cluster.epochNow('validator-1'));
  expect(logged.filter((line) => line === 'device-1 store_failed')).toHaveLength(1);
  expect(logged.filter((line) => line === 'device-1 actor_crashed')).toEqual([]);
  expect(cluster.failures).toEqual([]);
});

test('a validator with a full disk follows but never leads, even with the highest priority', async () => {
  const { cluster, said: logged } = await clusterWith('validator-2');
  expect(logged.filter((line) => line === 'validator-2 head_won')).toEqual([]);
  expect(cluster.facts('validator-1').get(leaderFact)).toMatchObject({ name: 'validator-1', self: true });
  expect(cluster.facts('validator-2').get(clockFact)).toMatchObject({ head: 'validator-1', synchronized: true });
  expect(cluster.failures).toEqual([]);
});

/** A cluster where every validator's disk is full. */
const fullEverywhere = async (validators: number) => {
  const cluster = await SimulatedCluster.create({
    seed: 4,
    preset: 'lab',
    validators,
    diskBytes: (node) => (node.startsWith('validator') ? 0 : Number.POSITIVE_INFINITY),
  });
  cluster.startAll();
  await cluster.clock.advance(60_000);
  return cluster;
};

test.each([1, 2])(
  '%i validators with full disks keep running, and one keeps the time',
  { tags: 'slow' },
  async (validators) => {
    const cluster = await fullEverywhere(validators);
    expect(cluster.failures).toEqual([]);
    expect(cluster.nodes.filter((name) => !cluster.isSynchronized(name))).toEqual([]);
    expect(cluster.nodes.filter((name) => cluster.facts(name).get(leaderFact)?.self)).toHaveLength(1);
  },
);

test('a validator with a full disk does not block a lower-priority one from leading', { tags: 'slow' }, async () => {
  const { cluster, said: logged } = await clusterWith('validator-2');
  cluster.crash('validator-1');
  await cluster.clock.advance(60_000);
  expect(logged.filter((line) => line === 'validator-2 actor_crashed')).toEqual([]);
  cluster.start('validator-1');
  await cluster.clock.advance(60_000);
  expect(cluster.facts('validator-2').get(leaderFact)).toMatchObject({ name: 'validator-1' });
  expect(cluster.failures).toEqual([]);
});

test('a node killed while its disk was full resumes from the stored epoch without violating an invariant', {
  tags: 'slow',
}, async () => {
  const faults = [
    { type: 'fullDisk', atMs: 60_000, node: 'device-1', forMs: 100_000 },
    { type: 'crash', atMs: 125_000, node: 'device-1', forMs: 1_000 },
  ];
  const epochs: number[] = [];
  const onEntry = (entry: TraceEntry): void => {
    if (entry.type === 'clock' && entry.node === 'device-1') epochs.push(entry.value.epoch);
  };
  const { violations } = await runScenario(parseScenario({ faults }), { onEntry });
  expect(violations).toEqual([]);
  expect(epochs.some((epoch, i) => epoch < (epochs[i - 1] ?? 0))).toBe(true);
});
