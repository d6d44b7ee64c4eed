// @module-tag slow
import { expect, test } from 'vitest';
import { configFact, leaderFact } from '../../../actors/facts.ts';
import type { FeatureConfig } from '../../../protocol/messages.ts';
import {
  configVersionAt,
  featureConfigFromJson,
  featureConfigToJson,
  isFeatureConfigIntact,
  makeFeatureConfig,
} from '../../../protocol/time/featureConfig.ts';
import type { FeatureConfigReply } from '../../../protocol/time/verbs.ts';
import { encodeFeatureConfig } from '../../../protocol/wire.ts';
import type { SimulatedCluster } from '../../../simulation/index.ts';
import { beaconWith, damaged } from '../../support/cluster/beacons.ts';
import { startSimulatedCluster } from '../../support/cluster/tokens.ts';

const [Head, Node] = ['validator-3', 'device-1'] as const;

/** A settled lab cluster with three validators and a device. */
const settledCluster = async () => {
  const cluster = await startSimulatedCluster({ seed: 5, validators: 3 });
  expect(cluster.facts(Node).get(leaderFact)).toBeUndefined();
  expect(cluster.facts(Head).get(leaderFact)).toMatchObject({ self: true });
  return cluster;
};

const configOf = (cluster: SimulatedCluster, node: string) => cluster.facts(node).get(configFact) as FeatureConfig;
const configsOf = (cluster: SimulatedCluster) =>
  new Set(
    cluster.nodes
      .filter((node) => cluster.isRunning(node))
      .map((node) => JSON.stringify(featureConfigToJson(configOf(cluster, node)))),
  );
/** Advances until the first beacon of an epoch has been received. */
const untilEpoch = async (cluster: SimulatedCluster, epoch: number) => {
  const { epochDurationMs, beaconIntervalMs } = cluster.parameters;
  const startMs = Date.UTC(2026, 0, 1) + epoch * epochDurationMs;
  await cluster.clock.advance(startMs + beaconIntervalMs + 50 - cluster.clock.now());
};

test('every ten epochs the configuration gets a new ID and new subcarriers, but the same pilots', async () => {
  const cluster = await settledCluster();
  const seen: FeatureConfig[] = [];
  for (const epoch of [9, 10, 19, 20]) {
    await untilEpoch(cluster, epoch);
    expect(configsOf(cluster).size).toBe(1);
    seen.push(configOf(cluster, Node));
  }
  expect(seen.map(({ version }) => version)).toEqual([1, 2, 2, 3]);
  expect(new Set(seen.map(({ configId }) => configId.join())).size).toBe(3);
  expect(new Set(seen.map(({ subcarrierSeed }) => subcarrierSeed.join())).size).toBe(3);
  expect(new Set(seen.map(({ pilotPlan }) => pilotPlan.trainingPattern.join())).size).toBe(1);
  expect(seen.every(isFeatureConfigIntact)).toBe(true);
});

test('a new leader keeps the configuration and rotates it when it is due', async () => {
  const cluster = await settledCluster();
  await untilEpoch(cluster, 11);
  const before = configOf(cluster, Node);
  cluster.crash(Head);
  await untilEpoch(cluster, 14);
  expect(cluster.facts('validator-2').get(leaderFact)).toMatchObject({ self: true });
  expect(configOf(cluster, Node)).toEqual(before);
  await untilEpoch(cluster, 20);
  expect(configOf(cluster, Node).version).toBe(3);
  expect(configsOf(cluster).size).toBe(1);
});

test('both sides of a partition rotate to the same version, and converge when it heals', async () => {
  const cluster = await settledCluster();
  const heal = cluster.network.partition(['validator-1', Node], ['validator-2', Head]);
  await untilEpoch(cluster, 11);
  expect(configsOf(cluster).size).toBe(2);
  expect([Node, Head].map((node) => configOf(cluster, node).version)).toEqual([2, 2]);
  heal();
  await untilEpoch(cluster, 18);
  expect(configsOf(cluster).size).toBe(1);
  expect(configOf(cluster, Node).version).toBe(2);
});

test('a corrupt configuration is fetched again from the leader, and its beacon still provides the time', async () => {
  const cluster = await settledCluster();
  await untilEpoch(cluster, 9);
  const before = configOf(cluster, Node);
  // The device misses the beacon with the new configuration, and receives a corrupt copy instead.
  const lift = cluster.network.cut(['validator-1', 'validator-2', Head], [Node]);
  await untilEpoch(cluster, 10);
  lift();
  const next = configOf(cluster, Head);
  expect([before.version, configOf(cluster, Node).version, next.version]).toEqual([1, 1, 2]);
  const asked: string[] = [];
  cluster.listen(({ subject, from }) => void (from === Node && subject.includes('config') && asked.push(subject)));
  cluster.inject(Head, 'beacon.beacon', beaconWith(cluster, Head, damaged(next)));
  await cluster.clock.settle();
  expect(asked.length).toBe(1);
  expect(configOf(cluster, Node)).toEqual(next);
  expect(cluster.isSynchronized(Node)).toBe(true);
});

test('an unknown corrupt configuration is not used, nor is one that is not due yet', async () => {
  const cluster = await settledCluster();
  const before = configOf(cluster, Node);
  const [version, draw] = [configVersionAt(cluster.epochNow(Head), cluster.parameters) + 1, new Uint8Array(16).fill(7)];
  const later = makeFeatureConfig(cluster.parameters, {
    version,
    configId: draw,
    seed: draw.subarray(0, 8),
    trainingPattern: draw,
  });
  for (const wrong of [damaged({ ...before, configId: draw }), later]) {
    cluster.inject(Head, 'beacon.beacon', beaconWith(cluster, Head, wrong));
    await cluster.clock.settle();
    expect(configOf(cluster, Node)).toEqual(before);
    await cluster.clock.advance(2 * cluster.parameters.beaconIntervalMs);
  }
});

test('a stored configuration from a faster rotation schedule is replaced by one that is due', async () => {
  const cluster = await settledCluster();
  const last = configOf(cluster, Head);
  const { subcarrierSeed: seed, pilotPlan, configId } = last;
  const { trainingPattern } = pilotPlan;
  const early = makeFeatureConfig(cluster.parameters, { version: 7, configId, seed, trainingPattern });
  for (const node of cluster.nodes) {
    cluster.store(node).put('config.current', encodeFeatureConfig(early));
    cluster.crash(node);
  }
  cluster.startAll();
  await cluster.clock.advance(20_000);
  expect(configsOf(cluster).size).toBe(1);
  expect(configOf(cluster, Node).version).toBe(configVersionAt(cluster.epochNow(Node), cluster.parameters));
  expect(configOf(cluster, Node).pilotPlan.trainingPattern).toEqual(trainingPattern);
});

test('config.get returns the current configuration', async () => {
  const cluster = await settledCluster();
  const asked = cluster.ask(Node, 'config.get');
  await cluster.clock.settle();
  expect(featureConfigFromJson((await asked) as FeatureConfigReply)).toEqual(configOf(cluster, Head));
});

test('a device has the new configuration at the start of its epoch, in time for the first key agreement', async () => {
  const cluster = await startSimulatedCluster({ parameters: { beaconIntervalMs: 930 } });
  const rotationMs = Date.UTC(2026, 0, 1) + 10 * cluster.parameters.epochDurationMs;
  await cluster.clock.advance(rotationMs + 20 - cluster.clock.now());
  expect(configOf(cluster, Node).version).toBe(2);
});
