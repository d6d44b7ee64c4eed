/** Tests each condition of the rule that a node accepts nothing that derives from a revoked member's keys. */

import { describe, expect, test } from 'vitest';
import { currentKeysFact } from '../../../actors/facts.ts';
import { countDevices } from '../../../actors/identity/fleet.ts';
import { keyRotation } from '../../../actors/identity/keyRotation.ts';
import { keyring } from '../../../actors/identity/keyring.ts';
import { enforceRevocations } from '../../../actors/membership/enforcement.ts';
import { findLostRevocations } from '../../../actors/membership/lostRevocations.ts';
import { mat } from '../../../actors/tokens/mat.ts';
import { verifyToken } from '../../../actors/tokens/verify.ts';
import { fromBase64, toHex, utf8 } from '../../../protocol/bytes.ts';
import { createKeyAgreement, createSigner, sha256 } from '../../../protocol/crypto.ts';
import { removedDeviceKey } from '../../../protocol/identity/verbs.ts';
import {
  getMemberByName,
  withoutMember,
  withRevokedGroupKey,
  withRevokedMember,
  withUpdatedMember,
} from '../../../protocol/membership/successor.ts';
import { Members, type Snapshot } from '../../../protocol/membership/types.ts';
import { encodeNkeyPublic } from '../../../protocol/nkeys.ts';
import { SimulatedOperator } from '../../../simulation/operator.ts';
import { StoreError } from '../../../storage/errors.ts';
import { createMemoryStore, type StoreImage } from '../../../storage/memory/store.ts';
import { filled, firstSnapshot, macOf, startMs, TestNode } from '../../support/cluster/testNode.ts';
import { claimOf, settled, startSimulatedCluster, verdict } from '../../support/cluster/tokens.ts';

type Change = Partial<Snapshot>;

const otherKey = createSigner(filled(32, 9)).publicKey;
const otherKexKey = createKeyAgreement(filled(32, 9)).publicKey;
const withNewKeys = (name: string, isRevoked: boolean): Change => {
  const member = { ...getMemberByName(firstSnapshot, name), peerId: encodeNkeyPublic(otherKey), kexKey: otherKexKey };
  // Releases up to 0.9 could replace keys without revoking them.
  return { ...withUpdatedMember(firstSnapshot, member), ...(!isRevoked && { revoked: [] }) };
};
const handOver: Change = { adminProof: { ...firstSnapshot.adminProof, generation: 1 } };

const enforcing = (node = new TestNode()): TestNode => {
  enforceRevocations({ ...node.world, facts: node.facts });
  return node;
};

/** Restarts a node, which finds this change in its files. */
const restartWith = (node: TestNode, change: Change): TestNode => {
  const restarted = node.restart();
  restarted.setMembers(change);
  return enforcing(restarted);
};

const keyActor = (node: TestNode) => node.load(keyRotation, { context: { epoch: 10 } });

/** Obtains keys and a token for a device, and returns a function that reports which of them a node still accepts. */
const admit = async (node: TestNode, deviceMac = toHex(macOf('device-1'))) => {
  const { pseudonym } = await keyActor(node).request('validator-3', 'keys.derive', { deviceMac, epoch: 10, own: true });
  const claim = claimOf(keyring.of(node.world).find(10, pseudonym)!);
  const { token } = await node.start(mat).request('validator-1', 'mat.issue', claim);
  const succeeds = (request: Promise<unknown>) =>
    request.then(
      () => true,
      () => false,
    );
  return async (judge = node) => ({
    keys: await succeeds(keyActor(judge).request('validator-3', 'keys.get', { pseudonym, own: true })),
    newToken: await succeeds(judge.start(mat).request('validator-3', 'mat.issue', claim)),
    token: verifyToken(judge.world, fromBase64(token)),
  });
};
const everything = { keys: true, newToken: true, token: 'ok' };
const nothing = { keys: false, newToken: false, token: 'revoked' };

