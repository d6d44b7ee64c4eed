/** Tests the bounds of the cluster parameters and the behaviour that depends on them. */
import { expect, test } from 'vitest';
import { Keyring, keyring } from '../../actors/identity/keyring.ts';
import { storedEpochs } from '../../actors/identity/keyStorage.ts';
import { parameterChanges } from '../../cli/commands/cluster/parameterChanges.ts';
import { defaultTemporaryCluster } from '../../cli/manifest/defaults.ts';
import { makeTemporaryCluster, removeTemporaryCluster } from '../../cluster/files/makeCluster.ts';
import { loadCluster } from '../../cluster/files/readCluster.ts';
import { createClock } from '../../index.ts';
import { toHex } from '../../protocol/bytes.ts';
import { type ParameterError, parametersSchema, parseParameters } from '../../protocol/parameters.ts';
import { createSeededRandom } from '../../runtime/world/random.ts';
import { SimulatedCluster } from '../../simulation/index.ts';
import { Watch } from '../../simulation/watch.ts';
import { createMemoryStore } from '../../storage/memory/store.ts';
import { ask, grant, startSimulatedCluster, verdict } from '../support/cluster/tokens.ts';

const node = 'validator-2';

const refusal = (changes: object): string => {
  try {
    parseParameters('lab', changes);
  } catch (error) {
    return (error as ParameterError).message;
  }
  return 'accepted';
};

test('an out-of-range value is rejected with the allowed range', () => {
  expect(refusal({ epochTolerance: 11 })).toBe('epochTolerance: expected 0 to 10, got 11');
  expect(refusal({ epochDurationMs: 172_800_000 })).toBe('epochDurationMs: expected 1 to 86400000, got 172800000');
  expect(refusal({ quantizationAlpha: 0 })).toBe('quantizationAlpha: expected above 0 to 10, got 0');
  expect(refusal({ epochDurationMs: 500 })).toBe('epochDurationMs: must not be below beaconIntervalMs (1000)');
});

test('removed parameters are accepted but not listed', () => {
  const old = { presenceIntervalMs: 2_000, presenceWindowMs: 300_000, onlyForwardSecretKeys: true };
  expect(parseParameters('lab', old)).toEqual(parseParameters('lab'));
  expect(Object.keys(parametersSchema.shape)).not.toContain('presenceIntervalMs');
});

test('the token lifetime defaults to the tolerated epochs unless it is set explicitly', () => {
  const wide = { epochDurationMs: 10_000, epochTolerance: 2 };
  expect(parseParameters('lab', wide).matTtlMs).toBe(20_000);
  expect(parseParameters('lab', { ...wide, matTtlMs: 7_000 }).matTtlMs).toBe(7_000);
});

test('the command line accepts durations, lists, strings and nested parameters', () => {
  const settings = ['beaconIntervalMs=500ms', 'matRegion=7', 'electionPriority=uptime,id', 'pilotPlan.pilotSlots=1,3'];
  const parameters = parseParameters('lab', parameterChanges('lab', [...settings, 'pilotPlan.frameDurationMs=20ms']));
  expect(parameters).toMatchObject({
    beaconIntervalMs: 500,
    matRegion: '7',
    electionPriority: ['uptime', 'id'],
    pilotPlan: { frameDurationMs: 20, slotsPerFrame: 10, pilotSlots: [1, 3] },
  });
  for (const setting of ['speed=1', 'pilotPlan.speed=1', 'matRegion.speed=1', 'constructor=1'])
    expect(() => parameterChanges('lab', [setting])).toThrow(`isochron config --preset lab, got '${setting}'`);
  expect(() => parameterChanges('lab', ['epochTolerance'])).toThrow(
    "--set: expected name=value, such as epochTolerance=2, got 'epochTolerance'",
  );
});

test('a cluster with 10 s epochs and a tolerance of 2 satisfies its invariants for ten epochs', {
  tags: 'slow',
}, async () => {
  const parameters = { epochDurationMs: 10_000, epochTolerance: 2 };
  const cluster = await SimulatedCluster.create({
    seed: 3,
    preset: 'lab',
    parameters,
    driftPpm: 100,
    clockSkewMs: 500,
  });
  const watch = new Watch(cluster);
  watch.startAll();
  await cluster.clock.advance(75_000);
  const epoch = cluster.epochNow(node);
  expect(epoch).toBe(7);
  const [kept, revoked] = [await grant(cluster, node), await grant(cluster, node)];
  await ask(cluster, node, 'mat.revoke', { matId: revoked.mat.matId });
  await cluster.clock.advance(18_000);
  expect(cluster.epochNow(node)).toBe(epoch + 2);
  expect([...keyring.of(cluster.world(node)).epochs()].sort()).toEqual([epoch, epoch + 1, epoch + 2]);
  expect(await verdict(cluster, node, kept.token)).toBe('ok');
  expect(await verdict(cluster, node, revoked.token)).toBe('revoked');
  await cluster.clock.advance(10_000);
  expect(await verdict(cluster, node, kept.token)).toBe('expired');
  watch.end();
  expect(watch.violations).toEqual([]);
});

test('keys stored with another tolerance survive a restart', async () => {
  const cluster = await startSimulatedCluster({ seed: 4 }, 12_500);
  const before = keyring.of(cluster.world(node));
  const mac = toHex(cluster.material.nodes.find(({ role }) => role === 'device')?.mac ?? new Uint8Array());
  // Version 0.1 stored each epoch in slot `epoch % 3`.
  const store = createMemoryStore();
  for (const epoch of before.epochs())
    store.put(`keys.${epoch % 3}.0`, before.keysForEpoch(epoch).shards[0]?.toStoredBytes() ?? null);
  const after = new Keyring({ ...cluster.world(node), store });
  expect(after.load()).toEqual([]);
  for (const epoch of before.epochs())
    expect(after.findDerivedKeys(epoch, mac)).toEqual(before.findDerivedKeys(epoch, mac));
  after.deleteBefore(Math.max(...before.epochs()));
  after.save();
  expect(storedEpochs(store)).toEqual([Math.max(...before.epochs())]);
});

test('a temporary cluster can use the field preset', async () => {
  const dir = await makeTemporaryCluster(
    { ...defaultTemporaryCluster, preset: 'field' },
    createClock(),
    createSeededRandom(1),
  );
  try {
    expect((await loadCluster(dir)).parameters).toEqual(parseParameters('field', { onlySealedSecrets: true }));
  } finally {
    removeTemporaryCluster(dir);
  }
});
