/**
 * A validator with a new disk, or one that was down, recovers the enrolled fleet and the previous group key from the
 * others.
 */

import { expect, test } from 'vitest';
import type { AnswersOf } from '../../../actors/answers.ts';
import { findEnrolled, isRemoved } from '../../../actors/identity/enrolled.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { fromBase64, fromHex, toBase64, toHex } from '../../../protocol/bytes.ts';
import { createSigner, x25519Agree, x25519Public } from '../../../protocol/crypto.ts';
import { inverseSecret } from '../../../protocol/identity/inverseSecret.ts';
import { type KeyMaterialReply, removedDeviceKey } from '../../../protocol/identity/verbs.ts';
import { decodeToken } from '../../../protocol/tokens/mats.ts';
import { signMessage } from '../../../protocol/wire.ts';
import { anyDefinition } from '../../../runtime/core/definition/define.ts';
import { createSeededRandom } from '../../../runtime/world/random.ts';
import type { SimulatedCluster, SimulationOptions } from '../../../simulation/index.ts';
import type { StoreValue } from '../../../storage/store.ts';
import { replyKey } from '../../support/cluster/replyKey.ts';
import { grant, settled, startSimulatedCluster, verdict } from '../../support/cluster/tokens.ts';

const deviceMac = '060000000001';
const keyOf = (fill: number): string => toHex(x25519Public(new Uint8Array(32).fill(fill)));

const enrol = (cluster: SimulatedCluster, validators: readonly string[], kexKey = keyOf(9), mac = deviceMac) =>
  settled(
    cluster,
    Promise.all(validators.map((name) => cluster.ask(name, 'keys.enrol', { devices: [{ deviceMac: mac, kexKey }] }))),
  );

/** Requests the device's keys from `node` as another validator would. */
const keysBy = async (cluster: SimulatedCluster, node: string, mac = deviceMac) => {
  const from = node === 'validator-1' ? 'validator-2' : 'validator-1';
  const asked = cluster.ask(
    node,
    'keys.derive',
    { deviceMac: mac, epoch: cluster.epochNow('device-1'), replyKey },
    from,
  );
  const { validator, digest } = await settled<KeyMaterialReply>(cluster, asked);
  return { validator, digest };
};

const restart = async (cluster: SimulatedCluster, name: string, hasNewDisk = true): Promise<void> => {
  cluster.crash(name);
  if (hasNewDisk) cluster.replaceDisk(name);
  cluster.start(name);
  for (let waited = 0; waited < 200 && !cluster.isSynchronized(name); waited++) await cluster.clock.advance(100);
};

const own = (validator: string) => ({ validator, digest: expect.any(String) });

test('a validator with a new disk copies the fleet from the others, and then works without them', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({ validators: 3 });
  await enrol(cluster, ['validator-1', 'validator-2', 'validator-3']);
  await restart(cluster, 'validator-3');
  await cluster.clock.advance(2_000);
  cluster.crash('validator-1');
  cluster.crash('validator-2');
  await cluster.clock.advance(10_000);
  expect(await keysBy(cluster, 'validator-3')).toEqual(own('validator-3'));
  await expect(keysBy(cluster, 'validator-3', '060000000002')).rejects.toMatchObject({ code: 'DEVICE_UNKNOWN' });
});

test('a removed device is enrolled again only when every validator has ended its keys', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ validators: 3, parameters: { epochDurationMs: 600_000 } });
  const [first, second, third] = ['validator-1', 'validator-2', 'validator-3'];
  await enrol(cluster, [first, second, third]);
  const before = await keysBy(cluster, third);
  cluster.crash(third);
  await enrol(cluster, [first, second], removedDeviceKey);
  await expect(enrol(cluster, [first], keyOf(5))).rejects.toMatchObject({ code: 'FLEET_AWAY' });
  cluster.start(third);
  await cluster.clock.advance(10_000);
  await enrol(cluster, [first, second, third], keyOf(5));
  expect((await keysBy(cluster, third)).digest).not.toBe(before.digest);
});

test('a validator that stays down does not keep a removed device out for good', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ validators: 3 });
  await enrol(cluster, ['validator-1', 'validator-2', 'validator-3']);
  cluster.crash('validator-3');
  await enrol(cluster, ['validator-1', 'validator-2'], removedDeviceKey);
  await cluster.clock.advance(40_000);
  await enrol(cluster, ['validator-1', 'validator-2'], keyOf(5));
  expect(await keysBy(cluster, 'validator-1')).toEqual(own('validator-1'));
});

test('a removed key does not return through a validator that never knew it', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster();
  await enrol(cluster, ['validator-1', 'validator-2']);
  await enrol(cluster, ['validator-1', 'validator-2'], removedDeviceKey);
  await restart(cluster, 'validator-2');
  await cluster.clock.advance(40_000);
  await enrol(cluster, ['validator-2']);
  await cluster.clock.advance(100_000);
  for (const name of ['validator-1', 'validator-2']) {
    await expect(keysBy(cluster, name)).rejects.toMatchObject({ code: 'DEVICE_UNKNOWN' });
    await expect(enrol(cluster, [name])).rejects.toMatchObject({ code: 'DEVICE_KEY_REVOKED' });
  }
});

test("a validator that was down adopts the key that replaced a device's old one", { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster({ validators: 3 });
  await enrol(cluster, ['validator-1', 'validator-2', 'validator-3']);
  cluster.crash('validator-3');
  await enrol(cluster, ['validator-1', 'validator-2'], keyOf(5));
  await restart(cluster, 'validator-3', false);
  await cluster.clock.advance(40_000);
  const secretOf = (name: string) => {
    const kex = cluster.member(name).kex.secret;
    return toHex(x25519Agree(fromHex(kex), fromHex(keyOf(5))));
  };
  for (const name of ['validator-1', 'validator-2', 'validator-3'])
    expect(toHex(cluster.store(name).get('fleet.0') as Uint8Array), name).toBe(`${deviceMac}${secretOf(name)}`);
});