test.each(['lose', 'keep'] as const)('a revocation survives a crash at each of its writes (%s)', async (fate) => {
  const change = withRevokedMember(firstSnapshot, 'device-1');
  const images: StoreImage[] = [];
  for (let crashAtWrite = 1; crashAtWrite === images.length + 1; crashAtWrite++) {
    let remainingWrites = Number.POSITIVE_INFINITY;
    const store = createMemoryStore({
      onWrite: () => {
        if (--remainingWrites !== 0) return;
        images.push(store.crash(fate));
        throw new StoreError('STORE_FAILED', 'memory', 'killed');
      },
    });
    const node = enforcing(new TestNode('validator-2', { store }));
    const accepted = await admit(node);
    await node.clock.advance(100);
    remainingWrites = crashAtWrite;
    try {
      node.setMembers(change);
    } catch (error) {
      if (remainingWrites > 0) throw error;
    }
    remainingWrites = Number.POSITIVE_INFINITY;
    const image = images[crashAtWrite - 1];
    if (image === undefined) continue;
    const restarted = node.restart({ store: createMemoryStore({ image }) });
    restarted.setMembers(change);
    expect(await accepted(enforcing(restarted)), `write ${crashAtWrite}`).toEqual(nothing);
  }
  expect(images.length).toBeGreaterThan(1);
});

describe.each<[string, Change]>([
  ['revoked', withRevokedMember(firstSnapshot, 'device-1')],
  ['removed', withoutMember(firstSnapshot, 'device-1')],
  ['replaced and revoked', withNewKeys('device-1', true)],
  ['replaced with new keys', withNewKeys('device-1', false)],
])('a device that is %s', (_, change) => {
  test('loses its keys and tokens, even after a restart, and other devices keep theirs', async () => {
    const node = enforcing();
    const [stolen, honest] = [await admit(node), await admit(node, toHex(macOf('device-2')))];
    expect(await stolen()).toEqual(everything);
    node.setMembers(change);
    for (const judge of [node, restartWith(node, change)])
      expect([await stolen(judge), await honest(judge)]).toEqual([nothing, everything]);
  });

  test('loses them on a validator that was off at the time', async () => {
    const node = enforcing();
    const stolen = await admit(node);
    expect(await stolen(restartWith(node, change))).toEqual(nothing);
  });
});

test('a full disk does not delay a revocation', async () => {
  const node = enforcing();
  const stolen = await admit(node);
  node.store.resize(0);
  node.setMembers(withRevokedMember(firstSnapshot, 'device-1'));
  expect(await stolen()).toEqual(nothing);
});

test('the replacement of a device gets valid keys and tokens in the same epoch', async () => {
  const node = enforcing();
  await admit(node);
  node.setMembers(withNewKeys('device-1', true));
  expect(await (await admit(node))()).toEqual(everything);
});

test.each<[string, Change, boolean]>([
  ['knows the same revocations', {}, true],
  ['has missed its revocation', withRevokedMember(firstSnapshot, 'device-1'), false],
  ['has missed its new key', withNewKeys('device-1', false), false],
  [
    "has missed a validator's revocation",
    { ...withRevokedMember(firstSnapshot, 'validator-3'), groupKey: otherKey },
    false,
  ],
])("a device's keys from a validator that %s", async (_, change, isAccepted) => {
  const lagging = enforcing(new TestNode('validator-1'));
  const deviceMac = toHex(macOf('device-1'));
  const reply = await keyActor(lagging).request('validator-2', 'keys.derive', { deviceMac, epoch: 10 });
  const node = enforcing();
  node.setMembers(change);
  node.connect('validator-1').answer('keys.get', (request) => keyActor(lagging).handle(request));
  const claim = claimOf(keyring.of(lagging.world).find(10, reply.pseudonym)!);
  const outcome = await node
    .start(mat)
    .request('validator-3', 'mat.issue', claim)
    .then(
      () => 'issued',
      ({ code }) => code,
    );
  expect(outcome).toBe(isAccepted ? 'issued' : 'UNKNOWN_PSEUDONYM');
});

describe('a change of the token key', () => {
  const noToken = { token: 'bad_signature' };
  const noKeys = { ...nothing, ...noToken };

  test.each<[string, Change, object]>([
    ['alone is routine', {}, everything],
    ['with the removal of a validator is routine', withoutMember(firstSnapshot, 'validator-1'), everything],
    ['that revokes the key ends all keys and tokens', withRevokedGroupKey(firstSnapshot), noKeys],
    ['with a revoked validator does too', withRevokedMember(firstSnapshot, 'validator-1'), noKeys],
    ['with a replaced validator does too', withNewKeys('validator-1', true), noKeys],
    ['with a replacement for a destroyed disk is routine', withNewKeys('validator-1', false), everything],
    ['with a hand-over ends all keys and tokens', handOver, noKeys],
  ])('%s', async (_, fields, expected) => {
    const change = { ...fields, groupKey: otherKey };
    const [running, stopped] = [enforcing(), enforcing()];
    const [admitted, admittedBeforeStop] = [await admit(running), await admit(stopped)];
    running.setMembers(change);
    expect(await admitted()).toEqual(expected);
    expect(await admitted(restartWith(running, change))).toEqual(expected);
    expect(await admittedBeforeStop(restartWith(stopped, change))).toEqual(expected);
  });

  test('keeps its grace period through a second routine change, but not through a revocation', async () => {
    const node = enforcing();
    const admitted = await admit(node);
    const thirdKey = createSigner(filled(32, 10)).publicKey;
    node.setMembers({ groupKey: otherKey });
    node.setMembers({ groupKey: thirdKey });
    expect(await admitted()).toEqual(everything);
    expect(await admitted(restartWith(node, { groupKey: thirdKey }))).toEqual(everything);
    node.setMembers({ ...withRevokedMember(firstSnapshot, 'validator-1'), groupKey: thirdKey });
    expect(await admitted()).toEqual(noKeys);
  });

  test('loses its grace period if a validator is revoked during it', async () => {
    const node = enforcing();
    const admitted = await admit(node);
    node.setMembers({ groupKey: otherKey });
    node.setMembers({ ...withRevokedMember(firstSnapshot, 'validator-1'), groupKey: otherKey });
    expect(await admitted()).toEqual(noKeys);
  });

  test('does not start its grace period again when a validator returns', async () => {
    const node = enforcing();
    const admitted = await admit(node);
    const issuedAtNs = BigInt(startMs - 120_000) * 1_000_000n;
    expect(await admitted(restartWith(node, { groupKey: otherKey, issuedAtNs }))).toMatchObject(noToken);
  });

  test('keeps its grace period in a record of version 0.6', async () => {
    const node = new TestNode();
    const admitted = await admit(node);
    const before = { key: firstSnapshot.groupKey, threshold: 1, untilEpoch: 11 };
    node.store.put('mat.groupKeys', { present: { key: otherKey, threshold: 1 }, before });
    expect(await admitted(restartWith(node, { groupKey: otherKey }))).toEqual(everything);
  });

  test('is required if a revoked validator can sign alone', async () => {
    const node = enforcing();
    const admitted = await admit(node);
    const change = withRevokedMember(firstSnapshot, 'validator-1');
    node.setMembers(change);
    for (const judge of [node, restartWith(node, change)]) {
      expect(await admitted(judge)).toEqual(noKeys);
      await expect(admit(judge)).rejects.toThrow('mat redeal');
    }
  });
});

test.each([
  [undefined, false],
  [2, true],
])('a new validator trusts a peer with the revocation version %s about an unknown key: %s', async (version, valid) => {
  const { token } = await new TestNode()
    .start(mat)
    .request('operator', 'mat.grant', { devicePseudonym: '01'.repeat(12), epoch: 10 });
  const node = new TestNode();
  node.setMembers({ ...withRevokedMember(firstSnapshot, 'validator-1'), groupKey: otherKey });
  node.connect('validator-3').answer('mat.verify', () => ({ valid: true, reason: 'ok', revocationVersion: version }));
  expect(await enforcing(node).load(mat).request('device-1', 'mat.verify', { token })).toMatchObject({ valid });
});