const isRemovedOn = (cluster: SimulatedCluster, name: string): boolean => {
  const device = findEnrolled(cluster.world(name), deviceMac);
  return device !== undefined && isRemoved(device);
};

test('a validator that boots first learns of a removal within seconds of the others returning', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster();
  await enrol(cluster, ['validator-1', 'validator-2']);
  cluster.crash('validator-2');
  await enrol(cluster, ['validator-1'], removedDeviceKey);
  cluster.crash('validator-1');
  cluster.start('validator-2');
  await cluster.clock.advance(8_000);
  expect(isRemovedOn(cluster, 'validator-2')).toBe(false);
  cluster.start('validator-1');
  await cluster.clock.advance(5_000);
  expect(isRemovedOn(cluster, 'validator-2')).toBe(true);
});

test('a validator that missed a removal on a full disk learns of it once there is space', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster();
  await enrol(cluster, ['validator-1', 'validator-2']);
  const freeDisk = cluster.fillDisk('validator-2');
  await enrol(cluster, ['validator-1'], removedDeviceKey);
  await cluster.clock.advance(70_000);
  freeDisk();
  await cluster.clock.advance(32_000);
  expect(isRemovedOn(cluster, 'validator-2')).toBe(true);
});

test('a validator keeps comparing its fleet with one that was behind', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster();
  await enrol(cluster, ['validator-1', 'validator-2']);
  await enrol(cluster, ['validator-1'], keyOf(5));
  // The restart makes validator-1 compare first, so it finds only a key that is older than its own.
  await restart(cluster, 'validator-1', false);
  await cluster.clock.advance(35_000);
  await enrol(cluster, ['validator-2'], removedDeviceKey);
  await cluster.clock.advance(32_000);
  expect(isRemovedOn(cluster, 'validator-1')).toBe(true);
});

/** Makes validators unable to compare their fleets. */
const withoutComparison: SimulationOptions['replace'] = (definition) => {
  if (definition.name !== 'keyRotation') return definition;
  return anyDefinition({
    ...keyRotation,
    answers: (world) => {
      const { 'keys.enrolled': _, ...others } = keyRotation.answers!(world) as AnswersOf<typeof keyRotation.machine>;
      return others;
    },
  });
};

test('a validator that cannot copy the fleet forwards requests to those that know the device', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster({ validators: 3, replace: withoutComparison });
  await enrol(cluster, ['validator-1']);
  await restart(cluster, 'validator-3');
  expect(await keysBy(cluster, 'validator-3')).toEqual(own('validator-1'));
  expect(await keysBy(cluster, 'any')).not.toBe('DEVICE_UNKNOWN');
  await expect(keysBy(cluster, 'validator-3', '060000000002')).rejects.toMatchObject({ code: 'DEVICE_UNKNOWN' });
  cluster.crash('validator-1');
  await cluster.clock.advance(5_000);
  await expect(keysBy(cluster, 'validator-3')).rejects.toMatchObject({ code: 'FLEET_AWAY' });
});

test('devices enrolled by version 0.1 are replicated too', { tags: 'slow' }, async () => {
  const cluster = await startSimulatedCluster();
  await enrol(cluster, ['validator-1']);
  cluster.store('validator-1').delete('fleetKeys.0');
  await restart(cluster, 'validator-1', false);
  await cluster.clock.advance(60_000);
  cluster.crash('validator-1');
  await cluster.clock.advance(10_000);
  expect(await keysBy(cluster, 'validator-2')).toEqual(own('validator-2'));
});

test('a validator with a new disk accepts tokens signed with the previous key as long as the others do', async () => {
  const cluster = await startSimulatedCluster({ threshold: 1 });
  const former = createSigner(new Uint8Array(32).fill(4));
  const { token } = await grant(cluster, 'validator-1');
  const store = cluster.store('validator-1');
  const known = store.get('mat.groupKeys') as { readonly [field: string]: StoreValue };
  const before = { key: former.publicKey, threshold: 1, untilEpoch: cluster.epochNow('validator-1') + 4 };
  store.put('mat.groupKeys', { ...known, before });
  await restart(cluster, 'validator-1', false);
  await restart(cluster, 'validator-2');
  const fields = decodeToken(fromBase64(token));
  if (fields === undefined) throw new Error('no token');
  const issuedAtMs = cluster.clock.now();
  const epoch = cluster.epochNow('validator-1');
  const signed = toBase64(signMessage({ ...fields, epoch, issuedAtMs }, 'sim', former.sign));
  expect(await verdict(cluster, 'validator-1', signed)).toBe('ok');
  expect(await verdict(cluster, 'validator-2', signed)).toBe('ok');
  const forged = toBase64(signMessage({ ...fields, epoch, issuedAtMs }, 'sim', createSigner(new Uint8Array(32)).sign));
  expect(await verdict(cluster, 'validator-2', forged)).toBe('bad_signature');
});

test('a public key can be recovered from the shared secret', () => {
  const random = createSeededRandom(7);
  for (let i = 0; i < 20; i++) {
    const [secret, other] = [random.bytes(32), random.bytes(32)];
    const shared = x25519Agree(secret, x25519Public(other));
    expect(x25519Agree(inverseSecret(secret), shared)).toEqual(x25519Public(other));
  }
});