describe('an enrolled device', () => {
  const deviceMac = '060000000001';
  const firstKey = toHex(createKeyAgreement(filled(32, 8)).publicKey);
  const enrol = (node: TestNode, kexKey: string) =>
    keyActor(node).request('operator', 'keys.enrol', { devices: [{ deviceMac, kexKey }] });

  test.each([
    ['is enrolled again with the same key', firstKey, everything],
    ['is enrolled with another key', toHex(otherKexKey), nothing],
    ['is removed', removedDeviceKey, nothing],
  ])('that %s', async (_, kexKey, expected) => {
    const node = enforcing();
    await enrol(node, firstKey);
    const admitted = await admit(node, deviceMac);
    await enrol(node, kexKey);
    for (const judge of [node, restartWith(node, {})]) expect(await admitted(judge)).toEqual(expected);
  });

  test('is unknown after its removal, until it is enrolled with a new key', async () => {
    const node = enforcing();
    await enrol(node, firstKey);
    expect(await enrol(node, removedDeviceKey)).toMatchObject({ unknown: [] });
    expect(await enrol(node, removedDeviceKey)).toMatchObject({ unknown: [deviceMac] });
    await expect(admit(node, deviceMac)).rejects.toMatchObject({ code: 'DEVICE_UNKNOWN' });
    expect(countDevices(node.world)).toBe(2);
    for (const peer of ['validator-1', 'validator-3'])
      node.connect(peer).answer('keys.enrolled', () => ({ devices: [], next: null }));
    await enrol(node, toHex(otherKexKey));
    expect(await (await admit(node, deviceMac))()).toEqual(everything);
    await enrol(node, removedDeviceKey);
    for (const key of [firstKey, toHex(otherKexKey)])
      await expect(enrol(restartWith(node, {}), key)).rejects.toMatchObject({ code: 'DEVICE_KEY_REVOKED' });
  });

  test('is removed with a key for which no private key is known', () => {
    expect(removedDeviceKey).toBe(toHex(sha256(utf8('isochron/removed-device/v1'))));
  });
});

test('a revocation that a conflicting membership undoes is reported until it is repeated, or a hand-over', () => {
  const node = enforcing();
  const reinstated = (judge: TestNode) => findLostRevocations(judge.world).members.map(({ name }) => name);
  node.setMembers(withRevokedMember(firstSnapshot, 'device-1'));
  const winner = withRevokedMember(firstSnapshot, 'device-2');
  node.setMembers(winner);
  expect([reinstated(node), reinstated(restartWith(node, winner))]).toEqual([['device-1'], ['device-1']]);
  expect(reinstated(restartWith(node, withRevokedMember({ ...firstSnapshot, ...winner }, 'device-1')))).toEqual([]);
  expect(reinstated(restartWith(node, handOver))).toEqual([]);
  expect(new Members({ ...firstSnapshot, ...handOver }).revocationVersion).toBeGreaterThan(10_000);
});

test('after a validator is revoked, a device gets new keys and a token in the same epoch', {
  tags: 'slow',
}, async () => {
  const cluster = await startSimulatedCluster(
    { validators: 3, threshold: 2, parameters: { epochDurationMs: 60_000 } },
    5_000,
  );
  const operator = new SimulatedOperator(cluster);
  const device = cluster.world('device-1');
  const pseudonyms = () => keyring.of(device).listPseudonyms(toHex(device.identity.mac));
  const [stolenPseudonym] = pseudonyms();
  const published: unknown[] = [];
  device.facts.hear(currentKeysFact, (keys) => published.push(keys?.epoch));
  cluster.crash('validator-1');
  operator.replaceKeys('validator-1');
  await cluster.clock.advance(2_000);
  expect(published).toEqual([0, undefined, 0]);
  expect(pseudonyms()).not.toContain(stolenPseudonym);
  const issuing = operator.issueToken('validator-2');
  const { token } = await settled<Awaited<typeof issuing>>(cluster, issuing);
  expect(await verdict(cluster, 'validator-3', token)).toBe('ok');
});

test('a validator without a share of the token key issues no token', async () => {
  const node = new TestNode();
  node.setMembers({ groupKey: otherKey });
  const request = node.load(mat).request('operator', 'mat.grant', { devicePseudonym: toHex(filled(12, 1)) });
  await expect(request).rejects.toMatchObject({ code: 'NO_GROUP_SHARE' });
});
